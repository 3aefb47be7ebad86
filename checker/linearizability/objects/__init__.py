"""Engines that decide sets, queues and locks exactly, in the time of a sort, and counters.

Each engine handles histories whose answers fix the order of all operations, whatever never returned. It returns `None`
for other histories, which the general engine decides. Engines and models agree on what is impossible; `engines.py` has
the model of each engine.
"""
