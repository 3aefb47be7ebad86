"""Says in which scenario an anomaly showed, and what had happened to the node that went wrong."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from capsize.diagnosis.answering_node import AnsweringNodes, wrong_answer
from capsize.diagnosis.suspect_scenarios import shown_ns, suspect_scenarios
from capsize.history.cluster.last_restarts import last_restarts
from capsize.history.cluster.timeline import SCENARIO, RecordedFault, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly
from capsize.text.formatting import seconds


class Story(NamedTuple):
    """`label` is "scenario" if the sentence begins with one, and "node" otherwise."""

    label: str
    sentence: str


class _Event(NamedTuple):
    time_ns: int
    text: str
    scenario: str | None = None
    """The id of the scenario that it belongs to."""


def describe_story(timeline: Timeline, anomaly: Anomaly, answering: AnsweringNodes) -> Story | None:
    """Return the story; None if there was no scenario, and nothing had happened to the node.

    The rows of a stall or a crash already have the node's last restart, so without a scenario these have no story.
    """
    node, at_ns, wrong = answering.of_anomaly(anomaly), shown_ns(anomaly), wrong_answer(anomaly)
    suspect = next(iter(suspect_scenarios(timeline, anomaly, node)), None)
    if at_ns is None or (suspect is None and wrong is None):
        return None
    sentence = None
    if node is not None:
        events = _last_events(timeline, node, at_ns, suspect and suspect.scenario.lines[0].fault_id)
        clauses = [f"{event.text} at {seconds(event.time_ns)}" for event in events]
        if (since_ns := answering.leads_since_ns(node, at_ns)) is not None:
            clauses.append(f"has led since {seconds(since_ns)}")
        if clauses:
            sentence = f"{node} {', '.join(clauses[:-1])}{', and ' if clauses[:-1] else ''}{clauses[-1]}"
            if wrong is not None and wrong.node not in (None, node):
                sentence += f"; the request was sent to {wrong.node}"
    if suspect is None:
        return None if sentence is None else Story("node", sentence)
    name = f"after {suspect.scenario.name}" if suspect.was_over else suspect.scenario.name
    return Story("scenario", name if sentence is None else f"{name}: {sentence}")


def _last_events(timeline: Timeline, node: str, until_ns: int, scenario: str | None) -> list[_Event]:
    """Return the last event of the suspect scenario, and the last of all if that is a later one."""
    events = sorted((each for each in _events(timeline, node) if each.time_ns <= until_ns), key=lambda e: e.time_ns)
    own = [event for event in events if scenario is not None and event.scenario == scenario]
    return list(dict.fromkeys([*own[-1:], *events[-1:]]))


def _events(timeline: Timeline, node: str) -> Iterator[_Event]:
    for id, fault in timeline.faults.items():
        if fault.step == SCENARIO:
            for line in fault.lines:
                reached = JsonObject.of(line.detail)
                if line.value["phase"] == "inject" and reached.text("node") == node and reached.text("event"):
                    yield _Event(line.time_ns, reached.text("event"), id)
        elif fault.landed and node in fault.targets and (text := _effect(fault, node)):
            yield _Event(fault.time_ns("inject") or fault.start_ns, text, fault.within)
    for time_ns, nodes in last_restarts(timeline):
        if node in nodes:
            yield _Event(time_ns, "restarted")


def _effect(fault: RecordedFault, node: str) -> str | None:
    """Return what a fault did to the node's state; None if it left its memory and its files alone."""
    facts = fault.facts
    if facts.rolls_back_to is not None:
        return "was restored to an earlier state"
    if facts.loses_unsynced:
        undone = JsonObject.of(fault.detail("probe")).child("lost").child(node).texts("names")
        renames = [change for change in undone if change.startswith("mv ")]
        return f"lost its power, which undid `{(renames or undone)[-1]}`," if undone else "lost its power"
    if facts.does is None:
        return None
    if "forgets" in facts.does and "restarts" in facts.does:
        return "left the cluster, or lost its data"
    if "damages" in facts.does:
        return "restarted with a damaged file"
    return "restarted" if "restarts" in facts.does else None
