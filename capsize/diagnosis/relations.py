"""How the headline of a run relates to its other anomalies: the cause, the impact on clients, other problems."""

from __future__ import annotations

from collections.abc import Container, Iterator

from capsize.diagnosis.kinds import line
from capsize.diagnosis.root_cause import Chapter, Story, first_sentence
from capsize.diagnosis.root_cause.consequences import can_cause
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Diagnosis, Verdict
from capsize.trace.seeking_reader import Traces

UNAVAILABLE = frozenset({"unavailable", "did-not-recover"})
NO_IMPACT = "No wrong answer was found in this run; only the nodes' own events show the bug."
MAX_OTHERS = 2
"""Other problems of the run that the diagnosis names."""


def main_anomalies(story: Story) -> list[list[Anomaly]]:
    """Return for each chapter its first anomaly and the first consequence that clients saw.

    If the headline is about a consequence, that comes first.
    """
    groups: list[list[Anomaly]] = []
    for chapter in story.chapters:
        anomalies = [chapter.lead]
        if story.effect is not None and not groups:
            anomalies.insert(0, story.effect)
        if chapter.seen is not None and chapter.seen is not story.effect:
            anomalies.append(chapter.seen)
        groups.append(anomalies)
    return groups


def cause_of_headline(story: Story, traces: Traces) -> Iterator[Diagnosis]:
    """Yield the violation that can lead to the headline's anomaly. Their order in time decides the kind."""
    if story.effect is None:
        return
    chapter, effect = story.chapters[0], story.effect
    events = chapter.lead.events
    at_ns = traces.time_ns(events[-1]) if events else None
    returns = [op.return_ns for op in effect.operations if op.return_ns is not None]
    if events and events[-1:] == effect.events[-1:]:
        kind = "same-event"
    elif at_ns is not None and returns and at_ns > max(returns):
        kind = "seen-later"
    else:
        kind = "likely-cause"
    yield line(kind, _with_first_case(chapter))


def client_impact(story: Story, verdict: Verdict) -> Iterator[Diagnosis]:
    """Yield what clients saw, unless the headline says so, and what their wrong responses have in common."""
    chapter = story.chapters[0]
    lead = chapter.lead
    about_clients = lead.operations or lead.name in UNAVAILABLE or (story.effect and story.effect.operations)
    if not about_clients and "stall" not in lead.details:
        seen = _first_seen(story)
        liveness = verdict.axes.get(Axis.LIVENESS)
        if seen is not None:
            yield line("client-impact" if chapter.seen else "possible-client-impact", first_sentence(seen))
        elif liveness is not None and liveness.valid is False:
            yield from (line("client-impact", reason) for reason in liveness.because[:1])
        elif "invariant" in lead.details:
            yield line("no-client-impact", NO_IMPACT)
    in_common = JsonObject.of((story.effect or chapter.seen or lead).details.get("in_common"))
    yield line("in-common", in_common.text("sentence"))


def other_problems(story: Story, quoted: Container[str]) -> Iterator[Diagnosis]:
    """Yield the next chapters, except those whose sentence is `quoted` already.

    One bug often violates several invariants, if one violation can lead to the other.
    """
    first, *others = story.chapters
    for chapter in [other for other in others if other.sentence not in quoted][:MAX_OTHERS]:
        names = first.lead.name, chapter.lead.name
        if any(can_cause(*pair, by_clients=False) for pair in (names, names[::-1])):
            yield line("related-problem", chapter.sentence)
        else:
            yield line("other-problem", _with_first_case(chapter))


def _first_seen(story: Story) -> Anomaly | None:
    return story.chapters[0].seen or next((anomaly for anomaly in story.order if anomaly.operations), None)


def _with_first_case(chapter: Chapter) -> str:
    """Return a chapter's sentence; for a violated invariant, also its first case."""
    case = first_sentence(chapter.lead)
    is_general = "invariant" in chapter.lead.details and case != chapter.sentence
    return f"{chapter.sentence} First: {case}" if is_general else chapter.sentence
