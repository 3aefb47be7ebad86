"""Whether clients asked a leader that was cut off, after the other nodes had moved on without it.

Only such reads show whether a leader answers from its own data although another one may have replaced it.
"""

from collections.abc import Collection, Iterator, Mapping

import numpy as np

from capsize.history.cluster.timeline import Timeline, names
from capsize.history.columns import OK, History


def was_asked(history: History, reads: Collection[str]) -> bool:
    """Return whether a client read a key from a leader that was cut off, after other nodes had changed that key.

    `reads` are the operations that change nothing. The answer to the read does not matter. Cost: linear for each cut.
    """
    columns = history.columns
    reading = np.isin(columns.f, [code for code, word in enumerate(history.words) if word in reads])
    for leader, others, start_ns, end_ns in _cuts(Timeline.of(history)):
        inside = (columns.call_ns >= start_ns) & (columns.call_ns < end_ns)
        elsewhere = np.isin(columns.node, [code for code, node in enumerate(history.nodes) if node in others])
        here = np.isin(columns.node, [code for code, node in enumerate(history.nodes) if node == leader])
        changed: dict[int, int] = {}
        for row in np.flatnonzero(inside & elsewhere & ~reading & (columns.outcome == OK)).tolist():
            key, when = int(columns.key[row]), int(columns.return_ns[row])
            changed[key] = min(when, changed.get(key, when))
        asked = np.flatnonzero(inside & here & reading).tolist()
        if any(changed.get(int(columns.key[row]), end_ns) < int(columns.call_ns[row]) for row in asked):
            return True
    return False


def _cuts(timeline: Timeline) -> Iterator[tuple[str, frozenset[str], int, int]]:
    """Yield (leader, nodes that it could not reach, start, end) for each time a leader was cut off from a majority."""
    for fault in timeline.faults.values():
        intent, end_ns = fault.detail("intend"), fault.time_ns("heal")
        cuts, leader = intent.get("cuts"), str(intent.get("leader"))
        if isinstance(cuts, Mapping) and end_ns is not None:
            others = frozenset(names(cuts.get(leader)))
            if 2 * len(others) >= len(cuts):
                yield leader, others, fault.last["intend"].time_ns, end_ns
