"""What the spec and the tasks of a service show. The rules that act on it are in ``rollout``."""
