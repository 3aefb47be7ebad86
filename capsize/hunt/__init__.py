"""A hunt: it generates trials until a limit is reached, and keeps each anomaly as a finding."""
