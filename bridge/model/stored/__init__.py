"""What the bridge stores on Docker secrets and in the state config."""
