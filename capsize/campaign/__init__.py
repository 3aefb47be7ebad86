"""Many runs: campaigns, hunts, shrinking and bisecting."""
