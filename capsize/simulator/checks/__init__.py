"""What makes a simulated run invalid: the checkers of real runs, and checks that only a simulation allows."""
