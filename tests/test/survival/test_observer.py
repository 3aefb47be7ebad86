"""How long the nodes are asked after a step. Too short a time blames a node that is only catching up."""

import itertools
from types import SimpleNamespace

import pytest
from answering import sender_of
from virtual_time import VirtualWaiter

from capsize.checker.liveness.limits import ELECTIONS
from capsize.checker.survival.comparison import Result
from capsize.checker.survival.stages import Refusal, Round, Settings, SurvivalStep, frozen
from capsize.config import RunConfig
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, freeze, thaw
from capsize.history.recorder import Recorder
from capsize.spec import Spec, command, query
from capsize.test.clients.answer import Answer
from capsize.test.survival import observer as module
from capsize.workloads.framework.spec_workload import workload_of

SETTLE_S, CATCH_UP_S, RECOVERY_S = 3, 8, 10
START_S = ELECTIONS * RECOVERY_S
UNUSED = 9
SILENT = object()


class Open(Spec):
    @command
    def add(self): ...

    @query
    def show(self): ...


class OpenLocal(Open):
    @query(local=True)
    def show(self): ...


class Modelled(Spec):
    def __init__(self):
        self.total = 0

    @command
    def add(self):
        self.total += 1

    @query
    def show(self):
        return self.total


class ModelledLocal(Modelled):
    @query(local=True)
    def show(self):
        return self.total


class Nodes:
    """Stands in for the asker. `answer` and `applied` get a node, and the seconds since the step."""

    def __init__(self, waiter):
        self.nodes, self.waiter, self.step_s = ["n1", "n2", "n3"], waiter, 0.0
        self.answer, self.applied, self.unanswered = always(0), always(5), set()
        self.processes = itertools.count(1000)

    @property
    def since_step_s(self):
        return self.waiter.now_s() - self.step_s

    def send(self, node, asked, record=False):
        answer = self.answer(node, self.since_step_s)
        if answer is SILENT or asked.key in self.unanswered:
            return Answer("fail", op=asked, node=node, error="timeout")
        if isinstance(answer, Refusal):
            return Answer(
                "fail", op=asked, node=node, error=answer.error, raised=DefiniteError(answer.error), asked_ns=0
            )
        return Answer("ok", answer, op=asked, node=node, frozen=freeze(answer))

    def ask_all(self, queries, send):
        self.asked, answers, errors = list(queries), {}, {}
        for asked in queries:
            for node in self.nodes:
                sent = (send or self.send)(node, asked)
                if sent.outcome == "ok" or sent.is_refused:
                    answer = Refusal(sent.error) if sent.is_refused else thaw(sent.frozen)
                    answers.setdefault(frozen(asked), {})[node] = answer
                else:
                    errors[node] = sent.error
        indexes = {node: self.applied(node, self.since_step_s) for node in self.nodes}
        return Round(0, answers, {node: {"applied_index": index} for node, index in indexes.items() if index}, errors)

    def close(self):
        pass


def always(value):
    return lambda node, at_s: value


def until(end_s, value, then=0, nodes=("n2",)):
    return lambda node, at_s: value if node in nodes and at_s < end_s else then


ALL = ("n1", "n2", "n3")
FOREVER = 1e9


class IdleCluster:
    def __init__(self, spec, path, monkeypatch, *, without=(), keys=(0,)):
        self.waiter, self.has_crash = VirtualWaiter(), False
        self.nodes, self.recorder, workload = Nodes(self.waiter), Recorder(path, self.waiter), workload_of(spec)(1, 1)
        monkeypatch.setattr(module, "Asker", lambda *_: self.nodes)
        config = RunConfig(seed=1, recovery_timeout_s=RECOVERY_S)
        plan = SimpleNamespace(workload=workload, config=config, system=SimpleNamespace(start_timeout_s=0))
        self.observer = module.Observer(
            plan, None, self.recorder, self.waiter, sender_of(workload, self.waiter), bool, lambda: self.has_crash
        )
        self.observer.start(Settings(SETTLE_S, CATCH_UP_S, workload.query_rules, UNUSED), without=without)
        self.observer.ask_about(keys)

    def begin(self, step, **behaviour):
        if step is not SurvivalStep.LOAD:
            self.watch(SurvivalStep.LOAD, at_once=True)
        self.waiter.advance(1)
        vars(self.nodes).update(behaviour, step_s=self.waiter.now_s())
        return self.observer.begin(step)

    def watch(self, step, *, at_once=False, **behaviour):
        """Return the result, and the seconds that it took."""
        return self.observer.watch(self.begin(step, **behaviour), at_once=at_once).result, self.nodes.since_step_s

    def recorded(self):
        return [op.result for op in self.recorder.live.history()]


@pytest.fixture
def start(request, tmp_path, monkeypatch):
    """There is a round about every second. The extra microsecond keeps it clear of the limits."""
    monkeypatch.setattr(module, "MIN_PAUSE_S", 1.000001)
    monkeypatch.setattr(module, "MAX_PAUSE_S", 1.000001)

    def start(spec, **options):
        idle = IdleCluster(spec, tmp_path / "history.jsonl", monkeypatch, **options)
        request.addfinalizer(idle.recorder.close)
        return idle

    return start


def about(seconds):
    return pytest.approx(seconds, abs=0.01)


SOUND = {
    "late effects of commands get some time": (Open, SurvivalStep.LOAD, {}, 2),
    "unless nothing follows": (Open, SurvivalStep.LOAD, {"at_once": True}, 0),
    "and more after each effect": (Open, SurvivalStep.LOAD, {"answer": until(1, 7, nodes=ALL)}, 3),
    "a linearizable answer needs no time after a restart": (Open, SurvivalStep.RESTART, {}, 0),
    "a local one does": (OpenLocal, SurvivalStep.RESTART, {}, 2),
    "but not after a change of leader": (OpenLocal, SurvivalStep.LEADER_CHANGE, {}, 0),
    "a node may apply its log": (OpenLocal, SurvivalStep.LEADER_CHANGE, {"applied": until(1, 4, 5)}, 1),
    "but not for ever": (OpenLocal, SurvivalStep.LEADER_CHANGE, {"applied": until(FOREVER, 4, 5)}, SETTLE_S),
    "a follower need not answer": (Open, SurvivalStep.LOAD, {"answer": until(FOREVER, SILENT)}, 2),
    "but a local query waits for it": (OpenLocal, SurvivalStep.LOAD, {"answer": until(FOREVER, SILENT)}, SETTLE_S),
    "a node that answered before the step is awaited": (Open, SurvivalStep.RESTART, {"answer": until(5, SILENT)}, 5),
    "but only for its time to catch up": (Open, SurvivalStep.RESTART, {"answer": until(FOREVER, SILENT)}, CATCH_UP_S),
    "the whole cluster may start slowly": (Open, SurvivalStep.RESTART, {"answer": until(40, SILENT, nodes=ALL)}, 40),
    "a stale local answer may pass": (ModelledLocal, SurvivalStep.RESTART, {"answer": until(4, 7)}, 4),
}


@pytest.mark.parametrize("case", SOUND)
def test_sound_nodes_get_the_time_that_they_need_and_no_more(start, case):
    spec, step, behaviour, seconds = SOUND[case]
    idle = start(spec)
    assert idle.watch(step, **behaviour) == (Result.SAME, about(seconds))
    assert idle.observer.is_over is False


@pytest.mark.parametrize(
    ("spec", "behaviour", "result", "seconds", "is_over"),
    [
        (Open, {"answer": always(7)}, Result.DIFFERENT, SETTLE_S, False),
        (Open, {"answer": until(FOREVER, 7)}, Result.DIVERGED, SETTLE_S, True),
        (OpenLocal, {"answer": until(FOREVER, 7), "applied": until(FOREVER, 4, 5)}, Result.BEHIND, CATCH_UP_S, False),
        (Open, {"answer": always(SILENT)}, Result.UNANSWERED, START_S + 4 * CATCH_UP_S, False),
        (Modelled, {"answer": always(7)}, Result.UNEXPLAINED, 0, True),
        (ModelledLocal, {"answer": always(7)}, Result.UNEXPLAINED, 2 * SETTLE_S, True),
    ],
)
def test_a_lasting_difference_ends_the_stage_and_a_proved_one_the_check(
    start, spec, behaviour, result, seconds, is_over
):
    idle = start(spec)
    assert idle.watch(SurvivalStep.RESTART, **behaviour) == (result, about(seconds))
    assert idle.observer.is_over is is_over


@pytest.mark.parametrize(("has_trouble", "result"), [(False, Result.DIVERGED), (True, Result.BEHIND)])
def test_after_trouble_of_the_machine_a_node_without_an_index_may_only_be_behind(start, has_trouble, result):
    idle = start(OpenLocal)
    if has_trouble:
        idle.recorder.nemesis("stood-still", {"for_s": 5.0})
    assert idle.watch(SurvivalStep.LOAD, answer=until(FOREVER, 7), applied=always(None))[0] is result


def test_a_query_that_lost_its_answer_is_asked_for_twice_the_longest_limit(start):
    assert start(Open, keys=[0, 1]).watch(SurvivalStep.RESTART, unanswered={1}) == (
        Result.UNANSWERED,
        about(2 * CATCH_UP_S),
    )


def test_wrong_answers_that_never_settle_get_twice_that_time(start):
    def in_turns(node, at_s):
        return int(node == ALL[round(at_s) % 3])

    assert start(ModelledLocal).watch(SurvivalStep.RESTART, answer=in_turns) == (
        Result.UNSETTLED,
        about(4 * CATCH_UP_S),
    )


def test_nodes_without_a_duty_and_queries_without_an_answer_after_the_load_are_left_out(start):
    idle = start(Open, keys=[0, 1], without=["n2"])
    idle.watch(SurvivalStep.LOAD, unanswered={1})
    idle.observer.watch(idle.observer.begin(SurvivalStep.RESTART))
    assert (idle.nodes.nodes, [asked.key for asked in idle.nodes.asked]) == (["n1", "n3"], [0])


def test_of_too_many_queries_those_about_the_unused_object_are_kept(start, monkeypatch):
    monkeypatch.setattr(module, "MAX_QUERIES", 1)
    idle = start(Open, keys=range(20))
    idle.watch(SurvivalStep.LOAD)
    assert [asked.key for asked in idle.nodes.asked] == [UNUSED]


@pytest.mark.parametrize(("answer", "is_over"), [(always(0), False), (until(FOREVER, SILENT), True)])
def test_a_crash_is_searched_for_only_after_an_error_and_ends_the_check(start, answer, is_over):
    idle = start(Open)
    idle.has_crash = True
    assert idle.watch(SurvivalStep.RESTART, answer=answer) == (Result.UNANSWERED if is_over else Result.SAME, 0)
    assert idle.observer.is_over is is_over


def test_a_crash_that_a_step_has_recorded_ends_the_check(start):
    idle = start(Open)
    stage = idle.begin(SurvivalStep.RESTART)
    idle.recorder.nemesis("crash", {"node": "n3"})
    idle.observer.watch(stage)
    assert idle.observer.is_over


@pytest.mark.parametrize(("is_interrupted", "recorded"), [(False, [0]), (True, [])])
def test_right_local_answers_become_operations_unless_the_run_is_interrupted(start, is_interrupted, recorded):
    idle = start(ModelledLocal)
    if is_interrupted:
        idle.waiter.cancel()
    idle.watch(SurvivalStep.LOAD)
    assert (idle.recorded(), idle.observer.is_over) == (recorded, is_interrupted)


def test_the_model_learns_of_further_commands(start):
    idle = start(ModelledLocal)
    idle.watch(SurvivalStep.LOAD)
    add = frozen(Invocation("add", 0, {}))
    idle.waiter.advance(1)
    idle.recorder.invoke(0, add, "n1")
    idle.recorder.complete(0, add, "n1", "ok")
    idle.nodes.answer = always(1)
    assert idle.observer.watch(stage := idle.observer.begin(SurvivalStep.COMMANDS)).result is Result.SAME
    assert not stage.rounds[0].unexplained


@pytest.mark.parametrize(("done_s", "seconds"), [(4, 4), (FOREVER, START_S + 2 * 5)])
def test_the_answers_of_an_experiment_are_only_watched(start, done_s, seconds):
    idle = start(Modelled)
    control = idle.begin(SurvivalStep.CONTROL, answer=always(7))
    idle.observer.watch_until(control, lambda: control.watched_s >= done_s, 5)
    assert (idle.recorded(), control.last.unexplained) == ([0, 0, 0], {})
    assert idle.waiter.times.to_json()["run"] == {"a clone to change": about(seconds)}


@pytest.mark.parametrize(
    ("behaviour", "is_alive", "seconds"),
    [
        ({"applied": always(None)}, True, 0),
        ({"answer": until(3, SILENT), "applied": always(None)}, True, 3),
        ({"answer": until(FOREVER, SILENT), "applied": until(2, None, 5)}, True, 2),
        ({"answer": until(4, Refusal("no leader"), nodes=ALL)}, True, 4),
        ({"answer": always(SILENT)}, True, CATCH_UP_S),
        ({"answer": always(SILENT)}, False, 0),
    ],
)
def test_an_upgrade_goes_on_when_the_node_is_back_and_the_cluster_serves(start, behaviour, is_alive, seconds):
    idle = start(Open)
    idle.begin(SurvivalStep.UPGRADE, **behaviour)
    idle.observer.wait_for_service(SimpleNamespace(name="n2", process=lambda: SimpleNamespace(alive=is_alive)))
    assert idle.nodes.since_step_s == about(seconds)
