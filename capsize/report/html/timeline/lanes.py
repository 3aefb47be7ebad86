"""The lanes of the timeline's operations, grouped by node.

A few clients that stay on their nodes get a lane each. Otherwise operations share lanes: each stands under the node
that it was sent to, in the first lane that is free.
"""

from bisect import bisect
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

import numpy as np

from capsize.history.columns import INFO, History
from capsize.text.formatting import visible
from capsize.trace.outages import natural

MAX_OWN_LANES = 25
"""With more lanes than this, operations share them."""
MAX_SHARED_LANES = 100
"""Lanes of one node. Further operations at the same time hide each other."""
MAX_NODES = 24
"""With more nodes than this, the lanes are not grouped."""


@dataclass(frozen=True, slots=True)
class Lanes:
    """`node_of_lane` gives each lane's node ("" if unknown), `lane_of_row` the lane of each operation."""

    node_of_lane: list[str]
    lane_of_row: list[int]
    shared: bool


def lay_out(history: History, nodes: Iterable[str], proof: Collection[int] = ()) -> Lanes:
    """Return the lanes; those of `nodes` come first, in their order. The rows in `proof` get the top shared lanes."""
    columns = history.columns
    names = [visible(str(node)) if len(history.nodes) <= MAX_NODES else "" for node in history.nodes] + [""]
    node_of_row = [names[code] for code in columns.node.tolist()]
    calls: list[int] = columns.call_ns.tolist()
    ends: list[int] = np.maximum(columns.call_ns, columns.return_ns).tolist()
    for row, time_ns in history.gave_up.items():
        ends[row] = max(ends[row], time_ns)
    own = _own_lanes(history, node_of_row, calls, ends)
    if own is None:  # keep room for the stub that `data.js` draws of an operation without any end
        stub_ns = (history.last_ns - calls[0]) // 100
        for row in set(np.flatnonzero(columns.ret < 0).tolist()).difference(history.gave_up):
            ends[row] += stub_ns
    numbered = _shared_lanes(node_of_row, calls, ends, proof) if own is None else own
    lane_of_row: list[tuple[str, int]] = list(zip(node_of_row, numbered, strict=True))
    order = {node: position for position, node in enumerate(nodes)}
    lanes = sorted(set(lane_of_row), key=lambda lane: (order.get(lane[0], len(order)), natural(lane[0]), lane))
    numbers = {lane: number for number, lane in enumerate(lanes)}
    return Lanes([node for node, _ in lanes], [numbers[row_lane] for row_lane in lane_of_row], shared=own is None)


def _own_lanes(history: History, nodes: Sequence[str], calls: Sequence[int], ends: Sequence[int]) -> list[int] | None:
    """Return each operation's lane within its node, one for each client; None if they are too many or change nodes.

    After an unknown outcome a client continues under a new process id. That process takes over the lane of the one
    that ended, and so do final reads: a run of ten clients keeps ten lanes.
    """
    processes: list[int] = history.columns.process.tolist()
    first: dict[int, int] = {}
    for row, process in enumerate(processes):
        if nodes[first.setdefault(process, row)] != nodes[row]:
            return None
    last = {process: row for row, process in enumerate(processes)}
    lanes_of: dict[str, list[int]] = {}  # node -> the last row of each lane
    lane_of: dict[int, int] = {}
    for process, row in first.items():
        lanes, final = lanes_of.setdefault(nodes[row], []), history[row].meta.get("final") is True
        free = (
            lane
            for lane, before in enumerate(lanes)
            if ends[before] <= calls[row] and (final or history.columns.outcome[before] == INFO)
        )
        lane = lane_of[process] = next(free, len(lanes))
        lanes[lane : lane + 1] = [last[process]]
        if sum(map(len, lanes_of.values())) > MAX_OWN_LANES:
            return None
    return [lane_of[process] for process in processes]


def _shared_lanes(nodes: Sequence[str], calls: Sequence[int], ends: Sequence[int], proof: Collection[int]) -> list[int]:
    """Return each operation's lane within its node: the first one in which it touches no other."""
    lanes_of: dict[str, list[list[int]]] = {}  # node -> the rows of each lane, sorted
    lane_of_row = [0] * len(nodes)
    for row in dict.fromkeys([*sorted(proof), *range(len(nodes))]):
        lanes = lanes_of.setdefault(nodes[row], [])
        for number in range(MAX_SHARED_LANES):
            if number == len(lanes):
                lanes.append([])
            lane = lanes[number]
            at = bisect(lane, row)
            free = (not at or ends[lane[at - 1]] < calls[row]) and (at == len(lane) or ends[row] < calls[lane[at]])
            if free or number == MAX_SHARED_LANES - 1:
                lane.insert(at, row)
                lane_of_row[row] = number
                break
    return lane_of_row
