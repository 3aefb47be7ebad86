"""Which rare states of its system a run did not reach, such as a follower that installs a snapshot.

The adapter names the states (`System.states`). Files of the run show whether one was reached: the nodes' logs and
traces, and the history.
"""

import mmap
import re
from collections.abc import Iterable, Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

from capsize.cluster.backends.backend import Backend
from capsize.cluster.system import RareState
from capsize.history.store import HISTORY
from capsize.run.plan.planner import RunPlan, explain_left_out


def list_reachable_states(plan: RunPlan, backend: Backend) -> Mapping[str, RareState]:
    """Return the rare states of the system that can be reached here without faults that are unfair to it."""
    return {
        name: state
        for name, state in plan.system.states.items()
        if not any(explain_left_out(fault, plan, backend) for fault in state.faults)
    }


def find_unreached(states: Mapping[str, RareState], folder: Path) -> dict[str, Any]:
    """Return those `states` that no file of the run in `folder` shows, as JSON: state -> what reaches it."""
    left = dict(states)
    for path in (*sorted(folder.glob("nodes/*/*")), folder / HISTORY):
        if not left:
            break
        if path.is_file() and path.stat().st_size:
            for name in _search_file(path, left):
                del left[name]
    return {name: {key: value for key, value in asdict(state).items() if key != "seen"} for name, state in left.items()}


def _search_file(path: Path, states: Mapping[str, RareState]) -> Iterable[str]:
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as text:
        return [name for name, state in states.items() if re.search(state.seen.encode(), text)]
