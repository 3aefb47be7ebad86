"""A hunt on a testbed without a cluster: what it finds, how small it makes it, and that nothing ends it for good."""

import json
import re
import signal
import tarfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from table import ASKED, Table, hunt, showing

from capsize.checker.liveness.progress import OPEN_STALL
from capsize.cli import invoke
from capsize.cli.commands.hunt import as_text, note_on_unknown_runs
from capsize.diagnosis.catalog import CATALOG
from capsize.errors import BackendError, StoreError, UsageError
from capsize.finding.sources import read_finding
from capsize.history import store
from capsize.history.suite_record import Result
from capsize.history.verdict import Anomaly, Axis, Facts, Finding, Verdict
from capsize.hunt.folder import FINDINGS, GENERATION, HUNT, HuntFolder, choose_folder, claim_folder
from capsize.hunt.session import Hunt
from capsize.hunt.state import HuntState
from capsize.hunt.supply import Limits, run_hunt
from capsize.report.issue import issue_text
from capsize.run.generator.tried import Tried
from capsize.run.testbeds.simulated import simulated_testbed
from capsize.run.trial import read_trial
from capsize.test.interrupts import EndedEarly, Interrupted, Interruption, interruptible


@pytest.fixture(autouse=True)
def pauses(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Skip the pauses after failed trials; return their lengths."""
    waited: list[float] = []

    def wait(_: Interruption, timeout_s: float) -> bool:
        waited.append(timeout_s)
        return False

    monkeypatch.setattr(Interruption, "wait", wait)
    return waited


def run_until_first_finding(made: Hunt) -> str:
    for runs in range(1, 70):
        ended = run_hunt(made, Limits(3600, runs=runs))
        if made.findings:
            return ended
    raise AssertionError("no finding")


@pytest.mark.slow
def test_one_bug_with_two_effects_is_one_finding_of_as_few_faults_as_it_needs(tmp_path: Path) -> None:
    made = hunt(tmp_path / "hunt", Table())
    assert run_hunt(made, Limits(3600, runs=70)) == "all tests done"
    (finding,) = made.findings
    assert finding.name == "lost-write"
    assert {step.kind for step in finding.finding.reproducer.schedule.steps} == {"kill", "halves"}
    assert not finding.open
    assert finding.other_anomalies["stale-read"] > 0
    assert made.exit_code == 1
    assert made.runs == 70
    text = (finding.folder / "issue.md").read_text()
    assert "also showed: stale-read" in text


@pytest.mark.slow
def test_the_crash_of_a_real_server_does_not_hide_behind_another_finding(tmp_path: Path) -> None:
    class Crashing(Table):
        def execute(self, trial):
            result = super().execute(trial)
            crashes = result.alarms and any(step.kind == "snapshot" for step in trial.schedule.steps)
            return replace(result, alarms=(*result.alarms, "crashed-no-member")) if crashes else result

    made = hunt(tmp_path, Crashing())
    run_hunt(made, Limits(3600, runs=70))
    lost, crash = made.findings
    assert (lost.name, crash.name) == ("lost-write", "crashed-no-member")
    assert 0 < crash.runs < lost.runs
    assert {step.kind for step in crash.finding.reproducer.schedule.steps} == {"kill", "halves", "snapshot"}
    assert all(finding.run(result).is_dir() for finding in made.findings for result in (finding.first, finding.best))


def test_a_hunt_whose_limit_is_reached_says_what_it_still_finishes(tmp_path: Path) -> None:
    class Broken(Table):
        def execute(self, trial):
            return showing(super().execute(trial), "lost-write")

    lines: list[str] = []
    run_hunt(hunt(tmp_path / "hunt", Broken(), log=lines.append), Limits(3600, runs=1))
    ending = [line for line in lines if line.startswith("ending")]
    assert len(ending) == 1
    assert re.search(r"all tests\b.*\bone repetition\b.*\b1 new finding$", ending[0])


def test_a_hunt_says_when_its_time_will_end_during_a_run(tmp_path: Path) -> None:
    lines: list[str] = []
    made = hunt(tmp_path / "hunt", Table(), log=lines.append)
    run_hunt(made, Limits(3600, runs=1))
    made.state.seconds = 50.0
    run_hunt(made, Limits(60, runs=2))
    assert any(line.startswith("ending") and "time limit" in line and "50 s" in line for line in lines)


@pytest.mark.slow
def test_a_finding_names_the_settings_that_it_needs_and_no_other(tmp_path: Path) -> None:
    class Laid(Table):
        def test(self, *place):
            test = super().test(*place)
            return replace(test, config=replace(test.config, options={"snapshot_every": "10", "append_max": "2"}))

        def execute(self, trial):
            result = super().execute(trial)
            return result if "append_max" in trial.config.options else showing(result)

    made = hunt(tmp_path / "hunt", Laid())
    run_hunt(made, Limits(3600, runs=70))
    (finding,) = made.findings
    assert read_finding(finding.folder).reproducer.settings == {"append_max": "2"}


def test_runs_that_proved_nothing_are_counted_with_what_the_last_one_lacked(tmp_path: Path) -> None:
    missing = "none of 9 incr operations succeeded: there is no incr"

    class Mute(Table):
        def execute(self, trial):
            return replace(showing(super().execute(trial)), result=Result.UNKNOWN, reason=missing)

    made = hunt(tmp_path / "mute", Mute())
    run_hunt(made, Limits(600, runs=3))
    note = note_on_unknown_runs(made)
    assert re.match(r"3 of 3 tests\b.*\bnothing\b.*\blast\b", note)
    assert note.endswith(missing)
    made = hunt(tmp_path / "table", Table())
    run_hunt(made, Limits(600, runs=3))
    assert note_on_unknown_runs(made) is None


class Rule(Table):
    """Breaks a rule of Raft, which its trials call by its number."""

    def execute(self, trial):
        result = super().execute(trial)
        return replace(result, alarms=("I16", *result.alarms)) if result.alarms else result


@pytest.mark.slow
def test_a_finding_has_the_name_of_the_broken_rule_and_not_its_number(tmp_path: Path) -> None:
    lines: list[str] = []
    made = hunt(tmp_path / "hunt", Rule(), log=lines.append)
    run_hunt(made, Limits(3600, runs=40))
    (finding,) = made.findings
    assert (finding.name, finding.folder.name) == ("committed-without-a-majority", "committed-without-a-majority")
    assert any(line.startswith("found     committed-without-a-majority, in test") for line in lines)
    assert not finding.open, "its smallest schedule was found"
    assert "I16" not in (finding.folder / "issue.md").read_text().split("```")[0]


@pytest.mark.slow
def test_a_rule_that_traces_and_polled_states_show_broken_is_one_finding(tmp_path: Path) -> None:
    class Polled(Rule):
        def execute(self, trial):
            result = super().execute(trial)
            name = "I1" if trial.config.seed % 2 else "two-leaders-in-a-term"
            return showing(result, name) if result.alarms else result

    made = hunt(tmp_path, Polled())
    run_hunt(made, Limits(3600, runs=64))
    (finding,) = made.findings
    assert finding.runs > 1
    assert not finding.other_anomalies


@pytest.mark.slow
def test_the_last_screen_says_what_is_wrong_how_often_how_small_and_how_to_repeat_it(tmp_path: Path) -> None:
    made = hunt(tmp_path, Rule())
    text = as_text(made, run_hunt(made, Limits(3600, runs=40)), 9.0, "capsize hunt")
    _, found, means, issue, repeat, again = text.splitlines()
    assert found.startswith("  committed-without-a-majority  reproduced in 10 of 10 tests · seen in ")
    assert found.endswith("2 faults")
    assert means.strip() == CATALOG["committed-without-a-majority"].meaning
    folder = tmp_path / FINDINGS / "committed-without-a-majority"
    assert issue == f"      issue   {folder / store.ISSUE}"
    assert repeat == f"      repeat  {made.triage.command(made.findings[0])}"
    assert f" --schedule {folder / store.SCHEDULE} " in repeat
    assert again == "  continue  capsize hunt"


@pytest.mark.slow
def test_a_finding_says_which_nodes_did_what_in_its_smallest_run(tmp_path: Path) -> None:
    class Refusing(Table):
        def execute(self, trial):
            result = super().execute(trial)
            if not result.alarms:
                return result
            anomalies = tuple(
                Anomaly(
                    "refused-request-appended", (f"{node} refused 7",),
                    details={"invariant": "I26", "node": node, "event": 5},
                    facts=Facts(kind="refused-request-appended", nodes=(node,)),
                )
                for node in ("n1", "n2")
            )  # fmt: skip
            verdict = Verdict("run", {Axis.SAFETY: Finding(False)}, anomalies)
            store.write_json(result.finished.folder / store.VERDICT, verdict.to_json())
            return replace(result, alarms=("I26",))

    testbed = Refusing()
    made = hunt(tmp_path, testbed)
    run_hunt(made, Limits(3600, runs=40))
    (finding,) = made.findings
    assert finding.sentence == "n1 and n2 appended requests that had already been refused."
    assert hunt(tmp_path, testbed).findings[0].sentence == finding.sentence


@pytest.mark.slow
def test_the_issue_of_a_finding_has_the_proof_of_its_run(tmp_path: Path) -> None:
    trial = read_trial(Path(__file__).parents[1] / "golden" / "trials" / "vote.no_fsync.json")
    testbed = simulated_testbed("raft")
    made = Hunt(tmp_path, testbed, seed=7, asked={})
    made.triage.add(testbed.execute(trial), number=1)
    (finding,) = made.findings
    issue = (finding.folder / store.ISSUE).read_text()
    assert issue.partition("## How often")[0] == issue_text(finding.run(finding.best)).partition("## To repeat")[0]
    assert read_finding(finding.folder).reproducer.trial == trial


def test_a_hunt_that_ended_early_says_that_fewer_faults_may_be_enough(tmp_path: Path) -> None:
    testbed = Table()
    made = hunt(tmp_path, testbed)
    ended = run_until_first_finding(made)
    assert as_text(made, ended, 9.0, "capsize hunt").splitlines()[1].endswith(" · not fully minimized")


@pytest.mark.slow
@pytest.mark.parametrize("word", ["I16", "committed-without-a-majority"])
def test_a_broken_rule_is_ignored_by_name_and_by_number(tmp_path: Path, word: str) -> None:
    made = hunt(tmp_path / "hunt", Rule(), ignore=[word])
    run_hunt(made, Limits(3600, runs=40))
    assert made.findings == []
    assert made.state.ignored[word]


def test_an_ignored_finding_hides_no_other(tmp_path: Path) -> None:
    made = hunt(tmp_path / "hunt", Table(), ignore=["lost-write"])
    run_hunt(made, Limits(3600, runs=64))
    assert made.findings == []
    assert made.exit_code == 0


@pytest.mark.slow
def test_the_terminal_the_issue_and_the_file_give_the_same_rate(tmp_path: Path) -> None:
    testbed = Table(flaky=True)
    made = hunt(tmp_path, testbed)
    run_until_first_finding(made)
    (finding,) = made.findings
    for text in (finding.status, (finding.folder / "issue.md").read_text()):
        assert "not measured yet" in text
        assert str(finding.confirmed) in text
    run_hunt(made, Limits(3600, runs=70))
    rate = read_finding(finding.folder).tally
    assert 0 < rate.came_back < rate.tries
    for text in (finding.status, (finding.folder / "issue.md").read_text(), hunt(tmp_path, testbed).findings[0].status):
        assert f"in {rate} " in text


@pytest.mark.slow
def test_a_finding_of_a_hunt_is_one_that_replay_takes(tmp_path: Path) -> None:
    testbed = Table()
    run_hunt(hunt(tmp_path, testbed), Limits(3600, runs=70))
    folder = tmp_path / FINDINGS / "lost-write"
    finding = read_finding(folder)
    assert str(finding.tally) == "10 of 10"
    assert sorted(step.kind for step in finding.reproducer.schedule.steps) == ["halves", "kill"]
    assert re.search(r'(?s)10 of 10.*needs: kill.*"kind": "halves".*capsize replay', (folder / store.ISSUE).read_text())


def test_a_finding_counts_each_repetition_as_soon_as_it_ended(tmp_path: Path) -> None:
    testbed = Table(flaky=True, stop_after=1 << 30)
    made = hunt(tmp_path / "hunt", testbed)
    run_until_first_finding(made)
    (finding,) = made.findings
    repeated = sum(testbed.executed.values()) - made.runs
    assert finding.confirmed.tries == repeated == 1, "a hunt that ends repeats a new finding once"
    assert f"of {repeated} try" in finding.status
    assert "It has not been repeated yet" not in (finding.folder / "issue.md").read_text()


@pytest.mark.parametrize(("figures", "first_word"), [({}, "NOTHING"), ({"progress": {OPEN_STALL: True}}, "UNKNOWN")])
def test_a_hunt_with_an_unproved_stall_is_unknown(tmp_path: Path, figures, first_word) -> None:
    table = Table()
    made, test = hunt(tmp_path / "hunt", table), table.test(1, 1)
    for position in range(2):
        made.record_test(position, test, result := showing(table.execute(test)))
    finished = replace(result.finished, verdict=Verdict("run", {}, figures=figures))
    made.note_failure(unknown := replace(result, result=Result.UNKNOWN, finished=finished))
    made.record_test(2, test, unknown)
    made.state = HuntState.from_json(made.state.to_json())
    text = as_text(made, "its time is over", 1, "again")
    assert text.startswith(first_word)
    assert ("unconfirmed" in text) is (first_word == "UNKNOWN")


def test_a_hunt_ends_at_once_when_its_system_cannot_be_asked(tmp_path: Path) -> None:
    class Mistaken(Table):
        tried = 0

        def execute(self, trial):
            self.tried += 1
            raise UsageError("--workload: n0 does not speak lin-kv")

    testbed = Mistaken()
    with pytest.raises(UsageError, match="does not speak"):
        run_hunt(hunt(tmp_path / "hunt", testbed), Limits(60))
    assert testbed.tried == 1


@pytest.mark.slow
@pytest.mark.parametrize("ended_after", [5, 50])
def test_a_hunt_that_was_killed_goes_on_as_if_nothing_had_happened(tmp_path: Path, ended_after: int) -> None:
    table = Table()
    whole = hunt(tmp_path / "whole", table)
    run_hunt(whole, Limits(3600, runs=70))
    first = Table(stop_after=ended_after)
    with pytest.raises(KeyboardInterrupt):
        run_hunt(hunt(tmp_path / "killed", first), Limits(3600, runs=70))
    second = Table()
    again = hunt(tmp_path / "killed", second)
    assert again.resumed
    run_hunt(again, Limits(3600, runs=70))
    assert first.executed + second.executed == table.executed
    assert again.runs == whole.runs == 70
    assert list(again.search.lines()) == list(whole.search.lines())
    assert [each.finding.reproducer.schedule for each in again.findings] == [
        each.finding.reproducer.schedule for each in whole.findings
    ]


def test_a_hunt_continues_after_a_line_that_a_full_disk_has_cut(tmp_path: Path) -> None:
    run_hunt(hunt(tmp_path, Table()), Limits(3600, runs=3))
    with (tmp_path / GENERATION).open("a") as file:
        file.write('{"position": 3, "poi')
    assert hunt(tmp_path, Table()).runs == 3


@pytest.mark.slow
def test_old_runs_that_found_nothing_go_first_and_evidence_never(tmp_path: Path) -> None:
    testbed = Table()
    made = hunt(tmp_path, testbed)
    run_hunt(made, Limits(3600, runs=70, disk_bytes=10_000))
    kept = {path.parent.name for path in tmp_path.glob(f"*/{store.RUN}")}
    assert 3 <= len(kept) <= 11
    assert max(path.name for path in tmp_path.glob("2*")) in kept, "`latest` leads to it"
    assert {made.findings[0].first.evidence, made.findings[0].best.evidence} <= kept


@pytest.mark.slow
def test_the_first_run_with_a_further_anomaly_is_kept(tmp_path):
    later = []

    class Further(Table):
        def execute(self, trial):
            result = super().execute(trial)
            if result.alarms and made.findings and trial.config.seed != made.findings[0].finding.reproducer.seed:
                later.append(result.finished.folder.name)
                return replace(result, alarms=(*result.alarms, "dirty-read"))
            return result

    testbed = Further()
    made = hunt(tmp_path, testbed)
    run_hunt(made, Limits(3600, runs=40, disk_bytes=1))
    run_hunt(hunt(tmp_path, testbed), Limits(3600, runs=45, disk_bytes=1))
    kept = made.findings[0].other_evidence["dirty-read"]
    assert kept in later[:-1]
    assert (tmp_path / kept).exists()
    assert kept in (made.findings[0].folder / "issue.md").read_text()


def test_a_full_disk_keeps_the_latest_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("capsize.hunt.folder.FREE_BYTES", 1 << 60)
    testbed = Table()
    run_hunt(hunt(tmp_path, testbed, ignore=["lost-write"]), Limits(3600, runs=9))
    assert len([*tmp_path.glob(f"*/{store.RUN}")]) == 1


def test_trials_that_cannot_be_carried_out_end_the_hunt_only_in_a_row(tmp_path: Path) -> None:
    class Broken(Table):
        def execute(self, trial):
            if trial.config.seed % 3 == 0:
                raise BackendError("the engine is gone")
            return super().execute(trial)

    class Gone(Table):
        def execute(self, trial):
            raise BackendError("the engine is gone")

    made = hunt(tmp_path / "broken", Broken())
    with pytest.raises(BackendError, match="in a row"):
        run_hunt(hunt(tmp_path / "gone", Gone()), Limits(3600, runs=30))
    run_hunt(made, Limits(3600, runs=5))
    assert made.runs == 5


def test_a_hunt_outlasts_an_engine_that_is_away_for_minutes(tmp_path: Path, pauses: list[float]) -> None:
    class Restarting(Table):
        away = 0

        def execute(self, trial):
            if self.executed.total() == 2 and self.away < 4:
                self.away += 1
                raise BackendError("the engine is gone")
            return super().execute(trial)

    made = hunt(tmp_path, Restarting())
    assert run_hunt(made, Limits(900, runs=4)) == "all tests done"
    assert made.runs == 4
    assert pauses == sorted(pauses)
    assert sum(pauses) > 400


def test_a_hunt_that_never_ran_a_trial_does_not_wait(tmp_path: Path, pauses: list[float]) -> None:
    class Gone(Table):
        def execute(self, trial):
            raise BackendError("the engine is gone")

    with pytest.raises(BackendError, match="in a row"):
        run_hunt(hunt(tmp_path, Gone()), Limits(900, runs=4))
    assert pauses == []


def test_a_hunt_outlasts_a_disk_that_is_full_for_a_while(
    tmp_path: Path, pauses: list[float], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.hunt.supply.SAVE_EVERY_S", -1.0)
    write = store.write_json

    def full(path: Path, data: dict[str, Any]) -> None:
        if path.name == HUNT and data["runs"] == 2 and not pauses:
            raise StoreError("the disk is full")
        write(path, data)

    monkeypatch.setattr(store, "write_json", full)
    made = hunt(tmp_path, Table())
    assert run_hunt(made, Limits(900, runs=4)) == "all tests done"
    assert len(pauses) == 1


def test_a_hunt_that_cannot_go_on_still_prints_what_it_found(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    class Dying(Table):
        found = False

        def execute(self, trial):
            if self.found:
                raise BackendError("the engine is gone")
            result = super().execute(trial)
            self.found = bool(result.alarms)
            return result

    table = Dying()
    table.root = tmp_path / "hunt-raft"
    monkeypatch.setattr("capsize.cli.commands.hunt._generator", lambda *_: table)
    monkeypatch.setattr("capsize.cli.commands.hunt._remaining_tests", lambda generator, seed: [])
    monkeypatch.setattr("capsize.cli.commands.hunt.PlayTest", lambda *_, **__: table)
    assert invoke(["hunt", "--store", str(tmp_path), "--seed", "7"]) == 1
    first, found, *_ = capsys.readouterr().out.splitlines()
    assert first.startswith("FOUND ")
    assert "5 tests in a row" in first
    assert first.endswith("the engine is gone")
    assert found.startswith("  lost-write  ")


def test_a_signal_ends_it_and_the_trial_is_done_again(tmp_path: Path) -> None:
    class Ended(Table):
        def execute(self, trial):
            if len(self.executed) == 3:
                signal.raise_signal(signal.SIGINT)
                raise EndedEarly("interrupted")
            return super().execute(trial)

    made = hunt(tmp_path, Ended())
    assert run_hunt(made, Limits(3600, runs=9)) == "SIGINT"
    assert made.runs == 3
    again = hunt(tmp_path, Table())
    run_hunt(again, Limits(3600, runs=9))
    assert again.runs == 9


def test_a_signal_that_a_run_takes_before_its_load_begins_ends_the_hunt_too(tmp_path: Path) -> None:
    class Signalled(Table):
        def execute(self, trial):
            with interruptible() as interruption:
                if self.executed.total() == 3:
                    try:
                        signal.raise_signal(signal.SIGTERM)
                    except Interrupted:
                        raise EndedEarly(f"interrupted by {interruption.by}") from None
                return super().execute(trial)

    testbed = Signalled()
    assert run_hunt(hunt(tmp_path / "hunt", testbed), Limits(3600, runs=9)) == "SIGTERM"
    assert testbed.executed.total() == 3


def test_the_same_question_goes_on_and_another_one_begins_anew(tmp_path: Path) -> None:
    def folder(asked: dict[str, str], runs: int) -> str:
        return choose_folder(tmp_path, "hunt-table", asked, 60, runs).name

    assert folder(ASKED, 9) == "hunt-table"
    run_hunt(hunt(tmp_path / "hunt-table", Table()), Limits(3600, runs=9))
    data = json.loads((tmp_path / "hunt-table" / "hunt.json").read_text())
    assert folder(ASKED, 20) == "hunt-table-2"  # this process owns it, and lives
    store.write_json(tmp_path / "hunt-table" / "hunt.json", data | {"owner": ""})
    assert folder(ASKED, 20) == "hunt-table"
    assert folder(ASKED, 9) == "hunt-table-2"
    assert folder({"system": "chair"}, 20) == "hunt-table-2"
    store.write_json(tmp_path / "hunt-table" / "hunt.json", data | {"owner": "", "version": 1})
    assert folder(ASKED, 20) == "hunt-table-2"


def test_hunts_that_start_at_the_same_moment_get_different_folders(tmp_path: Path) -> None:
    root = tmp_path / "store"
    with ThreadPoolExecutor(4) as pool:
        claims = [pool.submit(claim_folder, root, "hunt-table", ASKED, 60, 9) for _ in range(4)]
        assert len({claim.result() for claim in claims}) == 4
    assert (root / ".gitignore").read_text() == "*\n"


def test_a_hunt_that_was_killed_during_its_first_run_is_continued(tmp_path: Path) -> None:
    folder = claim_folder(tmp_path, "hunt-table", ASKED, 60, 9)
    during_the_run: dict[str, Any] = {}

    class Killed(Table):
        def execute(self, trial):
            during_the_run.update(store.read_json(folder / HUNT))
            raise KeyboardInterrupt

    first = hunt(folder, Killed())
    assert not first.resumed
    with pytest.raises(KeyboardInterrupt):
        run_hunt(first, Limits(3600, runs=9))
    store.write_json(folder / HUNT, during_the_run | {"owner": ""})  # the process is dead
    assert claim_folder(tmp_path, "hunt-table", ASKED, 60, 9) == folder
    assert hunt(folder, Table()).resumed


def test_the_runs_of_findings_lose_their_data_when_space_runs_out(tmp_path: Path) -> None:
    for name in "abc":
        (tmp_path / name / store.DATA).mkdir(parents=True)
        (tmp_path / name / store.RUN).touch()
        (tmp_path / name / store.DATA / "n1.tar.gz").write_bytes(bytes(1000))
    HuntFolder(tmp_path).remove_old_runs(1500, keep={"a", "c"})
    assert {str(path.relative_to(tmp_path)) for path in tmp_path.glob("*/*")} == {"a/run.json", "c/run.json", "c/data"}


def test_a_fault_whose_heal_always_fails_is_left_out_until_it_heals(tmp_path: Path) -> None:
    def add(tried: Tried, *, heals: bool) -> list[str]:
        phases = {"intend": None, "probe": True, "heal-probe": heals}
        values = ({"id": 1, "phase": phase, "landed": landed} for phase, landed in phases.items())
        lines = (json.dumps({"process": "nemesis", "f": "wipe-rejoin", "value": value}) + "\n" for value in values)
        (tmp_path / store.HISTORY).write_text("".join(lines))
        return tried.add_faults(tmp_path)

    tried = Tried()
    assert [len(add(tried, heals=False)) for _ in range(3)] == [0, 1, 0]
    assert "heal" in tried.left_out_faults["wipe-rejoin"]
    assert Tried.from_json(tried.to_json()) == tried
    add(tried, heals=True)
    add(tried, heals=False)
    assert not tried.left_out_faults


def test_a_run_that_outlasts_the_time_limit_is_cut_short(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    class Stalled(Table):
        def execute(self, trial):
            with interruptible() as interruption:
                if not interruption.waiter.sleep(120, "a node that never answers"):
                    raise EndedEarly(f"interrupted by {interruption.by}")
            return super().execute(trial)

    monkeypatch.setattr("capsize.hunt.supply.OVERTIME_S", 0.1)
    made = hunt(tmp_path, Stalled())
    assert run_hunt(made, Limits(0.2)) == "time limit reached"
    assert (made.runs, made.state.failed) == (0, 0)


@pytest.mark.slow
def test_a_hunt_of_an_earlier_release_continues_with_its_findings(tmp_path: Path, monkeypatch) -> None:
    with tarfile.open(Path(__file__).parents[1] / "stored" / "0.11.tar.xz") as archive:
        archive.extractall(tmp_path, filter="tar")
    (folder,) = (path.parent for path in tmp_path.rglob(f"hunt/{HUNT}"))
    monkeypatch.chdir(Path(__file__).parents[2] / "examples" / "pebble")
    made = hunt(folder, Table())
    assert (made.resumed, made.exit_code) == (True, 1)
    (finding,) = made.findings
    assert (finding.name, finding.run(finding.best).is_dir()) == ("stale-read", True)
    assert f"--schedule {finding.folder / store.SCHEDULE}" in as_text(made, "", 1.0, "")
