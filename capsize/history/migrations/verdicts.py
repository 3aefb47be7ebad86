"""Converts old verdicts, which have sentences instead of facts, when they are read. No other code parses sentences.

The wording here is that of the releases that wrote these verdicts. Do not adapt it to today's checkers.
"""

import re
from collections.abc import Mapping
from dataclasses import replace
from string import ascii_uppercase
from typing import Any

from capsize.history.json_object import JsonObject
from capsize.history.migrations.verdict_times import with_parsed_times, without_repeated_times
from capsize.history.verdict import Anomaly, Facts, Verdict, facts_of

_AFTER = ", after it had "
_TWO_STATES = re.compile(r"^(\S+) had state hash (\w+) after it applied index (\d+); (\S+) had (\w+) at")
_INVARIANT = re.compile(r" \(breaks I\d+, [^\n]*\)(?=\.$)")
_TIME = re.compile(r"\b(\d{1,9}\.\d{3}) s\b(?! before (?:the load|#))")
WITHDRAWN = ("cause-facts", "in-common", "no-client-impact")
"""Lines of old diagnoses that misled, or that the rows of a summary replace."""


def read_verdict(data: object) -> Verdict:
    """Return the verdict in the content of a verdict.json, in today's form whichever release wrote it."""
    verdict = _converted(Verdict.from_json(data))
    anomalies = tuple(map(without_repeated_times, verdict.anomalies))
    figures = _with_results(_with_missing(verdict.figures), is_valid=verdict.valid is True)
    return replace(verdict, anomalies=anomalies, figures=figures)


def _with_results(figures: Mapping[str, Any], *, is_valid: bool) -> Mapping[str, Any]:
    """Return the figures with a result for each scenario. Those of 0.10 have only lists, and name no failed one."""
    lists = JsonObject.of(figures.get("scenarios"))
    if not lists or "results" in lists:
        return figures
    reached = {"outcome": "passed"} if is_valid else {"outcome": "unknown", "reason": "its test is not valid"}
    missed = {"outcome": "missed"}
    results = [
        *({"name": name, "is_reached": True, **reached} for name in lists.texts("reached")),
        *({"name": name, "reason": why, **missed} for name, why in lists.child("not_reached").items()),
        *(
            {"name": name, "reason": "no time was left", "unplayed": "no-time", **missed}
            for name in lists.texts("left")
        ),
        *(
            {"name": name, "reason": why, "unplayed": "impossible", **missed}
            for name, why in lists.child("impossible").items()
        ),
    ]
    return {**figures, "scenarios": {**lists, "results": results}}


def _with_missing(figures: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the figures with a list of what the run did not test. Old ones have that only as a sentence."""
    untested = JsonObject.of(figures.get("untested"))
    sentence = untested.text("summary") or untested.text("note")
    if "missing" in untested or not sentence:
        return figures
    return {**figures, "untested": {**untested, "missing": [sentence.removeprefix("not tested: ")]}}


def _converted(verdict: Verdict) -> Verdict:
    if verdict.diagnosis is not None:  # releases that diagnose also record facts
        return replace(verdict, diagnosis=tuple(line for line in verdict.diagnosis if line.kind not in WITHDRAWN))
    anomalies = tuple(_with_details(_with_facts(with_parsed_times(anomaly))) for anomaly in verdict.anomalies)
    figures = _with_violations(JsonObject.of(verdict.figures))
    if "raft-invariants" in figures:
        figures["raft-invariants"] = _with_violations(JsonObject.of(figures["raft-invariants"]))
    return replace(verdict, anomalies=anomalies, figures=figures)


def _with_facts(anomaly: Anomaly) -> Anomaly:
    """Add the facts in its sentence. `kind` and `after` are the two halves of its detail "deed"."""
    # Today's checkers give facts to every anomaly of these kinds.
    needs_facts = "deed" in anomaly.details or _cites_invariant(anomaly) or anomaly.name == "crashed"
    if anomaly.facts is not None or not needs_facts:
        return anomaly
    return replace(anomaly, facts=_with_parsed_sentence(facts_of(anomaly), anomaly))


def _with_details(anomaly: Anomaly) -> Anomaly:
    """Add the detail that only the kind of an old anomaly implies."""
    facts = facts_of(anomaly)
    if facts.kind == "nondeterministic-apply":
        return replace(anomaly, details={"changed_in_two_ways": True, **anomaly.details})
    if facts.kind is not None and (error := facts.kind.removeprefix("crashed: ")) != facts.kind:
        return replace(
            anomaly, facts=replace(facts, kind="process-crashed"), details={"error": error, **anomaly.details}
        )
    return anomaly


def _cites_invariant(anomaly: Anomaly) -> bool:
    return "invariant" in anomaly.details or anomaly.name.startswith("library-")


def _with_parsed_sentence(facts: Facts, anomaly: Anomaly) -> Facts:
    kind, after = _split(JsonObject(anomaly.details).text("deed"))
    first = next(iter(anomaly.because), "")
    if facts.time_ns is None and anomaly.name == "crashed" and (time := _TIME.search(first)):
        facts = replace(facts, time_ns=round(float(time[1]) * 1e9))
    letters = _letters(first, anomaly) if "invariant" in anomaly.details else {}
    summary = _summary(first, letters, anomaly) if _cites_invariant(anomaly) else None
    return replace(facts, kind=kind, after=after, summary=summary, hashes=tuple(letters))


def _with_violations(figures: JsonObject) -> dict[str, Any]:
    """Return the figures of the invariants with "violations", if they have only "deeds"."""
    if "violations" in figures or "deeds" not in figures:
        return dict(figures)
    violations: list[dict[str, Any]] = []
    by_invariant = figures.child("deeds")
    for invariant in by_invariant:
        for phrase, nodes in by_invariant.child(invariant).items():
            kind, after = _split(phrase)
            violations.append({"invariant": invariant, "kind": kind, "after": after, "nodes": nodes})
    return {**figures, "violations": violations}


def _split(phrase: str) -> tuple[str | None, str | None]:
    kind, _, after = phrase.partition(_AFTER)
    return kind or None, after or None


def _earlier_first(sentence: str) -> str:
    """Return a sentence about two state hashes with the one that the checker saw first at the beginning."""
    return _TWO_STATES.sub(r"\4 had state hash \5 after it applied index \3; \1 had \2 at", sentence)


def _letters(sentence: str, anomaly: Anomaly) -> dict[str, str]:
    """Return a letter for each hash of a state or an entry in the sentence, in their order."""
    events = [JsonObject(event) for event in anomaly.events]
    hashes = {item.text("h") for event in events for item in (event, *event.children("e"))}
    words = re.findall(r"\w+", _earlier_first(sentence))
    named = (word for word in words if word.startswith("0x") or (word in hashes and len(word) >= 8))
    return dict(zip(dict.fromkeys(named), ascii_uppercase, strict=False))


def _summary(sentence: str, letters: dict[str, str], anomaly: Anomaly) -> str:
    """Return a sentence without the invariant and the ids of reads, and with letters for hashes."""
    sentence = _earlier_first(sentence)
    for digest, letter in letters.items():
        sentence = sentence.replace(f" ({digest})", f" (content {letter})" if len(letters) > 1 else "")
        sentence = re.sub(rf"\b{digest}\b", letter, sentence)
    for event in map(JsonObject, anomaly.events):
        if request := event.child("x").text("rid") or event.child("msg").text("rid"):
            sentence = sentence.replace(f" read {request} ", " a read ")
    return _INVARIANT.sub("", sentence)
