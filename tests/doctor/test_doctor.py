"""`capsize doctor` finds the mistake of each wrong adapter, and none in a correct one."""

import itertools
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from spreading_system import write_system

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.client import Client
from capsize.cluster.loading.find import make
from capsize.cluster.loading.guard import guard
from capsize.cluster.node import Command, Node
from capsize.cluster.system import NodeStatus, System
from capsize.cluster.systems.raft import ReferenceRaft
from capsize.config import RunConfig
from capsize.doctor import CHECKS, Examination, examine, leadership, optional_hooks
from capsize.doctor.coverage import coverage
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply
from capsize.test.plan.planner import plan_without_faults
from capsize.workloads.framework import loading

from . import wrong

LONG = pytest.mark.long


def examined(adapter: type[ReferenceRaft], *only: str) -> Examination:
    return examine(lambda: guard(adapter()), lambda label: LocalBackend(label, disk="plain"), only=only)


def bad(examination: Examination) -> dict[str, str]:
    output: dict[str, str] = {}
    for result in examination.results:
        if result.verdict == "bad":
            output[result.check] = f"{output.get(result.check, '')} {result.message}"
    return output


@pytest.fixture
def nothing_stays() -> Iterator[None]:
    yield
    shutil.rmtree(wrong.NeverNew.place, ignore_errors=True)


@pytest.mark.slow
@pytest.mark.realtime
def test_a_right_adapter_is_healthy() -> None:
    examination = examined(ReferenceRaft)
    assert bad(examination) == {}
    assert {result.check for result in examination.results} >= CHECKS.keys() - {"lost-answers", "groups", "model"}
    assert examination.coverage.lines()[0].startswith("evidence  L3")
    assert any(re.match(r"refused   (.*, )?pause-disk[,:]", line) for line in examination.coverage.lines())


@pytest.mark.slow
@pytest.mark.realtime
def test_the_start_alone_can_be_examined() -> None:
    results = examined(ReferenceRaft, "start").results
    assert [(result.check, result.verdict) for result in results] == [("start", "good")]


@pytest.mark.slow
@pytest.mark.realtime
def test_a_node_that_reaches_a_failpoint_before_it_is_disarmed_goes_on() -> None:
    class SlowToDisarm(ReferenceRaft):
        def arm(self, node: Node, failpoint: str, action: str) -> None:
            super().arm(node, failpoint, action)
            if (failpoint, action) == ("before_send", "pause"):
                assert wait_until(lambda: node.process().state == "T", 60.0)

    results = examined(SlowToDisarm, "failpoints").results
    assert (results[-1].check, results[-1].verdict) == ("failpoints", "good")


class LeaderOnly(wrong.Wrong):
    """Right, as most Raft libraries' servers are: whoever does not lead refuses."""

    class around(wrong.Around):  # noqa: N801
        def invoke(self, op: Invocation) -> Reply:
            if self.system.status(self.node).role != "leader":
                raise DefiniteError("not the leader")
            return super().invoke(op)


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.long
def test_a_system_in_which_only_the_leader_answers_is_healthy() -> None:
    assert bad(examined(LeaderOnly, "answers", "refused", "leader", "cache")) == {}


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.long
def test_a_system_that_has_only_a_queue_is_healthy() -> None:
    examination = examined(wrong.HasOnlyAQueue, *(CHECKS.keys() - {"lost-answers", "members"}))  # it asks twice
    assert bad(examination) == {}
    (answers,) = [result for result in examination.results if result.check == "answers"]
    assert (answers.verdict, answers.message.partition("examined ")[2]) == ("good", "as a queue: enqueue, dequeue")


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("adapter", "check", "words"),
    [
        (wrong.AcknowledgesAlone, "links", "continued without them: probably a bug of the server"),
        pytest.param(wrong.LosesWhatItAcknowledged, "restart", "may be the server's own bug", marks=LONG),
        pytest.param(wrong.LeavesAHelper, "kill", "is it a helper, or the server?", marks=LONG),
        pytest.param(
            wrong.HoldsOnlyNumbers, "answers", "texts cannot be stored, and runs do not need them", marks=LONG
        ),
    ],
)
def test_what_may_be_the_servers_bug_is_a_note_and_no_fault_of_the_adapter(
    adapter: type[ReferenceRaft], check: str, words: str
) -> None:
    examination = examined(adapter, check)
    assert bad(examination) == {}
    assert [result.message for result in examination.results if result.verdict == "note" and words in result.message]


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize("follows_advice", [False, pytest.param(True, marks=LONG)])
def test_cuts_that_leak_only_after_a_snapshot_get_advice_that_works(tmp_path: Path, follows_advice: bool) -> None:
    name = write_system(tmp_path, follows_advice=follows_advice)
    found = examine(lambda: make(name, {}), lambda label: LocalBackend(label, disk="plain"), only=["links", "snapshot"])
    first, again = (result for result in found.results if result.check == "links")
    assert (first.verdict, again.verdict) == ("good", "good" if follows_advice else "bad")
    assert "after a snapshot" in again.message
    assert follows_advice or 'own_address = "reach"' in again.message


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.long
def test_cuts_that_leak_only_after_a_join_are_found() -> None:
    found = examined(wrong.JoinsAround, "links", "members")
    first, again = (result for result in found.results if result.check == "links")
    assert (first.verdict, again.verdict, again.message.startswith("after a join")) == ("good", "bad", True)


@pytest.mark.slow
@pytest.mark.realtime
def test_the_logs_of_a_cluster_that_does_not_start_are_kept(tmp_path: Path) -> None:
    found = examine(lambda: guard(wrong.CannotStart()), lambda label: LocalBackend(label, disk="plain"), logs=tmp_path)
    (start,) = (result for result in found.results if result.verdict == "bad")
    assert f"the nodes' logs are in {tmp_path}" in " ".join(start.lines)
    assert "no such option: --peers" in (tmp_path / "n1" / "node.log").read_text()


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.usefixtures("nothing_stays")
@pytest.mark.parametrize(
    ("adapter", "check", "named", "word"),
    [
        (wrong.RefusedIsInfo, "refused", "refused", "reported as info"),
        pytest.param(wrong.AsksAnotherNode, "refused", "refused", "not pinned", marks=LONG),
        pytest.param(wrong.TimeoutIsFail, "lost-answers", "timeout", "reported fail", marks=LONG),
        pytest.param(wrong.LostAnswerIsFail, "lost-answers", "lost-answer", "reported fail", marks=LONG),
        (wrong.RetriesInSecret, "lost-answers", "retries", "hidden retries"),
        pytest.param(wrong.NeverGivesUp, "lost-answers", "timeout", "blocked the client for 3", marks=LONG),
        pytest.param(wrong.Remembers, "cache", "cache", "cache", marks=LONG),
        pytest.param(wrong.ReadsText, "answers", "answers", "must come back unchanged", marks=LONG),
        pytest.param(wrong.HasNoCas, "answers", "answers", "lacks = {'cas'}", marks=LONG),
        pytest.param(wrong.SaysItHasNoCas, "answers", "answers", "lacks names cas", marks=LONG),
        pytest.param(wrong.LetsGo, "kill", "kill", "still serves", marks=LONG),
        pytest.param(wrong.ComesBack, "kill", "kill", "still serves", marks=LONG),
        pytest.param(
            wrong.OnlySleeps, "kill", "kill", "command() must start the server itself", marks=LONG
        ),  # "survives", or "still serves"
        pytest.param(wrong.LinksItElsewhere, "wipe", "wipe", "still has the write", marks=LONG),
        (wrong.RestoresNothing, "restore", "restore", "an earlier write is gone on n1, n2, n3"),
        pytest.param(wrong.CannotForce, "recover-quorum", "recover-quorum", "no such flag", marks=LONG),
        (wrong.ForgetsOnRestart, "restart", "restart", "is gone on"),
        pytest.param(wrong.KeepsItElsewhere, "wipe", "wipe", "still has the write", marks=LONG),
        pytest.param(wrong.NeverNew, "fresh", "left-over", "the data of an earlier one", marks=LONG),
        pytest.param(wrong.NamesTheNext, "leader", "leader", "not the node that takes writes", marks=LONG),
        pytest.param(wrong.GoesAround, "links", "links", "peer.reach(port, frm=node)", marks=LONG),
        pytest.param(wrong.TermsStandStill, "leader", "leader", "terms must grow", marks=LONG),
        pytest.param(wrong.LogsNothing, "logs", "logs", "nothing was collected", marks=LONG),
        pytest.param(wrong.NamesNoTrace, "logs", "logs", "traces()", marks=LONG),
        pytest.param(wrong.CannotStart, "answers", "start", "no such option: --peers", marks=LONG),
    ],
    ids=lambda value: getattr(value, "__name__", None),
)
def test_the_doctor_names_what_is_wrong(adapter: type[ReferenceRaft], check: str, named: str, word: str) -> None:
    found = bad(examined(adapter, check))
    assert named in found, found
    assert word in found[named]


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.long
def test_the_doctor_names_every_hook_of_an_operator_that_does_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(optional_hooks, "DONE_S", 2.0)
    checks = {
        "transfer": "was asked to hand over to",
        "failpoints": "accepted a failpoint that does not exist",
        "replica": "before and after a write",
        "dump-log": "indexes do not grow one by one",
        "members": "says n1; expected n1, n2, n3",
        "snapshot": "after a snapshot and a restart a write is gone",
    }
    found = bad(examined(wrong.OperatesNothing, *checks))
    for check, word in checks.items():
        assert word in found.get(check, ""), found


@pytest.mark.slow
@pytest.mark.realtime
def test_a_clients_mistake_is_one_problem_and_never_blamed_on_the_server() -> None:
    results = examined(wrong.WrapsValues, "left-over", "answers", "restart", "refused").results
    (problem,) = [result for result in results if result.verdict == "bad"]
    assert re.fullmatch(r'.*client.*{"value": (\d+)}.*\bread\b.*only \1', problem.message)
    assert [result.check for result in results if result.verdict == "skipped"] == ["left-over", "restart"]
    assert ("refused", "good") in [(result.check, result.verdict) for result in results]


def test_a_status_with_fields_that_cannot_be_used_is_a_problem() -> None:
    right = NodeStatus("n1", "leader", 3, leader="n1")
    assert list(leadership.wrong_fields({"n1": right, "n2": None, "n3": NodeStatus("n3", "follower", 3)})) == []
    wrongs: Any = {"n1": right, "n2": NodeStatus("n2", "follower", "3", leader=1)}  # type: ignore[arg-type]
    leader, term = leadership.wrong_fields(wrongs)
    assert all(fact in leader.message for fact in ("status of n2", "leader = 1", "(n1, n2)"))
    assert all(fact in term.message for fact in ("status of n2", "term = '3'", "whole number"))


def test_a_failover_longer_than_the_faults_of_a_campaign_is_a_note_that_says_what_to_ask_for() -> None:
    assert list(leadership.slow_failover(3.9)) == []
    (output,) = leadership.slow_failover(12.3)
    assert output.verdict == "note"
    assert all(fact in output.message for fact in ("after 12.3 s", "2 to 4 s"))
    assert "--fault-duration 13-25 " in output.message


def test_a_request_that_is_lost_with_the_old_leader_is_no_slow_election(monkeypatch: pytest.MonkeyPatch) -> None:
    leader, other = SimpleNamespace(name="n1"), SimpleNamespace(name="n2")
    terms = iter([(leader, 2), (other, 3), (leader, 2), (other, 3)])
    cluster: Any = SimpleNamespace(nodes=(leader, other, other))
    cluster.adapter = SimpleNamespace(election_s=3.0)
    monkeypatch.setattr(leadership, "named_leader", lambda *_, **__: next(terms))
    monkeypatch.setattr(leadership, "_stall", lambda _, absent, __: 4.3 if absent is leader else 0.1)
    for election_s, verdicts in ((1.2, ["good"]), (5.0, ["note", "note", "good"])):
        monkeypatch.setattr(leadership, "_election", lambda _, took=election_s: took)
        assert [result.verdict for result in leadership._compare_stalls(cluster, "k")] == verdicts


@pytest.mark.parametrize(
    ("terms", "stalls_s", "verdict"),
    [
        pytest.param([2, 3, 3, 4], [0.5, 3.0, 0.5, 0.01], "good", id="a busy machine"),
        pytest.param([2, 3, 3, 4], [0.01, 0.01, 0.5, 0.01], "good", id="an election before the pause"),
        pytest.param([2, 2], [0.01, 0.5], "bad", id="no stall and no election"),
        pytest.param([2, 3] * 3, [0.1, 0.5] * 3, "bad", id="each time"),
    ],
)
def test_stalls_that_chance_can_explain_are_measured_again(
    terms: list[int], stalls_s: list[float], verdict: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    nodes = [SimpleNamespace(name=name) for name in ("n1", "n2", "n3")]
    cluster: Any = SimpleNamespace(nodes=nodes, adapter=System)
    named, stalled = iter(terms), iter(stalls_s)
    monkeypatch.setattr(leadership, "named_leader", lambda *_, **__: (nodes[0], next(named)))
    monkeypatch.setattr(leadership, "_stall", lambda *_: next(stalled))
    assert [result.verdict for result in leadership._compare_stalls(cluster, "k")] == [verdict]


@pytest.mark.slow
@pytest.mark.realtime
def test_requests_that_an_election_spoils_are_no_mistake_of_the_adapter() -> None:
    asked = itertools.count()

    class Unlucky(wrong.Wrong):
        class around(wrong.Around):  # noqa: N801
            def invoke(self, op: Invocation) -> Reply:
                if op.f == "cas" and next(asked) in (0, 2):
                    raise DefiniteError("no leader is known")
                return super().invoke(op)

    found = examine(
        lambda: guard(Unlucky()), lambda label: LocalBackend(label, disk="plain"), nodes=1, only=["answers"]
    )
    assert bad(found) == {}


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize("creates", [True, False])
def test_a_cas_that_cannot_create_a_key_gets_a_note(creates: bool) -> None:
    class Updating(wrong.Wrong):
        class around(wrong.Around):  # noqa: N801
            def invoke(self, op: Invocation) -> Reply:
                if op.f == "cas" and op.value[0] is None and not creates:
                    return Reply(False)
                return super().invoke(op)

    found = examine(
        lambda: guard(Updating()), lambda label: LocalBackend(label, disk="plain"), nodes=1, only=["answers"]
    )
    assert bad(found) == {}
    assert ("need it to create the key" in repr(found)) is not creates


def test_faults_that_need_a_hook_which_is_not_written_are_refused_with_its_name() -> None:
    class Plain(System):
        name = "plain"

        def install(self, node: Node) -> None: ...

        def command(self, node: Node) -> Command:
            return Command(("true",))

        def client(self, node: Node, process: int) -> Client:
            raise NotImplementedError

    class Tells(Plain):
        def status(self, node: Node) -> NodeStatus:
            raise NotImplementedError

    place = LocalBackend("coverage", disk="plain")

    def lines(system: System) -> list[str]:
        plan = plan_without_faults(RunConfig(seed=0), system, loading.make("register", 0, 1))
        return coverage(plan.on(place)).lines()

    refused = "\n".join(lines(Plain()))
    assert "evidence  L0 client histories only" in refused
    assert re.search(r"^refused   .*kill-leader.*: needs the hook `status`", refused, re.MULTILINE)
    output = "\n".join(lines(Tells()))
    assert re.search(r"^refused   .*remove-member.*: needs the hooks `members`, `add_member`, ", output, re.MULTILINE)
    assert re.search(r"^refused   .*power-loss.*: needs disks, which local ", refused, re.MULTILINE)
    possible = lines(ReferenceRaft())[1]
    assert "kill-leader" in possible
    assert "remove-member" in possible


@pytest.mark.slow
@pytest.mark.realtime
def test_checks_that_lacks_or_forgets_rules_out_are_skipped() -> None:
    class Limited(ReferenceRaft):
        lacks = frozenset({"read"})

        def forgets(self, node: Node) -> str:
            return "it keeps its state in memory"

    examination = examined(Limited, "answers", "refused", "dump-log", "fresh")
    verdicts = {result.check: result.verdict for result in examination.results}
    assert verdicts == {"start": "good", "refused": "good"} | dict.fromkeys(("answers", "dump-log", "fresh"), "skipped")
    assert [result.check for result in examination.unchecked] == ["answers"]
