"""Whole runs and campaigns through the command line, with scripted tests in place of clusters."""

import itertools
import json
import shlex
import signal
import sys
from xml.etree import ElementTree

import pytest
from scripted_tests import ScriptedTests

from capsize.cli import invoke
from capsize.cluster.loading.find import load
from capsize.errors import NotReady, Refused, StoreError
from capsize.nemesis.condition_tests import DEFAULT_TESTS
from capsize.nemesis.scenario import SCENARIOS
from capsize.report.html.page import render
from capsize.test.interrupts import EndedEarly

THREE = "--faults restart,lost-tail,second-term"


@pytest.fixture
def capsize(tmp_path, monkeypatch, capfd):
    """Return a function that runs a command, and returns its exit code and the lines of its stdout."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("GITHUB_STEP_SUMMARY", raising=False)

    def call(words):
        argv = [*shlex.split(words), "--backend", "local", "--disk", "plain", "--workers", "1"]
        monkeypatch.setattr("sys.argv", ["capsize", *argv])
        code, (out, err) = invoke(argv), capfd.readouterr()
        assert "Traceback" not in err, err
        return code, out.splitlines()

    return call


def results(lines):
    return {test["name"]: test["result"] for test in json.loads(lines[0])["tests"]}


def junit(path="junit.xml"):
    kinds = ("failure", "error", "skipped")
    cases = list(ElementTree.parse(path).iter("testcase"))
    assert len({case.get("name") for case in cases}) == len(cases)
    return {case.get("name"): next((part.tag for part in case if part.tag in kinds), "passed") for case in cases}


def test_a_default_run_plays_every_test_that_applies_and_counts_them_in_its_first_line(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch, {"new-leader": ["missed"]})
    code, lines = capsize("run --seed 1")
    assert code == 0
    skipped = {name for name, kind in SCENARIOS.items() if kind.needs & {"disks", "power", "fuse"}}
    skipped |= {name for name in DEFAULT_TESTS if name not in tests.tries}
    assert all("unpowered" in name or "disk" in name or ":power" in name for name in skipped & {*DEFAULT_TESTS})
    assert {name.partition("#")[0] for name in tests.tries} == {*SCENARIOS, *DEFAULT_TESTS, "random", "aged"} - skipped
    assert lines[0].startswith("VALID ")
    assert f"{len(tests.tries) - 1} passed, 1 missed, {len(skipped)} skipped" in lines[0]
    assert lines[-1] == "  next    capsize run --for 10m --system raft --backend local --disk plain"


def test_a_failure_hides_no_other_and_equal_ones_share_a_screen(capsize, monkeypatch, tmp_path):
    ScriptedTests(monkeypatch, {"restart": ["lost-write"], "second-term": ["lost-write"]})
    code, lines = capsize(f"run {THREE} --junit junit.xml")
    assert code == 1
    assert [line.split()[1] for line in lines if line.startswith("INVALID")] == ["it", "3"]
    assert "  failure lost-write in restart, second-term" in lines
    assert any(line.startswith("  rule  ") for line in lines)
    assert junit() == {"run": "failure", "restart": "failure", "lost-tail": "passed", "second-term": "failure"}
    assert "repeat: capsize run " in (tmp_path / "junit.xml").read_text()
    assert (tmp_path / lines[-1].split()[-1]) == (tmp_path / "store/latest").resolve()
    assert lines[-1].endswith("-restart")


def test_a_run_of_selected_tests_counts_the_others_and_has_the_command_for_all(capsize, monkeypatch):
    ScriptedTests(monkeypatch)
    _, lines = capsize(f"run {THREE} -k restart -k lost-tail")
    assert "2 passed, 1 other not selected" in lines[0]
    (command,) = (after for line, after in itertools.pairwise(lines) if "plays all" in line)
    _, lines = capsize(command.strip().removeprefix("capsize "))
    assert "3 tests: 3 passed ·" in lines[0]


def test_a_passed_test_has_one_line_where_the_progress_and_the_verdict_meet(capsize, monkeypatch):
    ScriptedTests(monkeypatch)
    monkeypatch.setattr("sys.stderr", sys.stdout)
    for words in ("", "--quiet"):
        _, lines = capsize(f"run {THREE} {words}")
        assert sum(line.split()[:2] == ["passed", "lost-tail"] for line in lines) == 1


def test_the_report_of_a_missed_test_claims_neither_valid_nor_faults(capsize, monkeypatch, tmp_path):
    ScriptedTests(monkeypatch, {"restart": ["missed"]})
    capsize(f"run {THREE}")
    missed, passed = (render(next(tmp_path.glob(f"store/*/*-{name}"))) for name in ("restart", "lost-tail"))
    assert ("<h1>missed</h1>" in missed, "<h1>valid</h1>" in passed) == (True, True)
    assert "it was too quick" in missed
    assert "and faults landed" not in missed


def test_a_run_whose_tests_are_mostly_missed_is_unknown(capsize, monkeypatch):
    ScriptedTests(monkeypatch, {"restart": ["passed"]}, usual="missed")
    code, lines = capsize("run -k restart -k lost-tail -k second-term --json")
    answer = json.loads(lines[0])
    assert (code, answer["valid"]) == (2, "unknown")
    assert answer["axes"]["coverage"]["because"] == ["2 of the 3 tests that apply were missed"]


def test_a_workload_that_does_not_work_is_tried_only_once(capsize, monkeypatch):
    tests, tried = ScriptedTests(monkeypatch), []
    unusable = {"append": "no append succeeded", "large": "no write succeeded"}
    monkeypatch.setattr(
        "capsize.run.playing.find_unusable",
        lambda _, names, __: tried.extend(names) or {names[0]: unusable[names[0]]},
    )
    large = "follower/killed/commands/large/plain/leads"
    answer = results(capsize(f"run -k restart -k large-snapshot -k {large} --json")[1])
    assert (tried, len(tests.tries), list(answer.values()).count("skipped")) == (["large"], 2, 1)


@pytest.mark.parametrize(("words", "first"), [("", "no-fault"), ("--system etcd -w etcd-expiry", "restart")])
def test_the_shortest_test_goes_first(capsize, monkeypatch, words, first):
    tests = ScriptedTests(monkeypatch)
    monkeypatch.setattr("capsize.run.preparation.prepare_systems", lambda plan, backend: None)
    capsize(f"run -k no-fault -k restart -k aged {words}")
    assert next(iter(tests.tries)) == first


def test_a_hidden_state_is_tried_again_with_fewer_snapshots_and_another_seed(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch, {"new-leader": ["hidden", "passed"]})
    assert results(capsize("run -k new-leader --json")[1]) == {"new-leader": "passed"}
    first, second = (each["config"] for each in tests.tries["new-leader"])
    assert (first.options["snapshot_every"], second.options["snapshot_every"]) == ("20", "10000")
    assert first.seed != second.seed


@pytest.mark.parametrize(("ending", "played"), [("garbage-read", 3), ("lost-write", 6)])
def test_a_bug_that_fails_every_test_ends_the_run(capsize, monkeypatch, ending, played):
    tests = ScriptedTests(monkeypatch, usual=ending)
    code, lines = capsize("run --json")
    assert (code, len(tests.tries)) == (1, played)
    assert "left" in results(lines).values()


def test_the_users_limit_excuses_what_it_cuts_off_and_next_plays_the_rest(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch)
    monkeypatch.setattr("capsize.run.supply.Suite.seconds", property(lambda suite: 4.0 * len(tests.tries)))
    code, lines = capsize("run --time-limit 10 --seed 1")
    assert (code, list(tests.tries)) == (0, ["no-fault", "random", "restart"])
    assert " left" in lines[0]
    assert lines[0].split()[:4] == ["VALID", "only", "3", "of"]
    assert "--workload" not in lines[-1]
    assert "--time-limit" not in lines[-1]


def test_a_longer_run_goes_on_with_generated_tests_and_further_conditions(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch)
    monkeypatch.setattr("capsize.run.supply.Suite.seconds", property(lambda suite: float(len(tests.tries))))
    assert capsize("run -k restart --for 8s")[0] == 0
    names = [None if "+" in name else name for name in tests.tries]
    assert names == ["restart", "generated#2", None, None, "aged#2", None, None, "generated#3"]


def test_ctrl_c_keeps_the_finished_tests_and_is_not_valid(capsize, monkeypatch, tmp_path):
    tests = ScriptedTests(monkeypatch)
    tests.before = lambda name: name == "lost-tail" and signal.raise_signal(signal.SIGINT)
    code, _ = capsize(f"run {THREE} --junit junit.xml")
    assert (code, junit()["run"], junit()["restart"]) == (2, "error", "passed")
    (record,) = (tmp_path / "store/suites").glob("*.json")
    assert [test["result"] for test in json.loads(record.read_text())["tests"]] == ["passed", "passed", "left"]


@pytest.mark.parametrize("name", ["lost-tail", "second-term"])
def test_a_signal_that_ends_only_a_worker_or_the_last_test_leaves_no_valid_run(capsize, monkeypatch, name):
    ScriptedTests(monkeypatch, {name: [EndedEarly("interrupted by SIGTERM")]})
    code, lines = capsize(f"run {THREE} --junit junit.xml")
    assert (code, junit()["run"]) == (2, "error")
    assert "had no turn: interrupted by SIGTERM" in lines[1]


def test_a_missed_scenario_does_not_pass_because_its_history_is_valid(capsize, monkeypatch):
    ScriptedTests(monkeypatch, usual="missed")
    monkeypatch.setattr("capsize.run.playing._doubts_only_load", lambda verdict: False)
    code, lines = capsize("run -k restart --json")
    assert (code, results(lines)) == (2, {"restart": "missed"})


def test_an_aged_cluster_whose_scenario_the_running_servers_rule_out_is_skipped(capsize, monkeypatch):
    ScriptedTests(monkeypatch, {"aged": [Refused("needs status")]})
    code, lines = capsize("run -k restart -k age --json")
    assert (code, results(lines)) == (0, {"restart": "passed", "aged": "skipped"})


def test_the_junit_file_is_red_while_the_run_goes_on_and_if_it_cannot_start(capsize, monkeypatch):
    tests, seen = ScriptedTests(monkeypatch), []
    assert capsize("run --faults restart --junit junit.xml")[0] == 0
    tests.before, tests.usual = lambda name: seen.append(junit()), NotReady("n1 exited")
    assert capsize(f"run {THREE} --junit junit.xml")[0] == 255
    assert (seen, junit()) == ([{"finish": "error"}], {"run": "error"})


@pytest.mark.parametrize(("first", "code"), [("lost-write", 1), ("passed", 2)])
def test_a_later_test_that_cannot_run_loses_no_result(capsize, monkeypatch, first, code):
    ScriptedTests(monkeypatch, {"restart": [first], "lost-tail": [StoreError("the disk is full")]})
    assert capsize(f"run {THREE} --junit junit.xml")[0] == code
    assert (junit()["lost-tail"], junit()["second-term"]) == ("error", "passed")


def test_ignore_passes_a_known_bug_and_still_sees_a_new_one(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch, {"restart": ["stale-read"]})
    code, lines = capsize(f"run {THREE} --ignore old-reads --junit junit.xml --summary summary.md")
    assert (code, junit()["run"]) == (0, "skipped")
    assert any(line.startswith("IGNORED  3 tests") for line in lines)
    assert "it reads old values" in " ".join(lines)
    assert lines[-1].endswith("--ignore old-reads")
    assert all(each["config"].ignores_anomalies for tries in tests.tries.values() for each in tries)
    tests.script["lost-tail"] = ["stale-read lost-write"]
    code, lines = capsize(f"run {THREE} --ignore old-reads")
    assert (code, lines[-1].split()[-2:]) == (1, ["--anomaly", "lost-write"])


@pytest.mark.slow
def test_last_failed_plays_only_those_tests_with_their_seeds(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch, {"lost-tail": ["lost-write"], "new-leader": ["lost-write"]})
    capsize("run")
    assert results(capsize("run --last-failed --json")[1]) == {"new-leader": "failed", "lost-tail": "failed"}
    first, second = (each["config"] for each in tests.tries["lost-tail"])
    assert first.seed == second.seed


def test_a_failure_is_remembered_until_its_test_passes(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch, {"restart": ["lost-write"], "lost-tail": ["lost-write"]})
    capsize(f"run {THREE}")
    assert results(capsize("run --last-failed --stop-at-anomaly --json")[1]) == {
        "restart": "failed",
        "lost-tail": "left",
    }
    tests.script = {"lost-tail": ["missed"]}
    assert capsize("run --last-failed")[0] == 2
    tests.script = {}
    assert results(capsize("run --last-failed --json")[1]) == {"lost-tail": "passed"}
    assert len(results(capsize(f"run {THREE} --last-failed --json")[1])) == 3


def test_a_failure_is_played_again_with_its_settings_unless_the_user_gives_others(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch, {"restart": ["lost-write", "passed"]})
    capsize("run --faults restart --opt fsync=off --rate 123.4567")
    capsize("run --faults restart")
    assert capsize("run --last-failed --opt fsync=on")[0] == 0
    assert capsize("run --last-failed")[0] == 0
    played = [(each["config"].options.get("fsync"), each["config"].rate) for each in tests.tries["restart"]]
    assert played == [("off", 123.4567), (None, 300), ("on", 123.4567), ("off", 123.4567)]


@pytest.mark.usefixtures("forget_secrets")
def test_a_pass_with_a_masked_option_clears_a_failure_only_under_last_failed(capsize, monkeypatch):
    monkeypatch.setattr(load("raft"), "options", {**load("raft").options, "password": ""})
    ScriptedTests(monkeypatch, {"restart": ["lost-write", "passed"]})
    capsize(f"run {THREE} --opt password=hunter22")
    assert capsize(f"run {THREE} --opt password=another22")[0] == 0
    again = f"run {THREE} --last-failed --opt password=hunter22 --json"
    assert results(capsize(again)[1]) == {"restart": "passed"}
    assert len(results(capsize(again)[1])) == 3


def test_a_pass_with_another_seed_clears_no_failure_of_random_faults(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch, {"kill": ["lost-write", "lost-write", "passed"]})
    for seed in (1, 2, 3):
        capsize(f"run --faults kill --seed {seed}")
    assert (capsize("run --last-failed")[0], tests.tries["kill"][-1]["config"].seed) == (0, 2)


def test_an_ignored_bug_clears_no_failure(capsize, monkeypatch):
    ScriptedTests(monkeypatch, {"restart": ["stale-read"]})
    capsize(f"run {THREE}")
    capsize(f"run {THREE} --ignore stale-read")
    assert results(capsize("run --last-failed --json")[1]) == {"restart": "failed"}


def test_a_leak_of_cuts_is_known_to_later_tests_with_other_options(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch, {"no-fault": ["leaked"]})
    capsize("run -k no-fault -k lost-tail")
    (first,), (later,) = tests.tries.values()
    assert first["config"].options != later["config"].options
    assert (first["setup"].bypass, later["setup"].bypass) == (None, "n1 talks past the proxy")


@pytest.mark.slow
def test_a_test_of_a_longer_run_can_pass_by_itself(capsize, monkeypatch):
    ScriptedTests(monkeypatch)
    assert capsize("run -k random#2")[0] == 0


def test_last_failed_is_valid_only_when_no_failure_is_left(capsize, monkeypatch):
    ScriptedTests(monkeypatch, {"restart": ["lost-write", "lost-write", "passed"]})
    capsize("run --faults restart --opt fsync=off")
    capsize("run --faults restart")
    assert [capsize("run --last-failed")[0] for _ in range(2)] == [2, 0]


@pytest.mark.slow
@pytest.mark.parametrize("words", ["-k restart:alone", "--faults restart:alone", "-k restart --for 2s -r 123.4567"])
def test_the_repeat_command_plays_the_same_tests(capsize, monkeypatch, words):
    monkeypatch.setattr("capsize.run.supply.Suite.seconds", property(lambda suite: float(len(suite.order))))
    played = []
    for _ in range(2):
        tests = ScriptedTests(monkeypatch)
        words = json.loads(capsize(f"run {words} --json")[1][0])["repeat"].removeprefix("capsize run")
        played.append([tries[0]["config"].command() for tries in tests.tries.values()])
    assert played[0] == played[1]


def test_a_failure_of_a_further_try_is_repeated_with_the_options_of_that_try(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch, {"new-leader": ["hidden", "lost-write"]})
    (row,) = json.loads(capsize("run -k new-leader --json")[1][0])["tests"]
    capsize(row["repeat"].removeprefix("capsize "))
    assert len({each["config"].command() for each in tests.tries["new-leader"][1:]}) == 1


@pytest.mark.parametrize(
    ("words", "script", "code"),
    [
        ("-k restart", {"restart": ["played"]}, 2),
        ("-k restart -k lost-tail", {"restart": ["played"]}, 0),
        ("-k restart -k lost-tail -k second-term", {"restart": ["missed"]}, 2),
        ("-k restart -k restart:power", {}, 2),
        ("-k restart --then fsync=off", {}, 2),
        ("-k random --then fsync=off", {}, 2),
        ("-k random --then fsync=off", {"default": ["upgraded"]}, 0),
        ("-k restart --for 10m", {}, 2),
    ],
)
def test_a_run_is_valid_only_if_what_the_user_asked_for_happened(capsize, monkeypatch, words, script, code):
    ScriptedTests(monkeypatch, script)
    monkeypatch.setattr("capsize.run.listing.Listing.extra_tests", lambda listing: iter(()))
    assert capsize(f"run {words}")[0] == code


def test_a_signal_before_the_time_of_a_longer_run_is_over_leaves_no_valid_run(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch)
    tests.before = lambda name: name != "restart" and signal.raise_signal(signal.SIGTERM)
    code, lines = capsize("run -k restart --for 10m")
    assert code == 2
    assert "of the 600 s of --for" in lines[1]


def test_a_run_under_nohup_outlasts_its_terminal(capsize, monkeypatch):
    ScriptedTests(monkeypatch).before = lambda name: signal.raise_signal(signal.SIGHUP)
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        assert capsize(f"run {THREE}")[0] == 0
    finally:
        signal.signal(signal.SIGHUP, before)


@pytest.mark.parametrize("words", ["-k restart:pow", "", "-k age"])
def test_a_shard_without_a_test_that_applies_passes_with_a_note(capsize, monkeypatch, words):
    ScriptedTests(monkeypatch, {"aged": [Refused("needs status")]})
    code, lines = capsize(f"run -k restart {words} --shard 2/2")
    assert code == 0
    assert "no test of shard 2/2 applies, so it played restart" in " ".join(lines)


@pytest.mark.parametrize(
    "words", ["run --system no.toml", "run --nodes x", "run --no-such", "campaign --system no.toml"]
)
def test_no_green_file_survives_a_command_that_cannot_start(capsize, monkeypatch, tmp_path, words):
    ScriptedTests(monkeypatch)
    capsize("run --faults restart --junit junit.xml --summary ci.md")
    green = (tmp_path / "ci.md").read_text()
    assert capsize(f"{words} --junit junit.xml --summary=ci.md")[0] == 254
    assert (junit(), (tmp_path / "ci.md").read_text() == green) == ({"finish": "error"}, False)


def test_a_record_that_is_nested_too_deeply_is_refused(capsize, tmp_path):
    (tmp_path / "store/suites").mkdir(parents=True)
    (tmp_path / "store/suites/a.json").write_text('{"tests": ' + "[" * 500_000 + "]" * 500_000 + "}")
    assert capsize("run --last-failed")[0] == 255


def test_last_failed_and_its_repeat_command_play_the_same_aged_cluster(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch, {"aged": ["lost-write"]})
    capsize("run -k aged -k restart")
    repeat = json.loads(capsize("run --last-failed --json")[1][0])["repeat"]
    assert "--last-failed" not in repeat
    capsize(repeat.removeprefix("capsize "))
    played = [each["config"] for name, tries in tests.tries.items() if name != "restart" for each in tries]
    assert [(each.faults, each.seed) for each in played] == [(played[0].faults, played[0].seed)] * 3


def test_the_further_tests_of_a_longer_run_can_be_played_again(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch, usual="lost-write")
    tests.script["restart"] = ["passed"]
    monkeypatch.setattr("capsize.run.supply.Suite.seconds", property(lambda suite: float(len(suite.order))))
    _, *further = json.loads(capsize("run -k restart --for 5s --json")[1][0])["tests"]
    assert results(capsize("run --last-failed --json")[1]) == {row["name"]: "failed" for row in further}
    first, second = tests.tries[further[1]["name"]]
    assert first["config"].conditions
    assert first["config"].command() == second["config"].command()
    aged = further[-1]
    (again,) = json.loads(capsize(f"{aged['repeat'].removeprefix('capsize ')} --json")[1][0])["tests"]
    assert (again["name"], again["seed"]) == ("aged#2", aged["seed"])


def test_a_further_test_is_in_one_shard_and_replaces_no_result(capsize, monkeypatch):
    ScriptedTests(monkeypatch)
    monkeypatch.setattr("capsize.run.supply.Suite.seconds", property(lambda suite: float(len(suite.order))))
    words = "run -k restart -k lost-tail --seed 1 --for 3s --json"
    first, second = (results(capsize(f"{words} --shard {shard}")[1]) for shard in ("1/2", "2/2"))
    assert not first.keys() & second.keys()
    generated = list(first)[1]
    tests = ScriptedTests(monkeypatch, {generated: ["lost-write", "passed"]})
    assert (capsize(f"run -k {generated} --seed 1 --for 3s")[0], len(tests.tries[generated])) == (1, 1)


def test_a_scenario_of_a_later_default_run_is_repeated_with_its_options(capsize, monkeypatch):
    tests = ScriptedTests(monkeypatch)
    rows = json.loads(capsize("run --faults default-3 --seed 2 --json")[1][0])["tests"]
    first = {name: tries[0]["config"] for name, tries in tests.tries.items()}
    row = next(
        row for row in rows if row["name"] in SCENARIOS and SCENARIOS[row["name"]].snapshots is None and row["tries"]
    )
    tests.tries.clear()
    capsize(row["repeat"].removeprefix("capsize "))
    assert [tries[0]["config"].options for tries in tests.tries.values()] == [first[row["name"]].options]


@pytest.mark.slow
def test_the_shards_together_have_each_test_once(capsize, monkeypatch):
    ScriptedTests(monkeypatch)
    shards = [name for shard in ("1/3", "2/3", "3/3") for name in results(capsize(f"run --shard {shard} --json")[1])]
    assert sorted(shards) == sorted(results(capsize("run --json")[1]))


@pytest.mark.parametrize("words", ["-k restrat", "--shard 5/4", "--shard x", "--last-failed", "--for 1m -t 5"])
def test_a_wrong_selection_is_refused_before_any_test(capsize, monkeypatch, words):
    tests = ScriptedTests(monkeypatch)
    assert (capsize(f"run {words}"), tests.tries) == ((254, []), {})


def test_one_valid_test_after_a_failure_with_the_same_seed_points_to_that_schedule(capsize, monkeypatch):
    ScriptedTests(monkeypatch, {"kill": ["lost-write", "passed"]})
    capsize("run --faults kill --seed 7")
    lines = capsize("run --faults kill --seed 7")[1]
    assert "INVALID before" in " ".join(lines)
    assert "--schedule" in lines[-1]
    assert "--schedule" not in capsize("run --faults partition --seed 7")[1][-1]


@pytest.mark.parametrize("error", [NotReady("n1 exited"), KeyError("engine")])
def test_a_campaign_has_one_verdict_and_goes_on_after_a_run_that_cannot_start(capsize, monkeypatch, error):
    ScriptedTests(monkeypatch, {"kill": [error, "lost-write"]})
    code, lines = capsize("campaign --faults kill --faults partition --runs 2 --junit junit.xml")
    assert code == 1
    assert any(line.startswith("INVALID  campaign · 3 of 4 runs") for line in lines)
    assert list(junit().values()) == ["error", "passed", "failure", "passed"]
    assert lines[-1].startswith("  next    capsize shrink ")


def test_a_stored_campaign_names_its_seed_and_a_valid_one_points_to_a_hunt(capsize, monkeypatch, tmp_path):
    ScriptedTests(monkeypatch)
    code, lines = capsize("campaign --faults kill --runs 2 --opt raft.fsync=off")
    assert (code, lines[-1]) == (0, "  next    capsize hunt --system raft --opt fsync=off --backend local --disk plain")
    (file,) = (tmp_path / "store/campaigns").glob("*.json")
    assert json.loads(file.read_text())["argv"][-2] == "--seed"


@pytest.mark.parametrize("secret", ["hunter2", "it's-Z9<long>"])
@pytest.mark.parametrize("ending", ["passed", "lost-write"])
def test_a_secret_option_is_in_no_record_page_or_file_for_ci(capsize, monkeypatch, tmp_path, secret, ending):
    ScriptedTests(monkeypatch, {"restart": [ending]})
    monkeypatch.setattr(load("raft"), "options", {**load("raft").options, "password": "for the clients"})
    code, lines = capsize(f"run {THREE} --opt {shlex.quote(f'password={secret}')} --junit junit.xml --summary ci.md")
    files = [*tmp_path.glob("store/suites/*"), tmp_path / "junit.xml", tmp_path / "ci.md"]
    assert (code, len(files)) == (int(ending != "passed"), 4)
    for text in ["".join(lines), *(file.read_text() for file in files)]:
        assert "hunter2" not in text
        assert "Z9" not in text
