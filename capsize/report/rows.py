"""The rows of a failure: its proof, and the faults and changes of leader around it, in the order of time."""

from collections.abc import Collection, Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum, auto
from typing import Any, Literal

from capsize.checker.cluster.expectations import is_expectation
from capsize.checker.liveness.majorities import ARRANGED_ELECTION
from capsize.diagnosis.answering_node import LOST, POLL_DELAY_NS, AnsweringNodes, answered_ns
from capsize.diagnosis.exposure import Exposure, exposure_ns
from capsize.diagnosis.recorded import row_of
from capsize.diagnosis.root_cause.consequences import ENDS
from capsize.diagnosis.root_cause.parts import short_key
from capsize.diagnosis.traces.failure_steps import crash_steps, stall_steps
from capsize.diagnosis.traces.step import FailureStep, step_of
from capsize.diagnosis.traces.violation_steps import violation_steps
from capsize.history.cluster.active_faults import faults_between
from capsize.history.cluster.clock_changes import skips_in
from capsize.history.cluster.last_restarts import last_restarts
from capsize.history.cluster.timeline import SCENARIO, Leader, RecordedFault, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly, facts_of
from capsize.report.operation_text import banking_text, describe
from capsize.text.formatting import seconds, size
from capsize.trace.events import ROLES
from capsize.trace.nearby_events import SECOND_NS, Trail
from capsize.trace.node_timeline import polled_timeline
from capsize.trace.outages import natural
from capsize.trace.polled_roles import DOWN, DOWN_AT_TIMES, UNKNOWN
from capsize.trace.seeking_reader import Traces
from capsize.trace.single_event import read_event

MAX_OPERATIONS = 5
"""Of a longer proof, the earlier operations make room for faults."""
MAX_EVENTS = 4
OF_BANKS = ("wrong-total", "negative-balance")


class Rank(IntEnum):
    """Which rows stay if there is no room for all, the most needed first."""

    WRONG = auto()
    PROOF = auto()
    LOSS_OF_STATE = auto()
    CONTEXT = auto()
    SAME_NODES = auto()
    OTHER = auto()


@dataclass(frozen=True, slots=True)
class Row:
    """One thing that happened on `nodes`. An operation has the time of its answer; without one, that of its call."""

    time_ns: int
    kind: Literal["operation", "event", "fault", "leader", "scenario"]
    text: str
    nodes: tuple[str, ...]
    rank: Rank
    role: str | None = None
    operation: Operation | None = None
    number: int | None = None
    """The operation's number in the history."""
    facts: str | None = None
    """The node's state at an event."""

    @property
    def node(self) -> str | None:
        """The row's only node."""
        return self.nodes[0] if len(self.nodes) == 1 else None

    @property
    def is_wrong(self) -> bool:
        return self.rank == Rank.WRONG


def rows_of(
    anomaly: Anomaly,
    traces: Traces,
    suspects: Collection[str] = (),
    exposure: Exposure | None = None,
    more_proof: Sequence[Row] = (),
) -> list[Row]:
    """Return all rows of an anomaly. The last restarts of `suspects` are among them, else those of its wrong nodes.

    With an `exposure`, only restarts within it count, and those of other nodes, too.
    """
    proof = [*more_proof, *_operation_rows(anomaly, traces), *_event_rows(anomaly, traces), *_expectation_rows(anomaly)]
    if not proof:
        facts = facts_of(anomaly)
        at_ns = facts.time_ns or traces.history.last_ns
        return [row for row in _fault_rows((), facts.nodes, traces, at_ns, at_ns) if row.rank == Rank.LOSS_OF_STATE]
    if not is_outage(anomaly):  # else the last role that a node showed may be long over
        proof = [replace(row, role=_role_of(row, traces)) for row in proof]
    start_ns, end_ns = min(map(_start_ns, proof)), max(row.time_ns for row in proof)
    if is_expectation(anomaly):  # it rests on all that its scenario did
        start_ns = JsonObject(anomaly.details).whole("since_ns") or 0
    suspects = suspects or wrong_nodes(proof)
    timeline = Timeline.of(traces.history)
    exposed = exposure_ns(traces.history, anomaly, AnsweringNodes(timeline)) if skips_in(timeline) else range(0)
    around = [
        *_fault_rows(proof, suspects, traces, start_ns, end_ns, exposed, exposure),
        *_leader_rows(proof, traces, start_ns, end_ns),
    ]
    if exposure is not None and "stall" in anomaly.details:
        around += _fault_before(proof, suspects, traces, range(exposure.own.start, start_ns))
    if "timer" in anomaly.details:  # a fault that was over before the timer began cannot have touched it
        lasting = faults_between(Timeline.of(traces.history).intended(), start_ns, start_ns)
        since_ns = min((fault.start_ns for fault in lasting), default=start_ns)
        around = [row for row in around if row.time_ns >= since_ns]
    if anomaly.operations and not anomaly.events:
        around += [
            Row(time_ns, "fault", "killed and restarted after the load", nodes, Rank.LOSS_OF_STATE)
            for time_ns, nodes in last_restarts(Timeline.of(traces.history))
            if start_ns <= time_ns <= end_ns
        ]
    around = list({replace(row, rank=Rank.OTHER): row for row in around}.values())
    # In the same instant of a simulation, a fault follows the event that triggered it, and begins a stall.
    return sorted([*around, *proof] if is_outage(anomaly) else [*proof, *around], key=lambda row: row.time_ns)


def is_outage(anomaly: Anomaly) -> bool:
    """Return whether the anomaly is a stall or a crash."""
    return "stall" in anomaly.details or anomaly.name in ENDS


def most_needed(rows: Sequence[Row], limit: int) -> tuple[Row, ...]:
    """Return `limit` rows in their order. Of equal ranks, those that are nearest to the proof stay."""
    times_ns = [row.time_ns for row in rows if row.rank <= Rank.PROOF] or [0]

    def need(index: int) -> tuple[int, bool, int, int]:
        row = rows[index]
        return row.rank, row.kind != "scenario", min(abs(row.time_ns - time_ns) for time_ns in times_ns), -index

    return tuple(rows[index] for index in sorted(sorted(range(len(rows)), key=need)[:limit]))


def wrong_nodes(rows: Sequence[Row]) -> set[str]:
    """Return the nodes of the wrong rows; if none is singled out, those of the proof's last row."""
    wrong = [row for row in rows if row.is_wrong] or [row for row in rows if row.rank == Rank.PROOF][-1:]
    return {node for row in wrong for node in row.nodes}


def _start_ns(row: Row) -> int:
    return row.time_ns if row.operation is None else row.operation.call_ns


def _operation_rows(anomaly: Anomaly, traces: Traces) -> Iterator[Row]:
    operations = sorted(anomaly.operations, key=lambda op: (answered_ns(op), op.call))
    named = JsonObject(anomaly.details).child("wrong")
    wrong = [op for op in operations if (op.process, op.call_ns) == (named.get("process"), named.get("call_ns"))]
    needed = [*wrong, *operations[-MAX_OPERATIONS:]]
    if anomaly.name in LOST or len(operations) == 1:  # the checker names the write, but the answer without it is wrong
        wrong = [op for op in operations if op.outcome == "ok"][-1:]
    has_many_keys = len({op.key for op in operations}) > 1
    for op in operations:
        rank = Rank.WRONG if op in wrong else Rank.PROOF if op in needed else Rank.SAME_NODES
        node = op.meta.get("served_by") or op.node
        text = (anomaly.name in OF_BANKS and banking_text(op)) or operation_text(op)
        if has_many_keys and op.key is not None:
            text = f"key {short_key(op.key)}: {text}"
        nodes = (str(node),) if node else ()
        yield Row(answered_ns(op), "operation", text, nodes, rank, operation=op, number=row_of(op, traces.history))


def _expectation_rows(anomaly: Anomaly) -> Iterator[Row]:
    if is_expectation(anomaly):
        facts = facts_of(anomaly)
        yield Row(facts.time_ns or 0, "event", JsonObject(anomaly.details).text("message"), facts.nodes, Rank.WRONG)


def operation_text(op: Operation) -> str:
    """Return an operation with its outcome."""
    request = describe(op.f, op.value, None, "fail")
    if op.outcome == "fail":
        return f"{request} → failed: {op.error}" if op.error else f"{request} → failed"
    if op.outcome == "info":
        return f"{request} → outcome unknown"
    text = describe(op.f, op.value, op.result, op.outcome)
    return text if text != request or op.f == "txn" else f"{text} → ok"


def _event_rows(anomaly: Anomaly, traces: Traces) -> list[Row]:
    """Return what the nodes did. What several of them did at the same time is one row."""
    ranks = {"violation": Rank.WRONG, "proof": Rank.PROOF, "context": Rank.CONTEXT}
    rows: dict[tuple[int, str], Row] = {}
    for step in sorted(_steps(anomaly, traces), key=lambda step: (step.at_ns, step.kind == "violation", step.order)):
        row = Row(step.at_ns, "event", step.text, (step.node,), ranks[step.kind], facts=step.facts or None)
        if same := rows.get((step.at_ns, step.text)):
            nodes = tuple(dict.fromkeys((*same.nodes, step.node)))
            facts = row.facts if len(nodes) == 1 or row.facts == same.facts else None
            row = replace(row, nodes=nodes, rank=min(same.rank, row.rank), facts=facts)
        rows[step.at_ns, step.text] = row
    return list(rows.values())


def _steps(anomaly: Anomaly, traces: Traces) -> Iterator[FailureStep]:
    for cut in JsonObject(anomaly.details).children("truncations"):  # there a write was lost
        if cut.text("node"):
            yield FailureStep(cut.text("node"), round((cut.number("at_s") or 0) * 1e9), "context", "truncates its log")
    if stall := JsonObject(anomaly.details).child("stall"):
        yield from _stall_steps(stall)
    elif worded := [event for event in anomaly.events if "shown_as" in event]:  # the checker chose and worded them
        yield from (
            FailureStep(each["node"], round(each["at_s"] * 1e9), each["shown_as"], each["ev"]) for each in worded
        )
    elif events := traces.on_run_clock(anomaly.events):
        shown = events if anomaly.name == "violation" else events[-MAX_EVENTS:]  # a core chose each of its own
        yield from violation_steps(anomaly, shown, Trail(traces))
    elif polled := [event for event in anomaly.events if JsonObject(event).number("at_s") is not None]:
        is_crash, wrong_ns = anomaly.name == "crashed", facts_of(anomaly).time_ns
        wrong = next((event for event in polled if round(event["at_s"] * 1e9) == wrong_ns), polled[-1])
        for event in polled[:1] if is_crash else polled[-MAX_EVENTS:]:  # later crashes only repeat
            step = step_of(read_event(event, round(event["at_s"] * 1e9)), "proof")
            state = ", ".join(
                f"{name} {value}" for name, value in JsonObject(event).child("st").items() if name != "role"
            )
            text = f"reports {state}" if state else step.text
            yield replace(step, text=text, kind="violation" if is_crash or event is wrong else "proof")
    elif anomaly.name == "crashed":
        yield from crash_steps(anomaly, Trail(traces))


def _stall_steps(stall: JsonObject) -> Iterator[FailureStep]:
    """Yield the last write before a stall, its most frequent error, and its end."""
    steps, errors, start_ns = list(stall_steps(stall)), stall.child("errors"), stall.whole("start_ns") or 0
    writes = [step for step in steps if step.kind == "context" and step.at_ns <= start_ns]
    if writes:
        yield replace(max(writes, key=lambda step: step.at_ns), kind="proof")
    error = max(errors, key=lambda text: errors.whole(text) or 0, default=None)
    began = "stalled" if error is None else f"stalled: {errors[error]:,} × {error}"
    limit_s = stall.number("limit_s")
    setting = f" ({stall.text('setting')})" if "setting" in stall else ""
    for step in steps:
        if step.kind == "violation":
            yield FailureStep(step.node, start_ns, "proof", began)
            text = step.text if len(stall.texts("nodes")) == 1 else f"each {step.text}"
            yield replace(step, text=text if limit_s is None else f"{text}; the limit is {limit_s:g} s{setting}")


def _role_of(row: Row, traces: Traces) -> str | None:
    """Return the role of the row's node, if its trace or the polls before and after the row agree on one."""
    if row.node is None:
        return None
    if row.node in traces.files:
        events = (Trail(traces).until(row.node, at_ns, bool, SECOND_NS) for at_ns in {_start_ns(row), row.time_ns})
        roles = {ROLES.get(event.state.role or "") if event else None for event in events}
    else:
        node = polled_timeline(row.node, traces.history)
        start_us, end_us = _start_ns(row) // 1000, row.time_ns // 1000
        spans = [span for span in node.spans if span.start_us <= end_us and start_us < span.end_us]
        is_covered = bool(spans) and spans[0].start_us <= start_us and end_us <= spans[-1].end_us
        if not is_covered or any(since < end_us and start_us < until for since, until in node.unconfirmed):
            return None
        roles = {None if span.role in (UNKNOWN, DOWN, DOWN_AT_TIMES) else span.role for span in spans}
    return roles.pop() if len(roles) == 1 else None


def _fault_rows(
    proof: Sequence[Row],
    suspects: Collection[str],
    traces: Traces,
    start_ns: int,
    end_ns: int,
    exposed: Container[int] = (),
    exposure: Exposure | None = None,
) -> Iterator[Row]:
    """Yield the rows for the faults of this period.

    These get a row even if they came earlier: the last skip in `exposed`, and the last restarts within `exposure`, of a
    suspect and of any node.
    """
    involved = {node for row in proof for node in row.nodes}
    if any(row.operation for row in proof):  # these nodes may only have forwarded the requests
        involved.update(suspects)
    struck = [fault for fault in Timeline.of(traces.history).faults.values() if fault.landed or fault.recorded]
    struck = sorted((fault for fault in struck if fault.start_ns <= end_ns), key=lambda fault: fault.start_ns)
    struck = _without_small_steps(struck, proof, suspects)
    restarts = [fault for fault in struck if _restarts(fault) and {*fault.targets} & {*suspects}]
    if exposure is not None:
        restarts = [fault for fault in restarts if (fault.over_ns or end_ns) >= exposure.own.start][-1:]
        of_any_node = [fault for fault in struck if _restarts(fault) and fault.start_ns in exposure.anywhere]
        restarts += of_any_node[-1:]
    else:
        restarts = restarts[-1:]
    skips = [fault for fault in struck if fault.facts.skips_time and fault.start_ns in exposed]
    for fault in struck:
        heal_ns, is_involved = fault.time_ns("heal"), not fault.targets or bool(involved & {*fault.targets})
        until_ns = end_ns if heal_ns is None else heal_ns
        if any(fault is each for each in restarts):
            rank = Rank.LOSS_OF_STATE
        elif skips and fault is skips[-1]:
            rank = Rank.CONTEXT
        elif until_ns < start_ns or (fault.facts.is_harmless and not is_involved):
            continue
        elif fault.facts.rolls_back_to or (is_involved and (fault.facts.loses_unsynced or fault.facts.damage)):
            rank = Rank.LOSS_OF_STATE
        elif fault.facts.layer == "request":  # if it changes the leader, that has a row
            rank = Rank.OTHER
        elif any(fault.start_ns <= row.time_ns and _start_ns(row) <= until_ns for row in proof):
            rank = Rank.CONTEXT if is_involved or fault.facts.state == "cut" else Rank.SAME_NODES
        else:
            rank = Rank.SAME_NODES if is_involved else Rank.OTHER
        is_leader = fault.targets == (fault.detail("intend").get("leader"),) and fault.group == traces.history.group
        role = "leader" if is_leader else None
        nodes = tuple(sorted(fault.targets, key=natural))
        # Nodes still answer while capsize prepares to end them.
        time_ns = (fault.time_ns("inject") or fault.start_ns) if fault.facts.state == "down" else fault.start_ns
        yield Row(time_ns, "fault", _fault_text(fault, suspects, traces.history.timed), nodes, rank, role)


def _fault_before(proof: Sequence[Row], suspects: Collection[str], traces: Traces, period: range) -> list[Row]:
    """Return the last fault on a suspect in the period before a stall. Its end is often what starts the stall."""
    faults = _fault_rows(proof, suspects, traces, period.start, period.stop, exposure=Exposure(period, period))
    own = [row for row in faults if row.rank < Rank.OTHER and {*row.nodes} & {*suspects}]
    return [replace(row, rank=Rank.LOSS_OF_STATE) for row in own[-1:]]


def _without_small_steps(
    struck: Sequence[RecordedFault], proof: Sequence[Row], suspects: Collection[str]
) -> list[RecordedFault]:
    """Leave out scenarios, their changes of leader, and the many cuts and delays by which they arrange their state.

    A cut or delay stays if it lasted during a row of the proof, or is its scenario's longest one around a suspect.
    """

    def end_ns(fault: RecordedFault) -> int:
        return fault.time_ns("heal") or max((row.time_ns for row in proof), default=fault.start_ns)

    def is_cut(fault: RecordedFault) -> bool:
        return fault.within is not None and fault.facts.layer in ("links", "packets")

    def is_needed(fault: RecordedFault) -> bool:
        if not is_cut(fault):
            return fault.step is None or (fault.step != SCENARIO and fault.name not in ("lead", ARRANGED_ELECTION))
        lasts = any(fault.start_ns <= row.time_ns and _start_ns(row) <= end_ns(fault) for row in proof)
        return lasts or longest.get((fault.within, fault.facts.layer)) is fault

    by_length = sorted(filter(is_cut, struck), key=lambda fault: end_ns(fault) - fault.start_ns)
    longest = {(fault.within, fault.facts.layer): fault for fault in by_length if {*fault.targets} & {*suspects}}
    return list(filter(is_needed, struck))


def _restarts(fault: RecordedFault) -> bool:
    return fault.facts.kills or fault.facts.rolls_back_to is not None


def skip_text(name: str, plan: Mapping[str, Any]) -> str:
    """Return a skip of time with its length. The times of a report leave it out.

    >>> skip_text("skip-time", {"seconds": 3597.5})
    'skip-time: all clocks +3,597.5 s'
    """
    return f"{name}: all clocks +{round(JsonObject.of(plan).number('seconds') or 0, 2):,.12g} s"


def _fault_text(fault: RecordedFault, suspects: Collection[str], is_timed: bool) -> str:
    """Return a fault's name, and the unsynced data that it destroyed, or else its end."""
    lost = JsonObject.of(fault.detail("probe")).child("lost")
    for node in sorted(lost, key=lambda node: node not in suspects):
        files = [JsonObject.of(file) for file in lost.child(node).child("files").values()]
        sizes = [file.array("size") for file in files if file.whole("lost") or file.whole("torn")]
        if cut := sum(max(0, pair[0] - pair[1]) for pair in sizes if len(pair) == 2):
            return f"{fault.name}; {node} lost {size(cut)} that were not synced"
    if fault.facts.skips_time:
        return skip_text(fault.name, fault.plan)
    heal_ns = fault.time_ns("heal")
    # Another tool's action whose end capsize does not recognise is stored as a moment, but it may have lasted.
    is_open = fault.recorded and fault.facts.layer is None
    if heal_ns is None or not is_timed or is_open or fault.facts.layer == "request":
        return fault.label
    name = "disturbed messages" if fault.facts.layer == "messages" else fault.label
    in_steps = _restarts(fault) and fault.facts.state != "down"
    return f"{name}{', with restarts' if in_steps else ''} until {seconds(heal_ns)}"


def _leader_rows(proof: Sequence[Row], traces: Traces, start_ns: int, end_ns: int) -> Iterator[Row]:
    """Yield the changes of leader in this period: as the traces have them, or else when polls first saw them."""
    if traces.files:
        events = [event for event in traces.between(start_ns, end_ns, ["become_leader"]) if event.ev == "become_leader"]
        leaders = [Leader(event.at_ns, event.node, traces.term_of(event)) for event in events]
    else:
        leaders = _polled_leaders(traces)[1:]
    shown = {(row.time_ns, row.node) for row in proof}
    involved = {row.node for row in proof}
    leaders = [
        new
        for new in leaders
        if start_ns <= new.time_ns <= end_ns + (POLL_DELAY_NS if new.node in involved else 0)
        and (new.time_ns, new.node) not in shown
    ]
    for leader in leaders:
        text = "becomes leader" if traces.files else "is seen as the new leader"
        if leader.term is not None:
            text += f" of term {leader.term}"
        rank = Rank.CONTEXT if leader is leaders[-1] else Rank.OTHER
        yield Row(leader.time_ns, "leader", text, (str(leader.node),), rank)


def _polled_leaders(traces: Traces) -> list[Leader]:
    """Return when each leader first appears on the lanes. One that only answers again in its old term is not new."""
    nodes = {*traces.nodes, *(leader.node for leader in Timeline.of(traces.history).leaders if leader.node)}
    spans = sorted((span, node) for node in nodes for span in polled_timeline(node, traces.history).spans)
    leaders: list[Leader] = []
    for span, node in spans:
        term = span.term if span.term >= 0 else None
        earlier = leaders[-1:] if term is None else leaders
        if span.role == "leader" and all((old.node, old.term) != (node, term) for old in earlier):
            leaders.append(Leader(span.start_us * 1000, node, term))
    return leaders
