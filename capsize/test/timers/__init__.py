"""The requests that test the timers and events of a class. `experiments/time_steps.py` says when they are sent."""
