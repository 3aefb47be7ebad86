"""The nemesis of a simulated run: the same faults, targets and triggers as on real nodes.

executor   injects and heals the faults of a schedule
supported  which faults and triggers the simulator supports
triggers   waits for elections, terms and other steps
admin      the operator: requests snapshots, transfers and changes of members
log        records all this as events of the history
"""
