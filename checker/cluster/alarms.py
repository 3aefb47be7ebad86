"""What nodes themselves logged about their data: that it does not fit their own log.

    reported-corruption   a node logged that its data and its log contradict each other

A server that notices this usually fetches everything from its peers again, so clients seldom see it. The adapter names
the lines (`System.alarms`). A sound node may log one after a disk fault, for instance about the torn end of its log.
So a line is excused if such a fault can have reached the node, unless the line's own time shows that it came first.
A power loss explains less: only lines of a node that lost something, while it starts and reads its files.
If only a fault with undeclared effects excuses it, the verdict is unknown. One line is enough: the adapter declares
that a sound node never logs it, and a node that repairs itself logs it once.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace

from capsize.checker.checker import safety_verdict
from capsize.history.cluster.active_faults import ActiveFault, faults_between
from capsize.history.cluster.roster import END_NS, Roster
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.text.joining import joined

NAME = "alarms"
ROUNDING_NS = 1_000_000_000
"""Some logs have only whole seconds."""
STARTING_NS = 2_000_000_000
"""A node may answer its first client so long before it has read all its files."""
MAX_LINE = 300


def check_alarms(
    logs: Mapping[str, Iterable[str]],
    alarms: Mapping[str, str],
    history: History,
    *,
    logged_at_ns: Callable[[str], int | None] = lambda line: None,
    syncs: bool = True,
) -> Verdict:
    """Return the verdict on the nodes' logs; `alarms`: regular expression for a line -> what it says.

    `syncs` is False for a system that may lose acknowledged entries with its power. Cost: linear in the logs.
    """
    timeline = Timeline.of(history)
    faults, roster = timeline.intended(), Roster(timeline)
    has_true_times = not any(fault.facts.layer == "clock" or fault.facts.does is None for fault in faults)
    patterns = {re.compile(pattern): message for pattern, message in alarms.items()}
    found: dict[str, dict[str, str]] = {}
    excused: dict[str, ActiveFault] = {}
    for node, lines in logs.items():
        alarmed = ((line, message) for line in lines for pattern, message in patterns.items() if pattern.search(line))
        excuses = None
        for line, message in alarmed:
            if excuses is None:
                excuses = _list_excuses(node, history, roster, syncs)
            time_ns = logged_at_ns(line) if has_true_times else None
            if causes := excuses if time_ns is None else faults_between(excuses, time_ns, time_ns + ROUNDING_NS):
                excused[node] = causes[0]
            else:
                found.setdefault(message, {}).setdefault(node, line.strip()[:MAX_LINE])
    if found:
        return safety_verdict(NAME, tuple(_anomaly(message, lines) for message, lines in found.items()))
    if not excused:
        return Verdict(NAME, {})
    why = f"{joined(sorted({fault.name for fault in excused.values()}))} may explain them"
    if undeclared := [node for node, fault in excused.items() if fault.facts.does is None]:
        name = excused[undeclared[0]].name
        reason = f"{joined(undeclared)} logged corruption; {name} may explain that, but does not declare what it `does`"
        return Verdict(NAME, {Axis.SAFETY: Finding("unknown", (reason,))})
    return Verdict(NAME, {}, figures={"unchecked": {f"the reports of corruption from {joined(list(excused))}": why}})


def _list_excuses(node: str, history: History, roster: Roster, syncs: bool) -> list[ActiveFault]:
    """Return the faults that explain an alarm of the node, each with a time in which it does.

    What a power loss has torn may stay on the disk, so each later start may report it again.
    """
    excuses: list[ActiveFault] = []
    if power_loss := roster.torn_by(node):
        served = [(op.call_ns, op.return_ns) for op in history if op.node == node and op.outcome == "ok"]
        for restart in faults_between(roster.restarts(node), power_loss.start_ns, END_NS):
            answers = (return_ns or END_NS for call_ns, return_ns in served if call_ns >= (restart.end_ns or END_NS))
            end_ns = min(answers, default=END_NS) + STARTING_NS
            excuses.append(ActiveFault(power_loss.name, (node,), restart.start_ns, end_ns, facts=power_loss.facts))
    if cause := roster.wrong_data_cause(node, syncs=syncs):
        excuses.append(replace(cause, end_ns=None))
    return excuses


def _anomaly(message: str, lines: Mapping[str, str]) -> Anomaly:
    node, line = next(iter(lines.items()))
    because = [f"{node} logged that {message}: {line}"]
    if len(lines) > 1:
        because.append(f"The same holds for {joined([other for other in lines if other != node])}.")
    events = tuple({"node": name, "ev": f"logged: {text}", "at_s": None} for name, text in lines.items())
    return Anomaly("reported-corruption", tuple(because), events=events, details={"line": line})
