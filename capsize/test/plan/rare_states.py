"""Which rare states of its system a run did not reach, such as a follower that installs a snapshot.

The adapter names the states (`System.states`). Files of the run show whether one was reached: the nodes' logs and
traces, and the history.
"""

import re
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

from capsize.cluster.system import RareState
from capsize.history.store import HISTORY
from capsize.test.plan.facts import Facts
from capsize.test.plan.why_not import why_not
from capsize.trace.logs.stream import read_parts


def list_reachable_states(plan: Facts) -> Mapping[str, RareState]:
    """Return the rare states of the system that can be reached here without faults that are unfair to it."""
    return {
        name: state
        for name, state in plan.system.states.items()
        if not any(why_not(fault, plan) for fault in state.faults)
    }


def find_unreached(states: Mapping[str, RareState], folder: Path) -> dict[str, Any]:
    """Return those `states` that no file of the run in `folder` shows, as JSON: state -> what reaches it."""
    left = dict(states)
    for path in (*sorted(folder.glob("nodes/*/*")), folder / HISTORY):
        for _, part in read_parts(path) if left and path.is_file() else ():
            left = {name: state for name, state in left.items() if not re.search(state.seen.encode(), part)}
            if not left:
                return {}
    return {name: {key: value for key, value in asdict(state).items() if key != "seen"} for name, state in left.items()}
