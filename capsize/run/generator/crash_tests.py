"""The tests that work through the crash points, beside the faults that lead to them."""

from collections.abc import Sequence
from dataclasses import replace

from capsize.history.cluster.crash_points import KnownPoints, operation_of
from capsize.history.cluster.fault_table import fault_facts
from capsize.nemesis.faults.crash_point import KillAtPoint, PowerLossAtPoint
from capsize.run.generator.deck import Slot
from capsize.run.generator.rhythm import Rhythm
from capsize.seed import stream

CRASHES = (KillAtPoint.word, PowerLossAtPoint.word)
CRASH_TEST_EVERY = 3
CRASH_RHYTHM = Rhythm("2-4.5", gap_s=4.0)
"""Nodes fall far behind, and between two faults each node can be spared."""
OPENERS = (("kill-leader", "kill"), ("wipe-rejoin", "isolate-leader", "partition"), ("partition", "kill"))
"""They cause elections, catch-up and joining. Of each group, the first one that is possible."""
CAUSING_LAYERS = ("process", "power", "links", "members", "request")
CALM_S = 12.0


def crash_rhythm(known: KnownPoints) -> Rhythm:
    """Return the rhythm of a test at crash points. It starts without other faults while frequent points are untried.

    Those wait for a whole cluster that serves. One that recovers slowly would hardly ever be in that state.
    """
    has_frequent = any(operation_of(point) in known.frequent for point in known.untried)
    return replace(CRASH_RHYTHM, calm_s=CALM_S) if has_frequent else CRASH_RHYTHM


def crash_test_faults(faults: Sequence[str], known: KnownPoints, slot: Slot) -> list[str]:
    """Return the faults of a test at crash points. Tests side by side aim at different points."""
    crashes = [name for name in CRASHES if name in faults]
    chosen = [crashes[slot.number % len(crashes)]]
    chosen += [name for name in OPENERS[slot.number % len(OPENERS)] if name in faults][:1]
    causes = [cause for cause in map(known.cause_of, known.untried) if cause in faults and cause not in CRASHES]
    if causes := [cause for cause in causes if cause and fault_facts(cause).layer in CAUSING_LAYERS]:
        chosen.append(stream(slot.run_seed, "cause", slot.number).choice(causes))
    if "snapshot" in faults:
        chosen.append("snapshot")
    return list(dict.fromkeys(chosen))
