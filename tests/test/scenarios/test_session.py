"""Users' scenarios on the real reference Raft: members, hooks, failed operations, and sound but odd nodes."""

import textwrap

import pytest
from retry import expect_verdict

from capsize.config import RunConfig
from capsize.history import load_history
from capsize.history.cluster.timeline import Timeline
from capsize.test.runner import run

pytestmark = [pytest.mark.slow, pytest.mark.realtime]


def play(tmp_path, body=None, *, faults=(), workload="register", nodes=3, **options):
    if body is not None:
        source = "def scenario(session):\n" + textwrap.indent(textwrap.dedent(body).strip(), "    ") + "\n"
        (tmp_path / "mine.py").write_text(source)
        faults = (f"{tmp_path / 'mine.py'}:scenario",)
    config = RunConfig(seed=1, nodes=nodes, backend="local", workload=workload, faults=faults, options=options)
    finished = run(config, tmp_path / "store")
    return finished.verdict, list(Timeline.of(load_history(finished.folder / "history.jsonl")).faults.values())


def test_members_and_learners_come_and_go_also_by_a_direct_call_of_a_hook(tmp_path):
    body = """
        objects, node = session.objects(2).fill(), session.follower()
        session.remove_member(node.name)
        session.add_member([node], learner=True)
        assert list(session.system.learners(session.leader())) == [node.name] and node not in session.voters()
        session.remove_member(node)
        assert not session.system.learners(session.leader())
        session.add_member(node)
        session.examine(node, objects)

        gone = session.follower()
        session.system.snapshot(node)
        session.system.remove_member(node, gone)
        assert type(session.system) is not type(session.test.cluster.system)
        assert isinstance(session.system, type(session.test.cluster.system))
        session.restart(session.others(gone))
        objects.change(session.leader())
    """
    verdict, faults = play(tmp_path, body)
    expect_verdict(verdict.valid, True, verdict.axes)
    landed = [each.name for each in faults if each.landed and each.name not in ("lead", "transfer-leader", "kill")]
    assert landed[1:] == [
        "remove-member",
        "add-learner",
        "remove-learner",
        "snapshot",
        "remove-member",
        "remove_member",
    ]


@pytest.mark.parametrize("wipe", [False, True])
def test_a_member_that_is_down_is_removed_and_a_learner_restarts(tmp_path, wipe):
    body = f"""
        objects, node = session.objects(2).fill(), session.follower()
        assert node in session.followers()
        with session.nemesis("kill", on=node):
            session.remove_member(node, wipe={wipe})
            assert objects.change() and node not in session.voters()
        session.add_member(node, learner=True)
        pid = node.process().pid
        session.restart(node)
        assert node.process().alive and node.process().pid != pid
        assert session.begin_addition(node, via=session.leader()).result() == "ok"
        session.add_member(node)
        session.examine(node, objects)
    """
    verdict, faults = play(tmp_path, body)
    expect_verdict(verdict.valid, True, verdict.axes)
    assert faults[0].landed


def test_a_node_whose_removal_is_only_requested_may_lead(tmp_path):
    body = """
        objects, old, heir = session.objects(2).fill(), session.subject_leader(), session.follower()
        behind = session.nemesis.strike("partition", on=session.others(old, heir), shape="isolate")
        objects.add(old)
        watch = session.watch(old)
        with session.cut(old):
            removal = session.beside(lambda: session.system.remove_member(old, heir))
            session.require(session.until(watch.appended), "nothing was appended")
            session.nemesis.heal(behind)
            assert session.leader(without=old) is heir
            assert removal.exception() is not None and objects.change(heir)
        session.caught_up()
    """
    verdict, faults = play(tmp_path, body)
    expect_verdict(verdict.valid, True, verdict.axes)
    assert faults[0].landed


def test_short_names_work_and_a_fault_that_must_wait_for_the_scenario_is_refused_with_its_line(tmp_path):
    body = """
        objects, node = session.objects(2).fill(), session.follower()
        with session.nemesis("pause", on=node):
            objects.change()
        with session.cut(node), session.delay(node, 200):
            pass
    """
    _, faults = play(tmp_path, body)
    assert any(each.name == "pause-process" and each.landed for each in faults)
    assert faults[0].skipped.startswith("mine.py:5: shape cannot begin: other faults already cut every link")


@pytest.mark.fuse
@pytest.mark.parametrize(("mutant", "is_valid"), [("", True), ("snap.write_error_ignored", False)])
def test_one_failed_write_of_a_received_snapshot_loses_nothing(tmp_path, mutant, is_valid):
    scenario = "follower/cut/snapshot/few/failed-write/leads"
    verdict, faults = play(tmp_path, faults=(scenario,), mutant=mutant)
    expect_verdict(verdict.valid, is_valid, verdict.axes)
    assert any(each.name == "fail-operation" and each.landed for each in faults)


@pytest.mark.fuse
def test_a_node_that_crashed_and_will_vote_meets_a_restarted_leader(tmp_path):
    verdict, faults = play(tmp_path, faults=("follower/cut/commands/one/crash/votes",))
    expect_verdict(verdict.valid, True, verdict.axes)
    crash, restart = [each for each in faults if each.name == "kill" and each.landed][1:3]
    assert restart.targets != crash.targets
    assert crash.start_ns < restart.start_ns < restart.over_ns < crash.over_ns


def test_a_stall_that_is_arranged_for_a_voter_that_never_stands_is_no_bug(tmp_path):
    body = """
        import contextlib
        from capsize.testing import NotLanded
        session.objects(2).fill()
        with contextlib.suppress(NotLanded):
            session.lead("n3", election=True)
        assert [session.follower().name for _ in range(8)].count("n3") == 0
        assert session.others("n1")[-1].name == "n3"
    """
    verdict, faults = play(tmp_path, body, quirk="elections.never_stands")
    expect_verdict(verdict.valid, True, verdict.axes)
    assert "did not stand" in next(each for each in faults if each.name == "lead").skipped


def test_that_stall_is_no_bug_either_if_a_scenario_arranges_it_by_hand(tmp_path):
    body = """
        objects = session.objects(2).fill()
        session.caught_up()
        behind, away = session.sides("n3")
        with session.cut(behind, away):
            objects.add(away[0])
            with session.cut("n3", away):
                session.leader(without=away)
    """
    verdict, (scenario, *_) = play(tmp_path, body, quirk="elections.never_stands")
    assert verdict.valid is not False, verdict.anomalies
    assert "no node reported itself as leader" in scenario.skipped


def test_a_scenario_counts_voters_and_not_nodes(tmp_path):
    verdict, (scenario, *_) = play(tmp_path, faults=("members:installed",), nodes=4, quirk="members.learners")
    assert verdict.valid is not False, verdict.anomalies
    assert scenario.detail("skip") == {
        "reason": "it needs 4 voters, but only 3 of the nodes have a vote",
        "impossible": True,
    }


@pytest.mark.long
@pytest.mark.parametrize("quirk", ["status.slow", "start.listens_late"])
def test_a_scenario_waits_as_long_as_the_limits_allow(tmp_path, quirk):
    verdict, _ = play(tmp_path, faults=("restart",), quirk=quirk)
    expect_verdict(verdict.valid, True, verdict.axes)


@pytest.mark.parametrize("workload", ["lock", pytest.param("bank", marks=pytest.mark.long)])
def test_a_workload_without_objects_plays_scenarios_with_its_own_clients(tmp_path, workload):
    verdict, _ = play(tmp_path, faults=("second-term", "installed-snapshot"), workload=workload)
    expect_verdict(verdict.valid, True, verdict.axes)
