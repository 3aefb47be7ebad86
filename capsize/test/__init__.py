"""One test: `runner.py` has its steps in order. It plans, runs the cluster, records, and has the result checked."""
