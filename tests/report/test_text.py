"""The text on stdout: verdict first, the command that repeats the run last."""

import re
from dataclasses import replace
from pathlib import Path
from typing import Any

from capsize.config import USUAL_RATE
from capsize.history.verdict import Anomaly, Axis, Finding, Validity, Verdict, merge
from capsize.report.text import anomaly_line, render
from capsize.text.wrapping import WIDTH

REPORT = Path("store/register/x/report.html")
REPEAT = "capsize run --system raft --workload register --seed 7"
HEALTH: dict[str, Any] = {
    "operations": 4812,
    "faults": {"kill-leader": {"intended": 5, "landed": 5, "skipped": 0, "failed": 0},
               "partition": {"intended": 4, "landed": 4, "skipped": 0, "failed": 0}},
}  # fmt: skip


def verdict(safety: Validity, *anomalies: Anomaly, **health: Any) -> Verdict:
    reasons = tuple(reason for anomaly in anomalies for reason in anomaly.because)
    axes = {Axis.SAFETY: Finding(safety, reasons), Axis.COVERAGE: Finding(True)}
    return Verdict("run", axes, anomalies, {"health": HEALTH | health})


def text(of: Verdict, report: Path | None = None) -> str:
    """Return the text with each note in one line."""
    wrapped = render(of, workload="register", seed=7, report=report, repeat=REPEAT)
    return re.sub(r"\n {10}(?! )", " ", wrapped)


def test_a_valid_run_is_four_lines() -> None:
    assert text(verdict(True), REPORT).splitlines() == [
        "VALID    register · seed 7 · 4,812 operations · faults landed 9/9",
        "  checked the workload's rules",
        "  report  store/register/x/report.html",
        f"  repeat  {REPEAT}",
    ]


def test_a_valid_run_names_only_the_checks_that_had_evidence() -> None:
    figures = {
        "linearizability": {"operations": 9},
        "crashes": {"ended": []},
        "progress": {},
        "polled-state": {"polls": 7, "terms_led": 2},
        "replicas": {"compared": 0},
        "raft-invariants": {"unchecked": {"Raft's invariants": "a restore"}},
    }
    assert "  checked linearizability, no crashes, one leader per term\n" in text(
        replace(verdict(True), figures=figures)
    )
    assert "  checked" not in text(replace(verdict("unknown"), figures=figures))


def test_the_report_is_shown_relative_to_the_working_directory() -> None:
    assert f"  report  {REPORT}\n" in text(verdict(True), Path.cwd() / REPORT)


def test_a_rate_that_was_not_reached_is_a_note_and_no_reason() -> None:
    output = text(verdict(True, rate={"wanted": 100_000.0, "asked": 1044.5})).splitlines()
    assert output[0].startswith("VALID")
    assert re.match(r"  note \D*1,044 \D*per second\D*100,000\D*--rate", output[2])
    waits = text(verdict(True, rate={"wanted": 200.0, "asked": 6.0}, failures={"no answer came in time": 33}))
    assert re.search(r"\b33 operations.*in time.*--concurrency.*shorter timeouts", waits)
    for enough in ({"wanted": 90.0, "asked": 46.0}, {"wanted": None, "asked": 5.0}, {"wanted": 9.0, "asked": None}):
        assert "note" not in text(verdict(True, rate=enough))


def test_the_usual_rate_which_the_user_did_not_choose_is_a_note_only_if_hardly_anything_was_sent() -> None:
    assert "note" not in text(verdict(True, rate={"wanted": USUAL_RATE, "asked": 0.08 * USUAL_RATE}))
    assert "note    clients sent 2 operations" in text(verdict(True, rate={"wanted": USUAL_RATE, "asked": 2.0}))


def test_the_time_of_a_crash_stands_once_in_its_line() -> None:
    because = "the process of n3 at 11.162 s ended by itself (code 2)."
    crash = Anomaly("crashed", (because,), details={"at_s": 11.162})
    assert anomaly_line(crash) == f"crashed: {because}"


def test_a_valid_run_of_which_most_operations_failed_says_so_and_why() -> None:
    few, some, enough = ({"read": {"ok": ok, "fail": 100 - ok}} for ok in (10, 20, 60))
    why = {"the node was not the leader": 70, "no answer came in time": 10}
    assert re.search(r"note +only 10 of 100\D*succeeded.*proves little\n", text(verdict(True, outcomes=few)))
    reasons = "; ".join(f"{reason} ({count})" for reason, count in why.items())
    explained = text(verdict(True, outcomes=some, failures=why))
    assert re.search(rf"note +only 20 of 100\D*succeeded\W*{re.escape(reasons)}\n", explained)
    assert "succeeded" not in text(verdict(True, outcomes=enough)) + text(verdict("unknown", outcomes=few))


def test_refusals_by_other_nodes_than_the_leader_are_no_reason_for_doubt() -> None:
    outcomes = {"read": {"ok": 851, "fail": 4_913}}
    of = verdict(True, outcomes=outcomes, failures={"the node was not the leader": 4_903})
    assert "note" not in text(of)


def test_why_faults_were_skipped_is_a_note_unless_the_verdict_gives_it_as_a_reason() -> None:
    faults = {
        "kill-leader": {"intended": 4, "landed": 4, "skipped": 2, "failed": 0},
        "partition": {"intended": 0, "landed": 0, "skipped": 1, "failed": 0},
    }
    why = {"kill-leader": ["no node is 'leader' now", "no quorum to spare"], "partition": ["no node is 'leader' now"]}
    output = text(verdict(True, faults=faults, skipped_because=why)).splitlines()
    assert re.match(rf"  note +kill-leader: 2 skipped: {why['kill-leader'][0]}\D*1 other reason.*report", output[3])
    assert re.match(rf"  note +partition: skipped: {why['partition'][0]}", output[2])
    unknown = text(verdict("unknown", faults=faults, skipped_because=why))
    assert "partition" not in unknown, "that it never landed is a reason of its own"


def test_what_the_nodes_events_show_is_told_with_its_second() -> None:
    late = Anomaly("unsafe-read", ("n3 let it be served",), details={"at_s": 1.25})
    early = Anomaly("two-leaders", ("n1 and n2 led",), details={"at_s": -0.024})
    assert anomaly_line(early) == "two-leaders 0.024 s before the load: n1 and n2 led"
    assert anomaly_line(late) == "unsafe-read at 1.250 s: n3 let it be served"


def test_an_unknown_verdict_names_the_checker_of_each_reason() -> None:
    missing = Finding("unknown", ("partition never landed: no node is 'leader' now",))
    health = Verdict("health", {Axis.COVERAGE: missing})
    stored = merge("run", [verdict(True), merge("inner", [health])]).to_json()
    assert stored["axes"]["coverage"]["checkers"] == ["health"]
    output = text(Verdict.from_json(stored), report=None).splitlines()
    assert output[0].startswith("UNKNOWN  register")
    assert output[1] == "  coverage unknown: partition never landed: no node is 'leader' now (checker: health)"
    assert output[-1] == f"  repeat  {REPEAT}"


def test_a_valid_run_with_a_report_has_one_whole_note_on_what_it_left_out() -> None:
    valid = verdict(True, longest_gap_s=42.0)
    gaps = {
        "replicas": {"unchecked": {"digests": "no hook"}},
        "untested": {"summary": "not tested: " + "clocks, " * 150 + "disks"},
    }
    of = replace(valid, figures={**valid.figures, **gaps})
    _, _, *note, _, _ = render(of, workload="kv", seed=7, report=REPORT, repeat=REPEAT).splitlines()
    assert "digests" in note[0]
    assert " ".join(map(str.strip, note)).endswith(gaps["untested"]["summary"])
    assert max(map(len, note)) <= WIDTH


def test_warnings_stay_in_the_terminal_although_there_is_a_report() -> None:
    assert "proves little" in text(verdict(True, outcomes={"read": {"ok": 1, "fail": 99}}), REPORT)
    assert "--timeout" in text(replace(verdict(True), figures={"progress": {"slowest_probe_s": 4.5}}), REPORT)


def test_skipped_faults_are_not_counted_as_intended() -> None:
    faults = {"kill-leader": {"intended": 2, "landed": 1, "skipped": 1, "failed": 0}}
    assert "faults landed 1/3 (1 skipped, 1 missed)" in text(verdict(True, faults=faults))
    assert "no faults" in text(verdict(True, faults={}))


def test_a_scenario_is_not_counted_among_its_faults() -> None:
    faults = HEALTH["faults"] | {"restart": {"intended": 1, "landed": 1}, "lost-tail": {"intended": 1, "skipped": 1}}
    scenarios = {"reached": ["restart"], "not_reached": {"lost-tail": "no tail was left"}}
    figures = {"health": HEALTH | {"faults": faults}, "scenarios": scenarios}
    assert text(replace(verdict(True), figures=figures)).splitlines()[0].endswith("faults landed 9/9")


def test_a_long_note_is_wrapped_and_its_command_stands_alone() -> None:
    summary, command = "not tested: " + "clock jumps, " * 30, "capsize run " + "--opt a=b " * 20 + "--seed 1"
    figures = {"untested": {"summary": summary, "commands": [{"label": "", "command": command}]}}
    verdict = Verdict("run", {Axis.SAFETY: Finding(True)}, figures=figures)
    _, _, *note, alone, last = render(verdict, workload="kv", seed=1, report=None, repeat="again").splitlines()
    assert " ".join(note).split() == ["note", *summary.split()]
    assert max(map(len, note)) <= WIDTH
    assert (alone.strip(), last) == (command, "  repeat  again")


def test_checks_that_did_not_run_for_one_reason_share_a_note() -> None:
    figures = {"replicas": {"unchecked": {"n1": "it is down", "n2": "it lags", "n3": "it is down"}}}
    notes = [row for row in text(replace(verdict(True), figures=figures)).splitlines() if "not checked" in row]
    assert [re.findall(r"n\d", note) for note in notes] == [["n1", "n3"], ["n2"]]
