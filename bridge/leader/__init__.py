"""Leader election: only the holder of the lease acts."""
