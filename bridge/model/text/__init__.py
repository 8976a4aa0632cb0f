"""Times and names as people write them."""
