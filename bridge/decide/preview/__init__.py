"""Plans that somebody reviews: the forecast, and the filter that applies a plan file."""
