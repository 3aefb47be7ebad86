"""What `capsize doctor` prints, for a given examination."""

import re

import pytest

from capsize.cli import invoke
from capsize.cluster.systems.raft import ReferenceRaft
from capsize.doctor.check_result import bad, good, note, skipped
from capsize.doctor.coverage import Coverage
from capsize.doctor.examination import Examination


@pytest.fixture
def examination(monkeypatch):
    made = Examination(
        [good("answers", "values come back"), note("leader", "status() gives no term")],
        Coverage("L1 polled state", ["status"], ["kill", "partition"], {"snapshot() is not written": ["snapshot"]}),
        [f"hook {number}" for number in range(7)],
    )

    def examine(make_system, make_backend, *, log, **more):
        make_backend("test")
        for result in made.results:
            log(result)
        return made

    monkeypatch.setattr("capsize.cli.commands.doctor.examine", examine)
    monkeypatch.setattr("capsize.cli.commands.doctor.is_users_own", lambda system: True)
    return made


def test_a_healthy_adapter_gets_a_few_lines(examination, capfd):
    assert invoke(["doctor", "--system", "raft", "--backend", "local"]) == 0
    output = capfd.readouterr()
    assert [line.split()[:2] for line in output.err.splitlines()] == [["good", "answers"], ["note", "leader"]]
    labels = dict.fromkeys(re.findall(r"^ {0,2}(\w+)", output.out, re.MULTILINE))
    assert list(labels) == ["HEALTHY", "note", "evidence", "skipped", "hooks", "next"]
    assert "2 of 3 faults" in output.out
    assert "hook 0" not in output.out


@pytest.mark.parametrize("flags", [[], ["--verbose"]])
def test_only_status_is_asked_for(examination, capfd, flags):
    examination.coverage = Coverage("L0 client histories only", [], ["kill"], {})
    examination.gains = ["`status`: 9 more faults", "`snapshot`: 2 more faults"]
    assert invoke(["doctor", "raft", "--backend", "local", *flags]) == 0
    advice = [line.split()[:2] for line in capfd.readouterr().out.splitlines() if "`:" in line]
    assert advice == [["add", "`status`:"], *([["optional", "`snapshot`:"]] if flags else [])]


def test_the_tests_that_a_run_will_skip_are_grouped_by_their_hook(examination, capfd):
    hooks = ReferenceRaft().capabilities() - {"transfer_leadership"}
    examination.coverage = Coverage("L3 event traces", sorted(hooks), ["kill"], {})
    assert invoke(["doctor", "raft", "--backend", "local"]) == 0
    (line,) = re.findall(r"skipped .*`transfer_leadership`.*", capfd.readouterr().out)
    assert re.match(r"skipped   \d+ tests? needs? the hook `transfer_leadership`", line)


def test_verbose_lists_every_check_fault_and_addition(examination, capfd):
    assert invoke(["doctor", "raft", "--backend", "local", "--verbose"]) == 0
    output = capfd.readouterr()
    assert "values come back" in output.err
    assert all(text in output.out for text in ("kill, partition", "snapshot() is not written", "hook 6"))


def test_a_problem_stands_under_the_verdict(examination, capfd):
    examination.results.append(bad("refused", "another node answered"))
    assert invoke(["doctor", "raft", "--backend", "local"]) == 1
    verdict, problem, *_ = capfd.readouterr().out.splitlines()
    assert verdict.startswith("NEEDS WORK  raft · 1 problem in 3 checks")
    assert problem == "  refused  another node answered"


@pytest.mark.parametrize(("check", "word"), [("timeout", "HEALTHY BUT INCOMPLETE"), ("snapshot", "HEALTHY")])
def test_the_verdict_says_if_a_check_of_outcomes_was_skipped(examination, capfd, check, word):
    examination.results.append(skipped(check, "impossible"))
    assert invoke(["doctor", "raft", "--backend", "local"]) == 0
    assert capfd.readouterr().out.startswith(f"{word}  raft")


def test_two_systems_are_refused(capfd):
    assert invoke(["doctor", "raft", "--system", "etcd"]) == 254
    assert "one system" in capfd.readouterr().err
