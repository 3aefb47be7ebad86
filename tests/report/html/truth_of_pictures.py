"""What the pictures of a report state, compared with a watched run. Arrows and walls are read from the SVG itself."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

from watched import Inside, Watched, WatchedRun

from capsize.history.formats import read_history
from capsize.history.verdict import Verdict
from capsize.report.html.anomaly.drawings import MAX_PICTURES, diagram_for
from capsize.report.html.anomaly.witness import shown_anomalies
from capsize.report.html.sequence.selection import Traces
from capsize.report.html.sequence.stepping import step_data
from capsize.report.html.sequence.steps import Diagram, DiagramRow
from capsize.report.html.sequence.svg import as_svg
from capsize.trace.node_timeline import NodeTimeline

ROLES = {"L": "leader", "F": "follower", "C": "candidate", "P": "pre-candidate"}
CLAIMS = (
    (r"(?:becomes|is) ([a-z-]+)", lambda state: ROLES[state.role]),
    (r"(?:becomes|enters|starts).*, (?:now in )?term (\d+)", lambda state: state.term),
    (r"appends (?:\d+ to )?(\d+)", lambda state: state.last),
    (r"(?:truncates its log back to|starts, its log ends at) (\d+)", lambda state: state.last),
    (r"commits up to (\d+)", lambda state: state.commit),
    (r"syncs its log up to (\d+)", lambda state: state.durable),
    (r"installs a snapshot up to (\d+)", lambda state: state.base[0]),
)
"""Words of an event, and what they must equal in the state after it."""


def traces_of(outcome: Watched, folder: Path) -> Traces:
    """Return the traces and the history of a kept run, as its report reads them."""
    files = {node.name: [folder / "nodes" / node.name / "trace.jsonl"] for node in outcome.run.nodes.values()}
    return Traces(files, 0, {}, read_history(folder / "history.jsonl"))


def diagrams(verdict: dict[str, Any], traces: Traces) -> list[Diagram]:
    """Return the diagram of the first anomaly of each name; those that clients saw come first."""
    order = Verdict.from_json(verdict).anomalies
    first = {anomaly.name: anomaly for anomaly in reversed(order)}
    anomalies = sorted(first.values(), key=lambda one: (not one.operations, order.index(one)))[:MAX_PICTURES]
    shown = shown_anomalies(anomalies, traces.history, traces)
    return [made for one, its in zip(anomalies, shown, strict=True) if (made := diagram_for(one, its.bars, traces))]


def untrue_in_diagram(diagram: Diagram, run: WatchedRun, traces: Traces) -> list[str]:
    """Return every statement of a diagram that the run contradicts."""
    data, picture = step_data(diagram), Picture(diagram)
    wrong = ["time runs backwards" for a, b in pairwise(diagram.steps) if a.at_ns > b.at_ns]
    for number, (step, shown) in enumerate(zip(diagram.steps, data["steps"], strict=True)):
        columns, *states = (data["parts"][place] for place in shown[3:])
        found = [*_of_words(step, run, traces), *_of_arrows(diagram, number, picture, run)]
        found += _of_walls(diagram.nodes, picture.walls(number), run, step)
        for node, state in zip(diagram.nodes, states, strict=True):
            found += _of_state(node, state, columns, step, run)
            found += _of_lane(node, picture.standing(node, number), state)
        found += _of_letters(diagram.nodes, states, columns, step, run)
        wrong += [f"step {number + 1} ({shown[1]}): {text}" for text in found]
    return wrong


class Picture:
    """The geometry of a diagram's SVG."""

    def __init__(self, diagram: Diagram) -> None:
        self.root = ElementTree.fromstring(as_svg(diagram, "title"))
        self.lanes = {part.get("x"): part.text for part in self._all("who")}
        self.rows = [float(row.get("y")) + int(row.get("height")) // 2 + 2 for row in self._all("row")]
        self._walls, self._lines = self._all("wall"), self._all("lane")
        self._badges = [
            (group[1].get("x"), float(group[0].get("y")) + 7, group[1].text) for group in self._all("standing")
        ]
        self._heads = {self.lanes[head.get("x")]: "".join(head.itertext()) for head in self._all("role")}

    def _all(self, name: str) -> list[Any]:
        return [part for part in self.root if part.get("class", "").split()[:1] == [name]]

    def _at(self, lines: list[Any], number: int) -> list[Any]:
        return [line for line in lines if float(line.get("y1")) <= self.rows[number] < float(line.get("y2"))]

    def walls(self, number: int) -> list[tuple[set[str], str]]:
        """Return the walls in a row: the nodes to their left, and their kind."""
        return [
            (
                {node for x, node in self.lanes.items() if float(x[:-1]) < float(wall.get("x1")[:-1])},
                wall.get("class")[5:],
            )
            for wall in self._at(self._walls, number)
        ]

    def standing(self, node: str, number: int) -> tuple[str, str]:
        """Return the style of a lane in a row, and the last words on it."""
        (line,) = (line for line in self._at(self._lines, number) if self.lanes[line.get("x1")] == node)
        above = [text for x, y, text in self._badges if self.lanes[x] == node and y <= self.rows[number]]
        return line.get("class")[5:], above[-1] if above else self._heads.get(node, "")

    def arrows(self, number: int) -> list[tuple[str, float]]:
        """Return the receiver and the y of the tip of each arrow from a row."""
        lines = self.root.findall(f"g[@data-from='{number + 1}']/line[@marker-end]")
        return [(self.lanes[line.get("x2")], float(line.get("y2"))) for line in lines]


def _of_words(step: DiagramRow, run: WatchedRun, traces: Traces) -> Iterator[str]:
    for mark in step.marks:
        state = run.after_event.get((mark.node, *mark.order))
        if state is not None and state.at_ns != mark.at_ns:
            yield f"{mark.text!r} happened at {state.at_ns}, not at {mark.at_ns}"
        for words, fact in CLAIMS:
            states = [state] if state else run.states(mark.node, mark.at_ns)
            if (claim := re.match(words, mark.text)) and claim[1] not in (facts := {str(fact(one)) for one in states}):
                yield f"{mark.text!r}, but it was {facts}"
        real = run.delivered[mark.node, mark.message]
        if mark.kind == "recv" and mark.at_ns not in (real[1:] if mark.again else real[:1]):
            yield f"{mark.text!r} arrived at {real}"
        if mark.kind == "append":
            for op in (traces.history[int(row)] for row in re.findall(r"#(\d+)", mark.text)):
                first = int(re.search(r"\d+", mark.text)[0])
                new = {run.calls.get(state.entry(index).client) for index in range(first, state.last + 1)}
                yield from [f"{mark.text!r} has no entry of that operation"] * ((op.process, op.call_ns) not in new)
        elif named := re.search(r"#(\d+)( is called| returns| fails)?", mark.text):
            op = traces.history[int(named[1])]
            if named[2] and mark.at_ns != (op.call_ns if named[2] == " is called" else op.return_ns):
                yield f"{mark.text!r} at another time: {op}"
            if named[2] and (mark.node != op.node or (named[2] == " fails" and op.outcome != "fail")):
                yield f"{mark.text!r}, but it was {op}"
            if state is not None and run.calls[state.request.partition("/")[0]] != (op.process, op.call_ns):
                yield f"{mark.text!r} belongs to another operation, {state.request}"


def _of_arrows(diagram: Diagram, number: int, picture: Picture, run: WatchedRun) -> Iterator[str]:
    step = diagram.steps[number]
    for flight in step.flights:
        sent, real = flight.sent, run.delivered[flight.sent.peer, flight.sent.message]
        if flight.arrival is None:  # a node that dies of one message does not look at those that came with it
            if any(sent.peer not in run.outages(at_ns)[1].down for at_ns in real):
                yield f"no arrival of {sent.text!r}, but it reached {sent.peer} at {real}"
            continue
        first = next(one for one in step.flights if one.sent is sent) is flight
        if sent.at_ns + flight.took_ns not in (real[:1] if first else real[1:]):
            yield f"{sent.text!r} reached {sent.peer} at {real}, not after {flight.took_ns} ns"
    arrived = [flight for flight in step.flights if flight.arrival is not None]
    for flight, (node, y) in zip(arrived, picture.arrows(number), strict=True):
        above = [one.at_ns for one, row in zip(diagram.steps, picture.rows, strict=True) if row <= y]
        below = [one.at_ns for one, row in zip(diagram.steps, picture.rows, strict=True) if row >= y]
        real = run.delivered[node, flight.sent.message]
        if not any(above[-1] <= at_ns <= min(below, default=at_ns) for at_ns in real):
            yield f"the arrow of {flight.sent.text!r} ends in the wrong row: it reached {node} at {real}"


def _of_walls(nodes: list[str], walls: list[tuple[set[str], str]], run: WatchedRun, step: DiagramRow) -> Iterator[str]:
    def fits(cut: frozenset[tuple[str, str]]) -> bool:
        crossed = set()
        for left, kind in walls:
            rightwards = {(a, b) for a in left for b in nodes if b not in left}
            leftwards = {(b, a) for a, b in rightwards}
            claimed = {"whole": rightwards | leftwards, "rightwards": rightwards, "leftwards": leftwards}.get(
                kind, set()
            )
            if not claimed <= cut or not (rightwards | leftwards) & cut:
                return False
            crossed |= rightwards | leftwards
        return cut <= crossed and cut == step.outage.cut

    if not any(fits(broken.cut) for broken in run.outages(step.at_ns)):
        yield f"walls {walls}, but cut were {sorted(run.outages(step.at_ns)[1].cut)}"


def _states(node: str, step: DiagramRow, run: WatchedRun) -> list[Inside]:
    """Return the states that a step may show: that after its own event, or any of that instant."""
    exact = run.after_event.get((node, *step.marks[-1].order)) if node == step.node else None
    return [exact] if exact else run.states(node, step.at_ns)


def _of_state(node: str, shown: Any, columns: Any, step: DiagramRow, run: WatchedRun) -> Iterator[str]:
    outage, *facts, cells = shown
    real = {"down" * (node in one.down) + "paused" * (node in one.paused) for one in run.outages(step.at_ns)}
    if outage not in real and not (node == step.node and not outage):  # it can start and die within an instant
        yield f"{node} is shown as {outage or 'running'}, but was {real}"
    states = _states(node, step, run)
    if not run.about.traces:  # a driver reports role and term at the end of a turn, and no log
        real = {(ROLES[state.role], state.term) for state in states}
        if (facts[0] and not outage and (facts[0], facts[1]) not in real) or facts[5] is not None:
            yield f"{node} is shown as {facts}, but was {real}"
        return
    if facts[0] == "" and step.at_ns == 0:
        return
    for state in states:
        its = [ROLES[state.role], state.term, state.vote or "", state.commit, state.applied, state.last, state.durable]
        if its == facts and all(map(_fits, cells.split(","), columns, [state] * len(columns))):
            return
    yield f"{node} is shown as {facts} with {cells} at {columns}, but was {[state[:8] for state in states]}"


def _fits(cell: str, index: int, state: Inside) -> bool:
    if index <= state.base[0]:
        return cell == "S" + (str(state.base[1]) if index == state.base[0] else "")
    entry = state.entry(index)
    return cell == "" if entry is None else cell == "?" or re.sub("[a-z]", "", cell) == str(entry.term)


def _of_lane(node: str, standing: tuple[str, str], shown: Any) -> Iterator[str]:
    outage, role, term = shown[:3]
    words = (outage, f"{outage}, term {term}") if outage else (f"{role} {term}", f"{role}, term {term}")
    if standing[0] != (outage or role) or (role and standing[1] not in words):
        yield f"the lane of {node} has {standing}, but it is {outage or role} in term {term}"


def _of_letters(nodes: list[str], shown: list[Any], columns: Any, step: DiagramRow, run: WatchedRun) -> Iterator[str]:
    """Cells with letters are equal exactly if their entries are."""
    for place, index in enumerate(columns):
        cells = [(node, its[-1].split(",")[place]) for node, its in zip(nodes, shown, strict=True)]
        held = [
            (cell, {one.entry(index) for one in _states(node, step, run)}) for node, cell in cells if cell.islower()
        ]
        for (cell, entries), (other, others) in pairwise(held):
            if (not entries & others) if cell == other else len(entries | others) < 2:
                yield f"entry {index} is shown as {cells}, but was {held}"


def untrue_in_lanes(lanes: list[NodeTimeline], run: WatchedRun) -> list[str]:
    """Return the roles, terms, downtimes and commit indices in the timeline that the run contradicts."""
    wrong = []
    for lane in lanes:
        for start_us, end_us, role, term in lane.spans:
            for at_ns in (1000 * start_us + 1, 1000 * end_us - 1) if start_us < end_us else ():
                state = run.states(lane.name, at_ns)[-1]
                real = "down" if lane.name in run.outages(at_ns)[1].down else ROLES[state.role], state.term
                wrong += [f"{lane.name} at {at_ns} is {role} in {term}, but was {real}"] * (real != (role, term))
        for at_us, index in lane.commits:
            if index not in {state.commit for state in run.states(lane.name, 1000 * at_us)}:
                wrong.append(f"{lane.name} had not committed {index} at {at_us} µs")
    return wrong


def untrue_in_name(anomaly: dict[str, Any], run: WatchedRun) -> list[str]:
    """Return why a stale read is none: the write that it missed was in no log, and its index was decided otherwise."""
    wrong = anomaly["details"].get("wrong") or {}
    if anomaly["name"] != "stale-read" or wrong.get("return_ns") is None:
        return []
    states = [run.states(node.name, wrong["return_ns"])[-1] for node in run.nodes.values()]
    ids = {call: name for name, call in run.calls.items()}
    before = [op for op in anomaly["operations"] if op["outcome"] == "ok" and op["return_ns"] <= wrong["call_ns"]]
    changes = [op for op in before if op["value"] is not None and op["meta"].get("log_index")]
    for op in sorted(changes, key=lambda op: op["call_ns"])[-1:]:
        name, index = ids[op["process"], op["call_ns"]], op["meta"]["log_index"]
        kept = any(state.base[0] >= index or any(entry.client == name for entry in state.entries) for state in states)
        if not kept and any(state.applied >= index for state in states):
            return [f"a stale read, but no node had entry {index} any more: it is a lost write"]
    return []
