"""What a run does for the timers and events of a class, before and after its load."""
