"""The drawing of the first screen: the rows of a failure's summary, beside a lane for each node.

Time runs downwards in a CSS grid, so the browser gives every label the room that it needs. Each row has three tracks:
for a downtime since the row before, for the states that have changed, and for the row itself.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from capsize.diagnosis.root_cause import RootCause
from capsize.history.cluster.timeline import Timeline
from capsize.report.html.summary.node_states import JUST_BEFORE_NS, NodeState, NodeStates
from capsize.report.rows import Row, most_needed, rows_of
from capsize.report.summary import Summary
from capsize.trace.node_timeline import NodeTimeline
from capsize.trace.outages import unprobed_cuts
from capsize.trace.polled_roles import DOWN
from capsize.trace.seeking_reader import Traces

MAX_LANES = 7
MAX_FOLDED_ROWS = 24


@dataclass(frozen=True, slots=True)
class Band:
    """A node's state from the track `start` to before `end`. It has no label if the band above has the same words."""

    state: NodeState
    start: int
    end: int
    has_label: bool


@dataclass(frozen=True, slots=True)
class PlacedRow:
    """A row in its `track`, with marks on `lanes`. An operation was already running at the row in `first_track`."""

    row: Row
    first_track: int
    track: int
    lanes: list[int]


@dataclass(frozen=True, slots=True)
class Scene:
    lanes: dict[str, list[Band]]
    rows: list[PlacedRow]


def scenes_of(
    summary: Summary, root_cause: RootCause, nodes: Sequence[NodeTimeline], traces: Traces
) -> tuple[Scene | None, Scene | None]:
    """Return the drawing of the summary's rows, and one with more rows and the violation that led to the example."""
    rows = list(summary.all_rows)
    for problem in root_cause.problems:
        if any(summary.example is effect for effect in problem.follow):
            known = {(row.time_ns, row.nodes, row.text) for row in rows}
            rows += [row for row in rows_of(problem.lead, traces) if (row.time_ns, row.nodes, row.text) not in known]
    more = most_needed(sorted(rows, key=lambda row: row.time_ns), MAX_FOLDED_ROWS)
    return _scene(summary.rows, nodes, traces), _scene(more, nodes, traces)


def _scene(rows: Sequence[Row], nodes: Sequence[NodeTimeline], traces: Traces) -> Scene | None:
    """Return the drawing; None if it would have nothing but operations, which their bars show better."""
    names = [node.name for node in nodes]
    cuts = list(unprobed_cuts(Timeline.of(traces.history)))
    acting, hit = {row.node for row in rows}, {node for row in rows for node in row.nodes}
    drawn = sorted(names, key=lambda name: (name not in acting, name not in hit))[:MAX_LANES]
    lanes = {
        node.name: _bands(NodeStates(node, names, traces.outages, cuts), rows, traces.history.last_ns)
        for node in nodes
        if node.name in drawn
    }
    has_states = any(band.state.words for bands in lanes.values() for band in bands)
    if not has_states and all(row.operation for row in rows):
        return None
    return Scene(lanes, [_placed(number, rows, list(lanes)) for number in range(len(rows))])


def _track(number: int) -> int:
    """Return the track of a row; track 1 has the names of the nodes."""
    return 4 + 3 * number


def _placed(number: int, rows: Sequence[Row], names: Sequence[str]) -> PlacedRow:
    row, first = rows[number], number
    if row.operation is not None:
        first -= sum(earlier.time_ns > row.operation.call_ns for earlier in rows[:number])
    lanes = [lane for lane, name in enumerate(names) if name in row.nodes]
    return PlacedRow(row, _track(first), _track(number), lanes)


def _bands(states: NodeStates, rows: Sequence[Row], last_ns: int) -> list[Band]:
    bands: list[Band] = []
    changes = dict(_changes(states, rows, last_ns))
    own = (number for number, row in enumerate(rows) if row.kind != "fault" and states.node.name in row.nodes)
    own_terms = {changes[_track(number) - 1].term for number in own}
    for track, known in changes.items():
        # The terms of a node that only stands by would fill its lane with labels.
        state = known if known.role == "leader" or known.term in own_terms else replace(known, term=None)
        if bands and bands[-1].state == state:
            continue
        has_label = not bands or bands[-1].state.words != state.words
        if bands:
            bands[-1] = replace(bands[-1], end=track)
        bands.append(Band(state, track, _track(len(rows) - 1) + 1, has_label))
    return bands


def _changes(states: NodeStates, rows: Sequence[Row], last_ns: int) -> Iterator[tuple[int, NodeState]]:
    """Yield the node's state at each row, and the downtimes between the rows, each with its track."""
    up_ns, answered_term = None, -1
    for number, row in enumerate(rows):
        if row.time_ns < 0:
            yield _track(number) - 1, NodeState()
            continue
        time_ns, is_own = min(row.time_ns, last_ns - JUST_BEFORE_NS), states.node.name in row.nodes
        state = states.at(time_ns)
        if row.kind == "fault" or (is_own and state.role == DOWN):  # the state in which the fault or crash met it
            state = states.at(max(0, time_ns - JUST_BEFORE_NS))
        if is_own and row.role not in (None, state.role):  # a fault asks for the leader itself, between two polls
            state = NodeState(str(row.role), fault=state.fault)
        if up_ns is not None and not state.role.startswith(DOWN) and states.was_down(up_ns, time_ns):
            yield _track(number) - 2, NodeState(DOWN)
        meta = row.operation.meta if is_own and row.operation else {}
        if isinstance(term := meta.get("term"), int):
            answered_term = term
        # The next poll may come seconds after an answer in a newer term. Until then only that term is known.
        if states.node.source != "trace" and state.term is not None and state.term < answered_term:
            state = NodeState(term=answered_term, fault=state.fault)
        yield _track(number) - 1, state
        up_ns = None if state.role.startswith(DOWN) else time_ns
