"""Order the anomalies of a verdict by cause, and say in one sentence what went wrong.

    find_root_cause(verdict) -> RootCause        root_cause.sentence, root_cause.problems

A problem begins with the earliest violation that can explain others; they `follow` from it if they came later, it
can cause them (`consequences`), and a node of the problem took part. Anomalies that only clients saw, without an
observed violation, are grouped by what their wrong answers have in common (`answers`). Each sentence states what the
evidence shows, never what may lie behind it.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import product

from capsize.checker.explain.anomalies.phrases import sentence
from capsize.checker.liveness.stall import STALLS
from capsize.diagnosis.root_cause.answers import what_clients_saw
from capsize.diagnosis.root_cause.consequences import DISKS, ENDS, READS, STOPPED, can_cause
from capsize.diagnosis.root_cause.parts import plain_reasons, with_short_keys
from capsize.diagnosis.root_cause.violations import Violation, describe
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Verdict, facts_of, with_each_anomaly
from capsize.text.joining import joined

MAX_NAMED = 3
"""Nodes named in a sentence; of more, their number is given."""


@dataclass(frozen=True, slots=True)
class Problem:
    """One thing that went wrong: the anomalies that show it, and those that follow, each in the order of time."""

    sentence: str
    shown_by: tuple[Anomaly, ...]
    follow: tuple[Anomaly, ...] = ()

    @property
    def lead(self) -> Anomaly:
        return self.shown_by[0]

    @property
    def seen(self) -> Anomaly | None:
        """The first consequence that clients saw."""
        return next((anomaly for anomaly in self.follow if anomaly.operations), None)

    @property
    def sums_up(self) -> bool:
        """Whether the sentence says more than the first anomaly does by itself."""
        return self.sentence not in self.lead.because


@dataclass(frozen=True, slots=True)
class RootCause:
    """The first problem explains most; `sentence` is the first line under "invalid"."""

    problems: tuple[Problem, ...]
    sentence: str
    effect: Anomaly | None = None
    """The anomaly that `sentence` is about, if that is not the first problem's cause but its first consequence."""

    @property
    def order(self) -> tuple[Anomaly, ...]:
        """All anomalies, causes before their consequences."""
        return tuple(anomaly for problem in self.problems for anomaly in (*problem.shown_by, *problem.follow))


def find_root_cause(verdict: Verdict) -> RootCause:
    """Return the root cause of a verdict; its sentence is "" if nothing is wrong."""
    verdict = with_each_anomaly(verdict, _readable)
    anomalies = verdict.anomalies
    left = set(range(len(anomalies)))
    problems: list[Problem] = []
    groups = _by_violation(verdict)
    for (_, violation), indices in groups:
        if indices[0] not in left:  # it follows from an earlier violation
            continue
        left -= {*indices}
        causes = tuple(anomalies[index] for index in indices)
        offenders = _offenders(verdict, violation, causes)
        follow = _consequences(anomalies, causes, left, offenders)
        again = {index for _, others in groups if others[0] in follow for index in others}
        follow += [index for index in sorted(again) if index not in follow]
        left -= {*follow}
        effects = tuple(anomalies[index] for index in follow)
        problems.append(Problem(_sentence(verdict, violation, causes[0], offenders), causes, effects))
    problems.sort(key=lambda problem: not problem.follow)  # stable: otherwise the earlier comes first
    seen = [anomalies[index] for index in sorted(left)]
    problems += [Problem(sentence, group) for sentence, group in what_clients_saw(seen, verdict.figures)]
    problems = _crashes_in_time(_stalls_last(problems))
    return RootCause(tuple(problems), problems[0].sentence if problems else _without_anomalies(verdict))


def _stalls_last(problems: Sequence[Problem]) -> list[Problem]:
    """Move stalls behind the other problems if a client got a wrong answer: its proof does not depend on timing."""
    if not any(problem.lead.operations or problem.seen for problem in problems):
        return list(problems)
    return sorted(problems, key=lambda problem: problem.lead.name in (*STOPPED, *STALLS))


def _crashes_in_time(problems: Sequence[Problem]) -> list[Problem]:
    """Move each crash behind the problems that began before it: servers often end because their data is wrong."""
    ordered = list(problems)
    for crash in problems:
        if crash.lead.name in ENDS and (crashed_s := _began_s(crash)) is not None:
            earlier = [
                index
                for index, other in enumerate(ordered)
                if other.lead.name not in (*ENDS, *STOPPED) and (_began_s(other) or crashed_s) < crashed_s
            ]
            if earlier and earlier[0] > ordered.index(crash):
                ordered.remove(crash)
                ordered.insert(earlier[0], crash)
    return ordered


def _began_s(problem: Problem) -> float | None:
    """Return when the first anomaly of a problem was complete; None if that is not known."""
    times: list[float] = []
    for anomaly in problem.shown_by:
        ends = [op.return_ns / 1e9 for op in anomaly.operations if op.return_ns is not None]
        at_s = JsonObject(anomaly.details).number("at_s")
        times += [at_s] if at_s is not None else sorted(ends)[-1:]
    return min(times, default=None)


def _readable(anomaly: Anomaly) -> Anomaly:
    because = tuple(with_short_keys(line, [anomaly]) for line in anomaly.because)
    return anomaly if because == anomaly.because else replace(anomaly, because=because)


def opening_with(root_cause: RootCause, finding: str) -> RootCause:
    """Return the root cause with the first anomaly of a finding's name at its beginning; unchanged if it has none."""
    for is_cause, (index, problem) in product((True, False), enumerate(root_cause.problems)):
        group = problem.shown_by if is_cause else problem.follow
        found = next((anomaly for anomaly in group if _is_finding(anomaly, finding)), None)
        if found is None:
            continue
        group = (found, *(anomaly for anomaly in group if anomaly is not found))
        others = root_cause.problems[:index] + root_cause.problems[index + 1 :]
        if not is_cause:
            return RootCause((replace(problem, follow=group), *others), first_sentence(found), found)
        text = problem.sentence if problem.sums_up else first_sentence(found)
        return RootCause((replace(problem, sentence=text, shown_by=group), *others), text)
    return root_cause


def _is_finding(anomaly: Anomaly, finding: str) -> bool:
    """Return whether a finding has its name from the anomaly; that of a crash has words of its message, too."""
    details = anomaly.details
    message = str(details.get("signature", "")).lower()
    if message and finding.startswith(f"{anomaly.name}-"):
        return all(word in message for word in finding.removeprefix(f"{anomaly.name}-").split("-"))
    if anomaly.name == "violation":
        return finding == f"violation-{anomaly.details.get('rule')}"
    return finding in (anomaly.name, anomaly.details.get("invariant"))


def first_sentence(anomaly: Anomaly) -> str:
    """Return what an anomaly says of itself, fit for a headline."""
    return next(iter(plain_reasons(anomaly)), f"{anomaly.name.replace('-', ' ')}.")


def in_order(verdict: Verdict) -> Verdict:
    """Return `verdict` with its causes before their consequences, and with the root cause's sentence as `cause`."""
    root_cause = find_root_cause(verdict)
    anomalies = root_cause.order if len(verdict.anomalies) > 1 else verdict.anomalies
    return replace(verdict, anomalies=anomalies, cause=root_cause.sentence or None)


def _by_violation(verdict: Verdict) -> list[tuple[tuple[str, Violation], list[int]]]:
    """Return the anomalies that nodes showed, by name and violation, the earliest first."""
    anomalies = verdict.anomalies
    groups: dict[tuple[str, Violation], list[int]] = {}
    for index, anomaly in enumerate(anomalies):
        if not anomaly.operations or anomaly.name in DISKS:
            groups.setdefault((anomaly.name, _violation_of(verdict, anomaly)), []).append(index)
    for indices in groups.values():
        indices.sort(key=lambda index: _when(anomalies[index]))

    def first(item: tuple[tuple[str, Violation], list[int]]) -> tuple[float, float, int]:
        (name, _), indices = item
        # One event can violate two invariants; the one that can cause the other comes first.
        when = _when(anomalies[indices[0]])
        others = [other for (other, _), theirs in groups.items() if _when(anomalies[theirs[0]]) == when]
        causes = sum(can_cause(other, name, by_clients=False) for other in others if other != name)
        return (*when, causes)

    return sorted(groups.items(), key=first)


def _when(anomaly: Anomaly) -> tuple[float, float]:
    """Return when an anomaly happened: its event in causal order if the traces show it, else its time."""
    event, at_s = anomaly.details.get("event"), anomaly.details.get("at_s")
    return (
        float(event) if isinstance(event, int) else float("inf"),
        float(at_s) if isinstance(at_s, int | float) else float("inf"),
    )


def _nodes(anomaly: Anomaly) -> set[str]:
    """Return the nodes that took part in an anomaly."""
    named = {str(event["node"]) for event in anomaly.events if event.get("node")}
    served = {str(node) for op in anomaly.operations for node in (op.meta.get("served_by"), op.node) if node}
    return named | served | {*JsonObject(anomaly.details).texts("also_on")}


def _consequences(
    anomalies: Sequence[Anomaly], causes: Sequence[Anomaly], left: Iterable[int], offenders: set[str]
) -> list[int]:
    """Return the anomalies of `left` that can follow from the first of `causes`, in the order of time."""
    first = causes[0]
    concerned = offenders | {node for cause in causes for node in _nodes(cause)}
    follow: list[int] = []
    for index in sorted(left, key=lambda index: _when(anomalies[index])):
        effect = anomalies[index]
        by_clients = bool(effect.operations) and effect.name not in DISKS
        if not can_cause(first.name, effect.name, by_clients=by_clients) or not _later(first, effect):
            continue
        if first.name in READS and by_clients:  # it harms only the answers of the offending nodes
            wrong = effect.details.get("wrong")
            nodes = {wrong.get("node")} if isinstance(wrong, Mapping) else _nodes(effect)
            if not nodes & offenders:
                continue
        elif not _nodes(effect) & concerned and _nodes(effect):
            continue
        follow.append(index)
        concerned |= _nodes(effect) if not by_clients else set()
    return follow


def _later(cause: Anomaly, effect: Anomaly) -> bool:
    """Return whether `effect` may have come after `cause`; an unknown time does not exclude it."""
    if "event" in cause.details and "event" in effect.details:
        return bool(cause.details["event"] <= effect.details["event"])
    at_s = cause.details.get("at_s")
    ends = [op.return_ns for op in effect.operations if op.return_ns is not None]
    end_s = max(ends) / 1e9 if ends else effect.details.get("at_s")
    return at_s is None or end_s is None or bool(at_s <= end_s)


# --- sentences ---


def _violation_of(verdict: Verdict, anomaly: Anomaly) -> Violation:
    """Return what the node did. What came before is left out if other nodes did the same without it: it is no cause."""
    facts = facts_of(anomaly)
    before = {facts.after, *(counted.text("after") or None for counted in _counted(verdict, anomaly, facts.kind))}
    error = JsonObject(anomaly.details).text("error") if facts.kind else None
    return Violation(facts.kind, facts.after if len(before) == 1 else None, error or None)


def _invariant_figures(verdict: Verdict) -> JsonObject:
    return JsonObject.of(verdict.figures.get("raft-invariants", dict(verdict.figures)))


def _counted(verdict: Verdict, anomaly: Anomaly, kind: str | None) -> list[JsonObject]:
    """Return the checker's counts of all violations of this kind of the anomaly's invariant."""
    counts = _invariant_figures(verdict).children("violations")
    invariant = anomaly.details.get("invariant")
    return [counted for counted in counts if (counted.get("invariant"), counted.get("kind")) == (invariant, kind)]


def _offenders(verdict: Verdict, violation: Violation, causes: Sequence[Anomaly]) -> set[str]:
    """Return the offending nodes: more than the anomalies name, because a checker keeps only the first few."""
    nodes = {node for counted in _counted(verdict, causes[0], violation.kind) for node in counted.child("nodes")}
    return nodes or {node for cause in causes for node in facts_of(cause).nodes}


def _sentence(verdict: Verdict, violation: Violation, first: Anomaly, offenders: set[str]) -> str:
    """Return what the nodes did, in one sentence; for an unknown kind, what the first anomaly says."""
    predicate = describe(violation, len(offenders))
    if predicate is None or not offenders:
        return first_sentence(first)
    every = set(_invariant_figures(verdict).texts("nodes"))
    return sentence(f"{subject(offenders, every)} {predicate}")


def subject(nodes: set[str], every: set[str]) -> str:
    """Return the beginning of a sentence about these nodes, out of `every`.

    >>> subject({"n2", "n1"}, {"n1", "n2", "n3"}), subject({"n1", "n2", "n3"}, {"n1", "n2", "n3"})
    ('n1 and n2', 'All nodes')
    """
    if len(nodes) > 1 and every and nodes >= every:
        return "All nodes"
    if len(nodes) <= MAX_NAMED:
        return joined(sorted(nodes))
    return f"{len(nodes)} of {len(every)} nodes" if every else f"{len(nodes)} nodes"


def _without_anomalies(verdict: Verdict) -> str:
    """Return the first reason why a verdict without anomalies is invalid."""
    for axis in (Axis.SAFETY, Axis.LIVENESS):
        finding = verdict.axes.get(axis)
        if finding is not None and finding.valid is False and finding.because:
            return finding.because[0]
    return ""
