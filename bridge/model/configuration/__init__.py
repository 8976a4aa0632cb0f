"""What the configuration and the labels of services ask for."""
