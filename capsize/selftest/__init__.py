"""Does capsize catch bugs? `capsize mutants` measures it with the mutants of the reference Raft (raft/mutants/).

simulated_score  mutants on the simulator: scripts and random runs
real_score       mutants on real nodes: short runs
"""
