"""A run is a list of tests, each on its own cluster. `loop.py` plays them; a supply decides which comes next."""
