"""What a test still waits for once it has failed. From that moment on, its waits take no time, and are counted."""

import threading

import pytest
from fake_cluster import FakeClient, FakeSystem, World, cluster_of
from retry import expect_verdict

from capsize.analysis.ignoring import Ignored
from capsize.checker.liveness import limits
from capsize.config import RunConfig
from capsize.errors import DefiniteError
from capsize.history.verdict import Axis
from capsize.nemesis.executor import HEALED_POLL_S
from capsize.test.phases.ending import COMMIT_S
from capsize.test.plan.planner import CreatedCluster
from capsize.test.runner import run
from capsize.waiter import Waiter

pytestmark = [pytest.mark.realtime, pytest.mark.slow]
LIMIT_S = 1.2
running = []


class Members(FakeSystem):
    election_s = 0.1

    def status(self, node):
        if "dead" in self.world.bugs:
            raise ConnectionRefusedError(node.name)
        return super().status(node)

    def members(self, node):
        return [name for name in self.world.names if f"removed {name}" not in self.world.bugs]

    def remove_member(self, via, node):
        self.world.bugs.add(f"removed {node.name}")

    def add_member(self, via, node):
        self.world.orders.append(f"add {node.name}")
        if "dead" in self.world.bugs:
            raise TimeoutError
        self.world.bugs.discard(f"removed {node.name}")


def remove_and_die(session):
    running.append(session.test)
    session.objects(2).fill()
    session.remove_member("n3")
    session.reached("n3", "was removed")
    FakeSystem.world.bugs.add("dead")


def stalls(session):
    remove_and_die(session)
    session.leader()


def loses_its_majority(session):
    session.remove_member("n2")
    FakeSystem.world.alive["n2"] = False
    remove_and_die(session)


def fails_an_expectation(session):
    remove_and_die(session)
    session.expect(False, "it died")


@pytest.fixture
def play(tmp_path, monkeypatch):
    """Return a function that plays a scenario, and returns its verdict, its world, and the waits after its failure."""
    world, pauses, invoke, block, now_s = World(3), [], FakeClient.invoke, Waiter._block, Waiter.now_s

    def refuse_if_dead(client, op):
        if "dead" in world.bugs:
            raise DefiniteError("no leader")
        return invoke(client, op)

    def is_main():
        return threading.current_thread() is threading.main_thread()

    def skip(waiter, alarm, seconds):
        if is_main() and seconds > HEALED_POLL_S and running and running[0].has_failed:  # a heal is real work
            pauses.append(seconds)
        else:
            block(waiter, alarm, seconds)

    running.clear()
    monkeypatch.setattr(limits, "MIN_LIMIT_S", LIMIT_S)
    monkeypatch.setattr(FakeClient, "invoke", refuse_if_dead)
    monkeypatch.setattr(Waiter, "_block", skip)
    monkeypatch.setattr(Waiter, "now_s", lambda waiter: now_s(waiter) + (sum(pauses) if is_main() else 0))

    def play(scenario, **options):
        config = RunConfig(
            seed=7, system=f"{__name__}:Members", nodes=3, faults=(f"{__name__}:{scenario.__name__}",), **options
        )
        finished = run(
            config, tmp_path, open_backend=lambda plan, _: CreatedCluster(cluster_of(world, plan.system), "fake")
        )
        return finished.verdict, world, sum(pauses)

    return play


def test_a_stall_during_a_change_of_members_is_proved_and_ends_the_test(play):
    verdict, world, waited_s = play(stalls)
    expect_verdict(verdict.valid, False, verdict.axes)
    assert [(each.name, each.details["nodes"]) for each in verdict.anomalies] == [("majority-stalled", ["n1", "n2"])]
    assert waited_s <= 0.1
    assert "add n3" not in world.orders
    assert world.destroyed


def test_after_another_failure_a_dead_cluster_gets_a_few_elections_for_the_last_reads(play):
    verdict, world, waited_s = play(fails_an_expectation)
    assert [each.name for each in verdict.anomalies] == ["expectation-failed"]
    assert waited_s <= 0.1 + LIMIT_S + COMMIT_S
    assert "add n3" not in world.orders


def test_an_ignored_stall_ends_the_test_if_the_cluster_does_not_serve(play):
    verdict, world, waited_s = play(stalls, ignores_anomalies=True, recovery_timeout_s=5.0)
    expect_verdict(verdict.valid, False, verdict.axes)
    assert Ignored.of(verdict, ["majority-stalled"]).left == ()
    assert waited_s <= 5.0
    assert "add n3" not in world.orders


def test_without_a_known_majority_a_cluster_that_stays_without_a_leader_is_not_accused(play):
    verdict, _, _ = play(loses_its_majority, recovery_timeout_s=2.0)
    assert verdict.valid == "unknown"
    assert any("was not undone" in reason for reason in verdict.axes[Axis.COVERAGE].because)
