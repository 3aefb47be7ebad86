"""Runs that follow a script (docs/reference/scripts.md).

parser         reads the text of a script
player         plays its lines: requests, elections, cuts
messages       drops, holds back and replays messages for the player
nemesis        injects the single fault of a run, and records where else one could be injected
single_faults  the faults that are possible, and the order in which they are tried
"""
