"""The verdict of a run as text, and the notes on how it went. `summary_text` writes the failure of an invalid run."""

import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from capsize.diagnosis.known_bugs import matches
from capsize.history.health_figures import HealthFigures
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Verdict, validity_name
from capsize.report.checked import checked
from capsize.report.checklist import checklist_lines, has_played, scenarios_played
from capsize.report.client_text import client_lines
from capsize.report.stored_run import StoredRun
from capsize.report.survival_text import survival_notes
from capsize.report.timers_text import timer_notes
from capsize.text.formatting import count, terminal_line, visible
from capsize.text.joining import joined
from capsize.text.paths import relative
from capsize.text.wrapping import wrapped

ANOMALIES_SHOWN = 5
REASONS_SHOWN = 6
MAX_KEYS = 50
"""Anomalies whose keys are shortened in the reasons of an axis; the reasons of later ones are never shown."""
LOW_RATE = 0.5
"""Below this share of --rate a note appears. Faults alone cost some of the rate."""
HARDLY_ANY = 0.05
"""The same for the usual rate, which the user did not choose: so few operations prove little."""
MANY_FAILED = 0.5
"""Above this share of operations without success a note says why."""
FEW_SUCCEEDED = 0.15
"""Below this share of successes a run proves little. If only the leader of five nodes answers, it is 0.2."""
USUAL_REFUSALS, ENOUGH = 0.8, 500
"""If this share of the failures are refusals by other nodes than the leader, `ENOUGH` successes prove enough."""
LONG_GAP_S = 10
"""Most systems recover from one fault faster."""


def note_lines(text: str, commands: Sequence[str] = ()) -> list[str]:
    """Return a note as wrapped lines. Each command stands unbroken on a line of its own, ready to be copied.

    >>> note_lines("not tested: clock jumps", ["capsize run --faults clock-jump"])
    ['  note    not tested: clock jumps', '            capsize run --faults clock-jump']
    """
    return [*wrapped("  note    ", text), *(f"            {terminal_line(each)}" for each in commands)]


def operations_of(verdict: Verdict) -> int:
    return HealthFigures.of(verdict.figures).operations or 0


def headline(verdict: Verdict, *, workload: str, seed: int) -> str:
    """Return the first line: verdict, workload, seed, number of operations, faults that landed."""
    operations = f"{operations_of(verdict):,} operations"
    if verdict.anomalies:
        operations = f"{count(len(verdict.anomalies), 'anomaly', 'anomalies')} in {operations}"
    return first_line(validity_name(verdict.valid), workload, f"seed {seed}", operations, faults_landed(verdict))


def first_line(word: str, *facts: str) -> str:
    """Return the word of a verdict, and the facts that are not empty.

    >>> first_line("valid", "register", "", "seed 7")
    'VALID    register · seed 7'
    """
    return terminal_line(f"{word.upper():<8} {' · '.join(filter(None, facts))}")


def faults_landed(verdict: Verdict) -> str:
    """Return "faults landed 8/9 (1 skipped)", or "no faults". A scenario is no fault, but its faults count."""
    scenarios = scenarios_played(verdict)
    kinds = [each for kind, each in HealthFigures.of(verdict.figures).faults.items() if kind not in scenarios]
    intended, landed = sum(kind.intended for kind in kinds), sum(kind.landed for kind in kinds)
    return f"faults landed {landed_of(landed, intended, sum(kind.skipped for kind in kinds))}" if kinds else "no faults"


def landed_of(landed: int, tried: int, skipped: int) -> str:
    """Return how many of all faults landed, and what became of the others.

    >>> landed_of(9, 9, 0), landed_of(7, 8, 2)
    ('9/9', '7/10 (2 skipped, 1 missed)')
    """
    others = [f"{number} {word}" for word, number in (("skipped", skipped), ("missed", tried - landed)) if number > 0]
    counts = f"{landed}/{tried + skipped}"
    return f"{counts} ({', '.join(others)})" if others else counts


def render(
    verdict: Verdict,
    *,
    workload: str,
    seed: int,
    report: Path | None,
    repeat: str | None,
    next_step: str | None = None,
    folder: Path | None = None,
    run: Mapping[str, Any] | None = None,
    notes: Sequence[str] = (),
) -> str:
    """Return the whole text, without a last newline. Its last line is `next_step`, or else `repeat`, if given.

    `folder` has the run's files, and `run` is the content of its run.json. `notes` are further lines.
    """
    run = run or {}
    stored = StoredRun.with_verdict(verdict, run)
    ending = wrapped("  upgrade ", upgrade_text(verdict), 1 if verdict.valid is False else None)
    notes = [*wrapped("  played  ", stored.conditions or ""), *notes]
    ending += notes
    of_client = client_lines(verdict, run)
    ending += [*slow_probe_lines(verdict), *of_client]
    if report is not None:
        ending.append(f"  report  {relative(report)}")
    if next_step is not None or repeat is not None:
        ending.append(f"  repeat  {repeat}" if next_step is None else f"  next    {next_step}")
    if verdict.valid is False:
        from capsize.report.summary import summarize
        from capsize.report.summary_text import HEIGHT, failure_lines

        summary = summarize(stored, folder=folder)
        facts = f"{workload} · seed {seed} · {count(operations_of(verdict), 'operation')}"
        return "\n".join(failure_lines(summary, facts, ending, HEIGHT + len(of_client) + len(notes)))
    lines = [headline(verdict, workload=workload, seed=seed), *(f"  {line}" for line in problems(verdict))]
    lines += wrapped("  checked ", checked(verdict)) if verdict.valid is True else []
    lines += checklist_lines(verdict)
    if not has_played(verdict):  # otherwise only the report has them
        lines += [line for note in survival_notes(verdict) for line in wrapped("  state   ", note)]
    lines += [line for note in timer_notes(verdict) for line in wrapped("  time    ", note)]
    if verdict.valid is True and report is not None:
        lines += [line for note in warnings(verdict, run) for line in note_lines(note)]
        untested = JsonObject.of(None if has_played(verdict) else verdict.figures.get("untested"))
        lines += gap_lines(verdict, untested.text("brief") or untested.text("summary"))
    else:
        lines += [line for note in (*unchecked(verdict), *remarks(verdict, run)) for line in note_lines(note)]
        lines += untested_lines(verdict)
    return "\n".join(map(terminal_line, [*lines, *ending]))


def gap_lines(verdict: Verdict, untested: str) -> list[str]:
    """Return one note on the checks that did not run and on what was not tested; the report has the reasons."""
    checks = dict.fromkeys(check for check, _ in _unchecked(verdict))
    gaps = [f"not checked: {', '.join(checks)}" if checks else None, untested]
    return note_lines("; ".join(filter(None, gaps)))


def slow_probe_lines(verdict: Verdict) -> list[str]:
    """Return the note on a probe that succeeded only after the clients' timeout."""
    slowest_s = JsonObject.of(verdict.figures.get("progress")).number("slowest_probe_s")
    if slowest_s is None:
        return []
    return note_lines(
        f"a probe was answered only after {slowest_s:g} s; if answers may take that long, raise --timeout"
    )


def warnings(verdict: Verdict, run: Mapping[str, Any]) -> list[str]:
    """Return the remarks without which a valid verdict would promise too much."""
    notes = (low_rate(verdict, run), few_succeeded(verdict, below=FEW_SUCCEEDED), longest_stall(verdict, LONG_GAP_S))
    return [*logged_notes(verdict), *(note for note in notes if note)]


def remarks(verdict: Verdict, run: Mapping[str, Any]) -> list[str]:
    """Return the notes on how the faults and the load went."""
    notes = (
        *logged_notes(verdict),
        *skip_reasons(verdict),
        *missed_faults(verdict),
        low_rate(verdict, run),
        few_succeeded(verdict),
        long_gap(verdict, run),
        longest_stall(verdict),
    )
    return [note for note in notes if note]


def logged_notes(verdict: Verdict) -> list[str]:
    """Return the notes on what the servers showed: leaks and survived panics, excused exits, and odd polls."""
    checkers = ("self-reports", "crashes", "polled-state")
    return [note for name in checkers for note in JsonObject.of(verdict.figures.get(name)).texts("notes")]


def upgrade_text(verdict: Verdict) -> str:
    """Return what `--then` changed, on which nodes and when; "" for a run without it."""
    upgrade = JsonObject.of(verdict.figures.get("upgrade"))
    if not upgrade:
        return ""
    changes = upgrade.children("changes")
    steps = [
        f"{change.text('node')}{'' if change.get('upgraded') else ' back'} at {change.number('at_s') or 0:.1f} s"
        + ("" if change.get("landed") else " (not confirmed)")
        for change in changes
    ]
    reached = {change.text("node") for change in changes if change.get("upgraded")}
    if left := [str(node) for node in upgrade.array("nodes") if node not in reached]:
        steps.append(f"never {', '.join(left)}")
    return visible(f"{upgrade.text('before')} → {upgrade.text('after')}: {', '.join(steps)}", 600)


def problems(verdict: Verdict, *, in_full: int = 1, rest: str = ", in the report") -> list[str]:
    """Return why a verdict is not valid, in lines: the reasons of its axes, its anomalies, and its diagnosis.

    The first `in_full` anomalies are listed with their reasons. `rest` says where that is which is left out.
    """
    lines: list[str] = []
    for anomaly in verdict.anomalies[:in_full]:
        lines += [anomaly_line(anomaly), *(f"    {reason}" for reason in anomaly.because[1:])]
    if len(verdict.anomalies) > in_full:
        lines.append(f"… and {len(verdict.anomalies) - in_full} more{rest}")
    lines += [f"{line.label}: {line.text}" for line in verdict.added_diagnosis]
    lines += [f"known   {match}" for match in matches(verdict.anomalies)]
    reasons = _axis_lines(verdict, REASONS_SHOWN, rest)
    # An isolation level may allow the anomalies of an unknown verdict, so its reasons come first.
    return lines + reasons if verdict.valid is False else reasons + lines


def _axis_lines(verdict: Verdict, limit: int, rest: str) -> list[str]:
    """Return the first reasons of each axis that is not valid, except those that an anomaly gives."""
    reasons: list[str] = []
    for axis, finding in verdict.axes.items():
        if finding.valid is True or (finding.valid is False and axis == Axis.SAFETY and verdict.anomalies):
            continue
        because = reasons_of(verdict, axis)
        if axis == Axis.LIVENESS:  # the anomaly of a stall says the same
            stalls = {anomaly.because[0] for anomaly in verdict.anomalies if "stall" in anomaly.details}
            because = [reason for reason in because if reason not in stalls]
        if (more := len(because) - limit) > 0:
            because[limit:] = [f"… and {count(more, 'more reason')}{rest}"]
        reasons += [f"{axis} {'not valid' if finding.valid is False else 'unknown'}: {reason}" for reason in because]
    return reasons


def reasons_of(verdict: Verdict, axis: Axis) -> list[str]:
    """Return the reasons of an axis; if the verdict is unknown, each names the checker that gave it."""
    from capsize.diagnosis.root_cause.parts import LONGEST_KEY, with_short_keys

    unknown = verdict.valid == "unknown"
    long = [anomaly for anomaly in verdict.anomalies[:MAX_KEYS] if len(str(anomaly.key)) > LONGEST_KEY]
    reasons = [(with_short_keys(reason, long), name) for reason, name in verdict.reasons(axis)]
    return [f"{reason} (checker: {name})" if unknown and name else reason for reason, name in reasons]


class ShownAxis(NamedTuple):
    name: str
    word: str
    because: list[str]


def axes_of(verdict: Verdict) -> list[ShownAxis]:
    """Return all four axes for a page."""
    words = {axis: validity_name(finding.valid) for axis, finding in verdict.axes.items()}
    return [ShownAxis(axis, words.get(axis, "not judged"), reasons_of(verdict, axis)) for axis in Axis]


def anomaly_line(anomaly: Anomaly, sentence: str = "") -> str:
    """Return an anomaly's name, key and first reason, or `sentence`. The time of a violated invariant is added."""
    from capsize.diagnosis.root_cause.parts import short_key, with_short_keys

    key = "" if anomaly.key is None else f"  key {short_key(anomaly.key)}"
    first = with_short_keys(sentence or next(iter(anomaly.because), "(no reason given)"), [anomaly])
    at_s = JsonObject(anomaly.details).number("at_s")
    when = "" if at_s is None else f" at {at_s:.3f} s" if at_s >= 0 else f" {-at_s:.3f} s before the load"
    return f"{anomaly.name}{key}{'' if when in first else when}: {first}"


def untested_lines(verdict: Verdict) -> list[str]:
    """Return the note on what a valid run did not test, with the commands that test it."""
    untested = JsonObject.of(verdict.figures.get("untested"))
    if verdict.valid is not True:
        return []
    return note_lines(untested.text("summary"), [each.text("command") for each in untested.children("commands")])


def unchecked(verdict: Verdict) -> list[str]:
    """Return a note for each reason why checks did not run. Checkers have a figure "unchecked": check -> why."""
    checks: dict[str, list[str]] = {}
    for check, why in _unchecked(verdict):
        checks.setdefault(str(why), []).append(check)
    return [terminal_line(f"not checked: {joined(names)}, because {why}") for why, names in checks.items()]


def _unchecked(verdict: Verdict) -> list[tuple[str, Any]]:
    return [item for figures in verdict.figures.values() for item in JsonObject.of(figures).child("unchecked").items()]


def suspect_client(verdict: Verdict, run: Mapping[str, Any]) -> str:
    """Return a note if clients saw something wrong and the user's own program sent the operations, else ""."""
    client = JsonObject.of(run.get("client"))
    if verdict.valid is not False or not client or not any(anomaly.operations for anomaly in verdict.anomalies):
        return ""
    from capsize.diagnosis.root_cause.consequences import blames_servers

    if any(blames_servers(anomaly.name) for anomaly in verdict.anomalies):
        return ""
    who = f"your program `{client_program(run)}` sent the operations, so the bug may be in it"
    if not client.get("known"):
        return f"{who}, not in the servers"
    system = JsonObject.of(run.get("config")).text("system")
    return (
        f"{who}: remove `command` from {system} and repeat the faults a few times; if "
        f"capsize's own client for {client['known']} finds nothing, the servers are right"
    )


def client_program(run: Mapping[str, Any]) -> str:
    """Return the command of the user's client, without the words that capsize fills in.

    >>> client_program({"client": {"command": "'{python}' client.py '{reach.http}'"}})
    'client.py'
    """
    command = JsonObject.of(run.get("client")).text("command")
    with suppress(ValueError):
        command = shlex.join(word for word in shlex.split(command) if "{" not in word) or command
    return visible(command, 200)


def low_rate(verdict: Verdict, run: Mapping[str, Any]) -> str:
    """Return a note if clients sent far fewer operations than the user asked for, or hardly any, else ""."""
    health = HealthFigures.of(verdict.figures)
    wanted, asked, failures = health.wanted_rate, health.asked_rate, health.failures
    if wanted is None or asked is None or has_played(verdict):  # scenarios set their own pace
        return ""
    from capsize.checker.failure_reasons import NO_ANSWER
    from capsize.config import GIVEN, USUAL_RATE

    is_chosen = wanted != USUAL_RATE or "rate" in JsonObject.of(run.get("config")).get(GIVEN, ())
    if asked >= (LOW_RATE if is_chosen else HARDLY_ANY) * wanted:
        return ""
    waits = f" ({failures[NO_ANSWER]:,} operations got none in time)" if NO_ANSWER in failures else ""
    shorter = " and shorter timeouts in your client" if waits else ""
    return (
        f"clients sent {asked:,.0f} operations per second, not the {wanted:,.0f} of --rate, because each client waits "
        f"for its answer{waits}; use more clients (--concurrency){shorter}"
    )


def few_succeeded(verdict: Verdict, below: float = MANY_FAILED) -> str:
    """Return a note with the reasons if a run is valid but less than this share of operations succeeded, else ""."""
    health = HealthFigures.of(verdict.figures)
    ok, asked, failures = health.successes, sum(by.total() for by in health.outcomes.values()), health.failures
    if verdict.valid is not True or ok >= below * asked:
        return ""
    from capsize.checker.failure_reasons import NOT_LEADER

    if failures.get(NOT_LEADER, 0) > USUAL_REFUSALS * (asked - ok) and ok >= ENOUGH:
        return ""
    why = "; ".join(f"{reason} ({times:,})" for reason, times in failures.items())
    little = ", so this run proves little" if ok < FEW_SUCCEEDED * asked else ""
    return f"only {ok:,} of {asked:,} operations succeeded{little}{why and f': {why}'}"


def long_gap(verdict: Verdict, run: Mapping[str, Any]) -> str | None:
    """Return a note if nothing succeeded for long, and several kinds of faults may have overlapped."""
    health, config = HealthFigures.of(verdict.figures), JsonObject.of(run.get("config"))
    may_overlap = config.child("pattern").text("mix") == "overlap" and not config.get("schedule")
    if (health.longest_gap_s or 0) < LONG_GAP_S or len(health.faults) < 2 or not may_overlap:
        return None
    return f"no operation succeeded for {health.longest_gap_s:.0f} s; --mix turns injects one fault at a time"


def longest_stall(verdict: Verdict, least_s: float = 0.0) -> str | None:
    """Return a note on the longest stall that broke no promise, if it lasted `least_s`."""
    stalls = JsonObject.of(verdict.figures.get("progress")).children("stalls")
    return next((stall.text("note") for stall in stalls if (stall.number("seconds") or 0) >= least_s), None)


def skip_reasons(verdict: Verdict) -> list[str]:
    """Return why faults were skipped. The axes name a kind that never landed, unless the run could do without it."""
    notes: list[str] = []
    never_landed: dict[str, list[str]] = {}
    for kind, faults in HealthFigures.of(verdict.figures).faults.items():
        reasons = faults.skipped_because
        if faults.landed and reasons:
            more = f" (and {count(len(reasons) - 1, 'other reason')}, in the report)" if len(reasons) > 1 else ""
            notes.append(f"{kind}: {faults.skipped} skipped: {reasons[0]}{more}")
        elif reasons and verdict.valid is True:
            never_landed.setdefault(reasons[0], []).append(kind)
    left_out = [f"{', '.join(kinds)}: skipped: {reason}" for reason, kinds in never_landed.items()]
    return [*left_out, *notes][:REASONS_SHOWN]


def missed_faults(verdict: Verdict) -> list[str]:
    """Return which faults did not land, for kinds that mostly did."""
    notes: list[str] = []
    for kind, faults in HealthFigures.of(verdict.figures).faults.items():
        missed = len(faults.missed_because)
        if 0 < missed <= faults.landed:
            notes.append(f"{kind}: {missed} of {faults.landed + missed} did not land, {faults.missed_because[0]}")
    return notes[:REASONS_SHOWN]
