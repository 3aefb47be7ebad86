"""The words of the first screen: the verdict, the facts of the run, the headline, and the lines under the drawing."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.report.checklist import checklist, unproven_result
from capsize.report.html.imported import length_text
from capsize.report.html.timeline.faults import RECORDED, FaultRow
from capsize.report.stored_run import PYTEST, StoredRun
from capsize.report.summary import Summary
from capsize.report.text import landed_of, reasons_of, upgrade_text
from capsize.text.formatting import count, name_text, visible

FEW_ROWS = 6
"""Under a longer drawing, a further sentence would push the next step off the screen."""
MAX_STATES = 10
HEADLINES = {
    "valid": "No anomaly was found",
    "invalid": "The sections below say what is wrong",
    "unknown": "There is not enough evidence to say valid or invalid",
    "": "This run has not been checked yet",
}

UNPROVEN = {
    "skipped": "This test does not apply, so it proves nothing",
    "missed": "The scenario did not reach its state, so its rule was not tested",
    "played": "No anomaly was found, but nothing shows that the scenario reached its state",
}


@dataclass(frozen=True, slots=True)
class Heading:
    """`lines` are pairs of a label and a sentence; an empty label continues the one before."""

    word: str
    facts: list[str]
    headline: str
    lines: list[tuple[str, str]]
    next_steps: list[str]


def heading_of(
    run: StoredRun, summary: Summary | None, history: History, faults: Sequence[FaultRow], shown: Callable[[str], str]
) -> Heading:
    """Return the heading. Only an invalid run has a `summary`; `shown` gives a sentence the times of the page."""
    names = {*history.nodes, *(str(anomaly.key) for anomaly in run.verdict.anomalies)}
    headline = _capitalized(shown(summary.headline), names) if summary else HEADLINES[run.word]
    states = summary.states[:MAX_STATES] if summary else ()
    lines = [("" if index else "Nodes", shown(state)) for index, state in enumerate(states)]
    lines += [(label, shown(text)) for label, text in _lines(run, summary).items() if text]
    skipped = [each for each in run.played_conditions if each.skipped is not None]
    lines += [("Without", shown(f"the condition {each.name}: {each.skipped}")) for each in skipped]
    commands = [summary.next_step] if summary else []
    if summary is None and not run.facts.text("suite"):  # else the page of its run has the next step
        commands = [each.text("command") for each in _untested(run).children("commands")]
    if result := unproven_result(run):
        why = [("Why", row.remark) for row in checklist(run.verdict) if row.remark]
        return Heading(result, _facts(run, history, faults), UNPROVEN[result], [*why, *lines], [])
    return Heading(run.word or "unknown", _facts(run, history, faults), headline, lines, [*filter(None, commands)])


def _untested(run: StoredRun) -> JsonObject:
    """Return what a valid test has left out, unless other tests of its run are there for that."""
    return JsonObject.of(run.verdict.figures.get("untested") if run.word == "valid" and not run.is_part else None)


def _lines(run: StoredRun, summary: Summary | None) -> dict[str, str | None]:
    verdict = run.verdict
    if summary is not None:
        has_room = summary.example is not None and len(summary.rows) + len(summary.logged) <= FEW_ROWS
        has_room &= summary.story is None or len(summary.rows) + len(summary.logged) < FEW_ROWS
        observed: dict[str, str | None] = {visible(line.label, 80): line.text for line in summary.observed[:1]}
        observed = observed if has_room else {}
        if story := summary.story:
            observed = {story.label.capitalize(): visible(story.sentence, 600), **observed}
        if crash := summary.crash:
            observed["Crash point"] = visible(f"{crash.sentence}. Last on disk: {', '.join(crash.operations)}", 600)
        observed |= {"Played": run.conditions, "Caveat": summary.caveat}
        return {**observed, "Possible cause": summary.cause, "Rule": summary.rule}
    doubtful = (axis for axis, finding in verdict.axes.items() if finding.valid is not True)
    return {
        "Played": run.conditions,
        "Seen": run.root_cause.sentence if run.root_cause.problems else None,
        "Why": next((reason for axis in doubtful for reason in reasons_of(verdict, axis)), None),
        "Not tested": "; ".join(_untested(run).texts("missing")),
    }


def _facts(run: StoredRun, history: History, faults: Sequence[FaultRow]) -> list[str]:
    settings = run.facts | run.facts.child("config")
    system, workload, seed = (name_text(settings.get(name), 200) for name in ("system", "workload", "seed"))
    test = visible(run.facts.text(PYTEST) or run.facts.text("test"), 200)
    facts = [test and f"test {test}", system, workload, seed and f"seed {seed}"]
    facts += [count(len(history), "operation"), length_text(history)]
    faults = [fault for fault in faults if fault.step is None]
    tried = [fault for fault in faults if fault.state != "skipped"]
    skipped = len(faults) - len(tried)
    if recorded := sum(fault.state == RECORDED for fault in tried):
        facts += [f"{count(recorded, 'fault')} recorded", f"{skipped} skipped" if skipped else ""]
    elif faults:
        facts.append(f"faults landed {landed_of(sum(fault.landed for fault in tried), len(tried), skipped)}")
    elif "history" not in settings:
        facts.append("no faults")
    return [fact for fact in (*facts, upgrade_text(run.verdict)) if fact]


def _capitalized(sentence: str, names: Collection[str]) -> str:
    """Return a sentence with a capital, unless it begins with one of `names` or with something that is no word."""
    first = sentence.partition(" ")[0]
    return sentence[0].upper() + sentence[1:] if first.isalpha() and first not in names else sentence
