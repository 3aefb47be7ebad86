"""Scripts respect the promises of leaders, and find mistakes that need a rare order of events."""

import sys
from dataclasses import replace
from itertools import islice
from pathlib import Path
from unittest.mock import patch

import pytest

from capsize.cli import invoke
from capsize.errors import UsageError
from capsize.run.testbeds.scripts import load_scripts, plain_trials, played, promising, trials_of
from capsize.run.testbeds.simulated import SimulatedCore, close, driver, simulated_testbed
from capsize.run.trial import Trial
from capsize.simulator.scripts.parser import OLD_NAMES, all_scripts, own_scripts, parse
from capsize.simulator.scripts.player import Scripted
from capsize.simulator.scripts.single_faults import SYNC_FAILS
from capsize.simulator.world import World


def core(*mutants: str, **settings: str) -> SimulatedCore:
    fixed = {"mutant": ",".join(mutants)} if mutants else {}
    return simulated_testbed("raft", fixed=fixed | settings)


def run_of(text: str, testbed: SimulatedCore | None = None) -> Scripted:
    """Return the finished run of a script, with the plainest settings."""
    testbed = testbed or core()
    return played(testbed, plain_trials(testbed, parse(text, "mine"))[-1])


def outcomes(run: Scripted, key: str) -> list[str]:
    return [op.outcome for op in run.clients.history if op.key == key and op.f != "read"]


@pytest.mark.slow
@pytest.mark.parametrize("name", own_scripts())
def test_a_sound_raft_passes_each_script_and_answers_its_clients(name: str) -> None:
    testbed = core()
    plain = list(islice(trials_of(testbed, own_scripts()[name]), 2))
    for result in testbed.execute_all(plain):
        assert result.valid is True, result.because
        assert result.figures["operations"] >= 6
        assert result.script == f"{name}, without a fault"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "script", "finds"),
    [
        ("commit.old_term", "figure-8", "committed-an-old-term-by-counting"),
        ("vote.prevote_counts", "split-votes", "two-leaders-in-a-term"),
        ("read.leader_local", "reads", "unsafe-read"),
        ("member.concurrent_changes", "two-changes", "unsafe-membership-change"),
        ("log.acks_not_reset", "figure-7", "committed-without-a-majority"),
        ("log.stale_ack", "figure-7", "lost-write"),
        ("commit.old_term", "figure-8-slow-disk", "crashed-entry-term-would-replace-committed"),
        ("reply.index_only", "leader-returns", "lost-write"),
        ("vote.write_error_ignored", "disk", "lost-write"),
        ("vote.no_persist", "forgotten-vote", "two-leaders-in-a-term"),
    ],
)
def test_a_script_alone_shows_the_mistake_that_it_was_written_for(mutant: str, script: str, finds: str) -> None:
    testbed = core(mutant)
    results = testbed.execute_all(plain_trials(testbed, own_scripts()[script]))
    assert finds in {name for result in results for name in result.names}


def test_a_broken_disk_holds_no_copy_until_it_is_mended() -> None:
    run = run_of("lead 1\ncut 3 + break 2\nwrite a on 1 + wait\nkill 1\nmend\nlead 1\nwrite b")
    assert (outcomes(run, "a"), outcomes(run, "b")) == (["info"], ["ok"])
    assert any(line["f"] == "fail-fsync" for line in run.nemesis.log.events)


def test_a_single_failed_sync_shows_that_its_error_is_ignored() -> None:
    script, sound = parse("lead 1\ncut 3\nwrite a on 1 + wait ?\nkill 1 2", "mine"), core()
    plain = plain_trials(sound, script)[-1]
    places = [at for at, one in enumerate(played(sound, plain).decisions) if one.weak and one.kind == "after_append"]
    trials = [replace(plain, options={**plain.options, "wrong": {str(place): 2}}) for place in places]
    assert {(result.valid, result.script) for result in sound.execute_all(trials)} == {
        (True, f"mine, line 3: {name} {SYNC_FAILS}") for name in ("n1", "n2")
    }
    careless = core("vote.write_error_ignored")
    assert any(careless.execute(careless.fixing(trial)).valid is False for trial in trials)


def test_a_hanging_disk_completes_its_syncs_when_it_is_mended_unless_the_node_was_killed() -> None:
    def write_and(last: str) -> Scripted:
        return run_of(f"lead 1\ncut 3 + hang 2\nwrite a on 1 for 50 ms\n{last}\ncut 1 + join 3\nlead 2\nread a on 2")

    reads = [
        next(op.result for op in write_and(last).clients.history if op.f == "read")
        for last in ("mend", "kill 2 + mend + cut 1")
    ]
    assert reads == [1, None]


@pytest.mark.slow
def test_the_node_of_lead_is_the_only_one_that_is_elected_whenever_the_timers_of_others_are_due() -> None:
    testbed = core(pre_vote="true", protect_leader="true")
    for ms in range(300, 600, 13):
        run = run_of(f"nodes 5\ncut 1 + cut 2 + cut 3 + cut 4 for {ms} ms\njoin + lead 1", testbed)
        assert [leader.node for leader in run.world.recorder.reports.led] == ["n1"], ms


def test_commit_ends_at_the_moment_when_the_leader_has_a_majority() -> None:
    assert outcomes(run_of("lead 1\nwrite a + commit + cut 1"), "a") == ["ok"]
    assert outcomes(run_of("lead 1\nwrite a + cut 1\nkill 1"), "a") == ["info"]
    waited, at_once = (run_of(f"lead 1\nwrite a{more}").ended_us for more in (" + commit", ""))
    assert 2_000 < waited - at_once < 3_000, "two syncs and two messages"


def test_only_nodes_whose_removal_is_complete_are_retired() -> None:
    def gone(lines: str) -> list[int]:
        return [node.number for node in run_of(f"nodes 5\nlead 1\n{lines}\nretire").nodes.values() if node.gone]

    assert gone("members 1 2 done") == [3, 4, 5]
    assert gone("cut 1\nmembers 1 2 on 1 done") == []
    assert gone("members 1 2 3 done\nmembers 1 2 3 4") == [5]


def test_requests_find_the_leader_of_a_cluster_that_has_shrunk() -> None:
    run = run_of("nodes 5\nlead 1\nmembers 1 2 done\nretire\n3 times write a")
    assert outcomes(run, "a") == ["ok"] * 3


@pytest.mark.parametrize(("fresh", "leader", "members"), [(False, 1, {1, 2, 3, 4}), (True, 5, {2, 3, 4, 5})])
def test_a_removed_node_returns_under_a_new_number_if_the_core_asks_for_that(
    fresh: bool, leader: int, members: set[int]
) -> None:
    testbed = replace(core(), hello=replace(core().hello, fresh_numbers=fresh))
    run = run_of(own_scripts()["members"].text, testbed)
    assert run.nemesis.operator.confirmed == members
    assert run.world.leader_name() == f"n{leader}"


def test_a_script_that_needs_too_many_fresh_numbers_is_refused() -> None:
    with pytest.raises(UsageError, match="mine: needs 23 nodes"):
        parse("20 times members 1 2 + members 1 2 3", "mine").with_fresh_numbers()


def test_two_leaders_are_explained_by_the_restart_between_the_votes() -> None:
    testbed = core("vote.no_persist")
    run = run_of(own_scripts()["forgotten-vote"].text, testbed)
    assert sorted(
        candidacy.voters["n3"] for (name, _), candidacy in run.world.recorder.elected.items() if name != "n3"
    )[:2] == [1, 2]


SYNCS_BEFORE_ASKING = """
import json, sys

nodes = {}

def answer(node, now, kind, *more):
    if kind == "hello":
        return {"protocol": 1, "name": "syncs-before-asking", "requests": ["read", "write"]}
    if kind == "boot":  # n1 has the longest timeout, so it becomes a candidate last
        nodes[node] = {"timeout": 310_000 - 10_000 * more[0]["name"], "term": 0, "votes": more[0]["name"] == 3}
    me = nodes[node]
    if kind == "synced":
        return {"do": [["send", 3, "vote?", "Vote"]], "wake": now + me["timeout"]}
    if me["votes"] or kind not in ("boot", "tick"):
        return {}
    me["term"] += 1
    steps = [["write", {"term": str(me["term"])}], ["sync", 1]] if kind == "tick" else []
    return {"do": steps, "wake": now + me["timeout"], "state": {"role": "candidate", "term": me["term"]}}

for line in sys.stdin:
    print(json.dumps([answer(*event) for event in json.loads(line)]), flush=True)
"""


@pytest.mark.slow
def test_the_first_candidate_asks_first_even_if_it_syncs_but_stored_trials_keep_their_order(tmp_path: Path) -> None:
    (tmp_path / "driver.py").write_text(SYNCS_BEFORE_ASKING)
    command = f"{sys.executable} {tmp_path / 'driver.py'}"

    def first_to_ask(trial: Trial) -> int:
        with patch.object(World, "post", autospec=True, side_effect=World.post) as post:
            played(testbed, trial)
        return post.call_args_list[0].args[1]

    try:
        testbed = SimulatedCore(command, driver(command).core.about, (), (), {}, None, None)
        (trial,) = plain_trials(testbed, parse("campaign 1 2", "mine"))
        assert first_to_ask(trial) == 1
    finally:
        close(command)


SCENARIOS = """first_election isolated_leader_returns no_quorum_no_leader write_through_five_servers figure_8
follower_500_entries_behind counts_of_an_earlier_leadership acknowledgement_of_an_earlier_leadership
rivals_with_long_tails snapshots_while_writes_go_on restart_command_restart first_entries_arrive_after_compaction
snapshot_while_a_change_is_not_committed snapshot_at_the_conflict changes_by_two_leaders snapshot_without_a_deleted_key
"""
"""The names that `--scenario` has always accepted."""


@pytest.mark.slow
@pytest.mark.parametrize("name", SCENARIOS.split())
def test_each_scenario_can_be_traced(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    writes = any(action.key for line in all_scripts()[OLD_NAMES.get(name, name)].lines for action in line.actions)
    assert invoke(["trace", "--scenario", name, *([] if writes else ["--index", "1"])]) == 0
    out = capsys.readouterr().out
    assert out.startswith("Entry ")
    assert "probe" not in out, "it follows a write of the script, not one that tests the recovery"


@pytest.mark.slow
def test_a_late_vote_counts_only_if_a_single_fault_delays_it() -> None:
    testbed = core("vote.accept_stale_response")
    marked = own_scripts()["split-votes"].text.replace("?", "").replace("campaign 1 late", "campaign 1 ?")
    plain, *wrong = islice(trials_of(testbed, parse(marked, "mine")), 64)
    assert testbed.execute(plain).valid is True
    first = next(result for result in map(testbed.execute, wrong) if result.valid is False)
    assert "elected-without-a-majority" in first.names
    assert "late" in first.script


@pytest.mark.slow
def test_the_same_trial_repeats_a_run_also_when_it_was_read_from_a_file() -> None:
    testbed = core("commit.old_term")
    every = list(islice(trials_of(testbed, own_scripts()["figure-8"]), 0, 24, 3))
    once = testbed.execute_all(every)
    again = testbed.execute_all([Trial.from_json(trial.to_json()) for trial in reversed(every)])
    assert [(one.alarms, one.because, one.script, one.figures) for one in once] == [
        (one.alarms, one.because, one.script, one.figures) for one in reversed(again)
    ]


@pytest.mark.slow
def test_the_promising_runs_begin_with_each_script_as_it_is() -> None:
    every, plain = list(promising(core())), 2 * len(own_scripts())
    assert {trial.options["script"] for trial in every[: plain // 2]} == set(own_scripts())
    assert [bool(trial.options["wrong"]) for trial in every] == [False] * plain + [True] * (len(every) - plain)
    assert len(every) == 234, "docs/reference/scripts.md has this number; slow cores need a minute for 100 runs"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("write", "mine:1: 'write'; expected a key: write a"),
        ("write a on 4", "numbers of nodes from 1 to 3"),
        ("nodes 5\nlead", "mine:2: 'lead'; expected the numbers of the nodes"),
        ("led 1", "expected one of write, add"),
        ("wait 3", "expected only wait"),
        ("break", "expected the numbers of the nodes"),
        ("lead 1 done", "numbers of nodes from 1 to 3"),
        ("0 times write a", "expected a number from 1 to 1000"),
        ("3 times", "expected what to repeat: 3 times write a"),
        ("nodes 99999999999999999999\nwrite a", "mine:1: 'nodes 99999999999999999999'; expected a number from 1 to 15"),
        ("nodes 3\nvoters 4\nwrite a", "mine:2: 'voters 4'; expected a number from 1 to 3"),
        ("# nothing", "no line that does something"),
    ],
)
def test_a_wrong_script_is_refused_with_its_line_and_what_is_expected(text: str, expected: str) -> None:
    with pytest.raises(UsageError, match=expected):
        parse(text, "mine")


def test_a_script_can_be_a_file_as_editors_save_it(tmp_path: Path) -> None:
    path = tmp_path / "mine.txt"
    path.write_bytes("\ufeffNodes 5\r\n\r\n# a comment\r\nWrite a ON 2 + cut 1 2 ?\r\n".encode())
    (script,) = load_scripts(str(path))
    assert (script.nodes, script.weak, len(script.lines)) == (5, {4}, 1)
    with pytest.raises(UsageError, match="did you mean 'figure-8'"):
        load_scripts("figure8")


@pytest.mark.slow
def test_a_report_shows_the_fault_and_the_messages_of_candidates(tmp_path: Path) -> None:
    testbed = core("vote.prevote_counts")
    trial = next(trials_of(testbed, own_scripts()["split-votes"]))
    testbed.diagnose(trial, "capsize simulate --scripts split-votes --seed 0", tmp_path / "report.html")
    page = (tmp_path / "report.html").read_text(encoding="utf-8")
    assert "--scripts split-votes --seed 0" in page
    assert "two-leaders-in-a-term" in page


def test_only_a_core_that_accepts_all_values_is_sent_null() -> None:
    testbed, script = simulated_testbed("raft"), parse("write a\ndelete a\nread a", "mine")
    plain = replace(testbed, hello=replace(testbed.hello, accepts=()))
    for each, gets_null in ((testbed, True), (plain, False)):
        writes = [op.value for op in played(each, plain_trials(each, script)[0]).clients.history if op.f == "write"]
        assert (None in writes) is gets_null
