"""The HTML report of one run, and what it is made of."""
