"""Words the findings on a service. No rule imports this package."""
