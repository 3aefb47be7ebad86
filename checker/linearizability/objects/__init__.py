"""Exact engines for sets, queues and locks, in O(n log n), and for counters.

Each engine handles histories whose answers fix the order of all operations, whatever never returned. It returns `None`
for other histories, which the general engine decides. Engines and models agree on what is impossible; `deciders.py` has
the model of each engine.
"""
