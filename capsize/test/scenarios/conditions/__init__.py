"""The code that applies the conditions of `nemesis/conditions.py`: one file for each kind."""
