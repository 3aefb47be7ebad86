"""Explain a history that is not linearizable: check it again under weaker assumptions, and keep those that fit.

An assumption fits if the checker finds a legal order for every key with an anomaly. That proves that it would explain
all wrong answers, not that it happened. docs/explanation/causes.md has the assumptions for users.

table        all assumptions, and the order in which they are tried
recheck      the checker with a budget, and the searches for the smallest edit
operations   assumptions about single writes, reads and comparisons
unapplied    the answers of changes that never took effect
nodes        assumptions about nodes with a state of their own
split_brain  which groups of nodes kept their own writes
returns      the assumption that the state went back
vanished     the assumption that keys lost their values
ranking      which fit is the likeliest, and whether it stands out
occasions    which recorded faults speak for a fit
fit          the result, as data; `diagnosis/cause` writes the sentences
"""
