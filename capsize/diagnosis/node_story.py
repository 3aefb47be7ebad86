"""Says in which scenario an anomaly showed, and what had happened to the nodes since its key was last right."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from capsize.diagnosis.answering_node import AnsweringNodes, wrong_answer
from capsize.diagnosis.exposure import Exposure
from capsize.diagnosis.stall_states import last_progress
from capsize.diagnosis.suspect_scenarios import SuspectScenario, shown_ns, suspect_scenarios
from capsize.history.cluster.last_restarts import last_restarts
from capsize.history.cluster.timeline import SCENARIO, RecordedFault, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly
from capsize.text.formatting import seconds
from capsize.text.joining import joined


class NodeEvent(NamedTuple):
    """Something that happened to a node's state. `text` follows the node's name."""

    time_ns: int
    node: str
    text: str
    scenario: str | None = None
    """The id of the scenario that it belongs to."""
    is_state: bool = False
    """Whether it is the state that this scenario has reached, and not one of its faults."""
    until_ns: int | None = None
    """If only its evidence has a time: the event came between `time_ns` and this."""


class Story(NamedTuple):
    """`label` is "scenario" if the sentence begins with one, and "node" otherwise."""

    label: str
    sentence: str
    events: tuple[NodeEvent, ...] = ()
    """Those that the sentence names."""


def describe_story(timeline: Timeline, anomaly: Anomaly, answering: AnsweringNodes, exposure: Exposure) -> Story | None:
    """Return the story; None if there was no scenario, and nothing had happened to any node.

    The rows of a stall or a crash already have the node's last restart, so that alone makes no story for them.
    """
    node, at_ns, wrong = answering.of_anomaly(anomaly), shown_ns(anomaly), wrong_answer(anomaly)
    since_ns = None if wrong is None else exposure.own.start
    suspect = next(iter(suspect_scenarios(timeline, anomaly, node, since_ns)), None)
    progress = [each for each in last_progress(timeline, anomaly) if each.node == node]
    if suspect is None and wrong is None and not progress:
        return None
    events = sorted(_events(timeline), key=lambda event: event.time_ns)
    scenario = None if suspect is None else suspect.scenario.lines[0].fault_id
    own = [each for each in events if each.node == node and each.time_ns in exposure.own]
    own = _last_events(own, scenario, at_ns)
    if wrong is None and not progress:  # without a key, nothing ties an earlier scenario's other node to it
        events = [each for each in events if each.scenario == scenario]
    others = _of_other_nodes(events, own, node, exposure, scenario)

    clauses = [_clause(event) for event in own]
    clauses += [f"has been at index {each.position} since {seconds(each.time_ns)}" for each in progress]
    led_ns = None if node is None or at_ns is None else answering.leads_since_ns(node, at_ns)
    restarts_ns = [each.time_ns for each in own if not each.is_state]  # no leadership outlasts one
    if led_ns is not None and led_ns >= max([exposure.made_ns, *restarts_ns]):
        clauses.append(f"has led since {seconds(led_ns)}")
    parts = [f"{node} {', '.join(clauses[:-1])}{', and ' if clauses[:-1] else ''}{clauses[-1]}"] if clauses else []
    if parts and wrong is not None and wrong.node not in (None, node):
        parts.append(f"the request was sent to {wrong.node}")
    if others:
        event, names = others[0], joined([each.node for each in others])
        if own and event.text == own[-1].text:
            parts.insert(1, f"{names} did the same at {seconds(event.time_ns)}")
        else:
            is_first = not own or event.time_ns < own[0].time_ns
            parts.insert(0 if is_first else 1, f"{'each of ' if others[1:] else ''}{names} {_clause(event)}")
    sentence, named = "; ".join(parts), (*own, *others)
    if suspect is None:
        return Story("node", sentence, named) if sentence else None
    title = _title(suspect, has_state=any(event.is_state and event.scenario == scenario for event in named))
    return Story("scenario", f"{title}: {sentence}" if sentence else title, named)


def _clause(event: NodeEvent) -> str:
    if event.until_ns is not None:
        return f"{event.text} between {seconds(event.time_ns)} and {seconds(event.until_ns)}"
    return f"{event.text} at {seconds(event.time_ns)}"


def _title(suspect: SuspectScenario, *, has_state: bool) -> str:
    """Return the scenario's name. Unless the story has its state, add what it does."""
    from capsize.nemesis.scenario import built_in_scenario

    name = f"after {suspect.scenario.name}" if suspect.was_over else suspect.scenario.name
    if suspect.is_idle and not has_state:
        return f"{name}, before any fault of it"
    if has_state or (kind := built_in_scenario(suspect.scenario.name)) is None:
        return name
    description = kind.says()
    return f"{name} ({description[:1].lower()}{description[1:]})"


def _last_events(events: Sequence[NodeEvent], scenario: str | None, at_ns: int | None) -> list[NodeEvent]:
    """Return the last event of the suspect scenario, and the last of all if that is a later one.

    If that event may have come after the anomaly, which showed `at_ns`, the one before it is returned, too.
    """
    own = [event for event in events if scenario is not None and event.scenario == scenario]
    told = [event for event in own if event.is_state] or own
    until_ns = told[-1].until_ns if told else None
    may_be_later = until_ns is not None and at_ns is not None and at_ns < until_ns
    return list(dict.fromkeys([*told[-2 if may_be_later else -1 :], *events[-1:]]))


def _of_other_nodes(
    events: Sequence[NodeEvent], own: Sequence[NodeEvent], node: str | None, exposure: Exposure, scenario: str | None
) -> list[NodeEvent]:
    """Return the most telling event of another node, once for each node that it hit.

    A node can pass its damage on, by a vote or a snapshot. It can also keep it for long while others answer rightly, so
    if nothing has happened since the last right answer, the key's whole life counts.
    """
    shown = {(event.time_ns, event.text) for event in own}
    others = [each for each in events if each.node != node and (each.time_ns, each.text) not in shown]
    recent = [each for each in others if each.time_ns in exposure.anywhere]
    if not recent and not own:
        recent = [each for each in others if exposure.made_ns <= each.time_ns < exposure.anywhere.stop]
    if not recent:
        return []
    best = max(reversed(recent), key=lambda each: (each.scenario == scenario is not None, each.is_state, each.time_ns))
    return [each for each in recent if (each.time_ns, each.text) == (best.time_ns, best.text)]


def _events(timeline: Timeline) -> Iterator[NodeEvent]:
    for id, fault in timeline.faults.items():
        if fault.step == SCENARIO:
            yield from _states(id, fault)
        elif fault.landed:
            for node in fault.targets:
                if text := _effect(fault, node):
                    yield NodeEvent(fault.time_ns("inject") or fault.start_ns, node, text, fault.within)
    for time_ns, nodes in last_restarts(timeline):
        for node in nodes:
            yield NodeEvent(time_ns, node, "restarted")


def _states(id: str, scenario: RecordedFault) -> Iterator[NodeEvent]:
    """Yield what a scenario has reached. A state whose evidence came late began no earlier than the one before it."""
    time_ns: int | None = None
    for line in scenario.lines:
        reached = JsonObject.of(line.detail)
        if line.value["phase"] == "inject" and reached.text("node") and reached.text("event"):
            until_ns: int | None = line.time_ns
            if time_ns is None or reached.get("is_late") is not True:
                time_ns, until_ns = line.time_ns, None
            yield NodeEvent(time_ns, reached.text("node"), reached.text("event"), id, is_state=True, until_ns=until_ns)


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
    if "restarts" not in facts.does:
        return None
    return "restarted after its writes had failed" if facts.fails_writes else "restarted"
