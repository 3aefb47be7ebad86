"""Which answers of the idle cluster the model blames, and which of them become operations of the history."""

import pytest
from answering import asker_of
from virtual_time import VirtualWaiter

from capsize.checker.survival.stages import Refusal, Round, Settings, frozen
from capsize.config import RunConfig
from capsize.history.operation import Invocation
from capsize.history.recorder import Recorder
from capsize.spec import Spec, command, query
from capsize.test.survival.modelled import ModelledAnswers
from capsize.test.survival.recorded import RecordedRequests
from capsize.workloads.framework.spec_workload import workload_of

UNUSED = 9


class Counter(Spec):
    def __init__(self):
        self.total = 0

    @command
    def add(self):
        self.total += 1

    @query
    def get(self):
        return self.total

    @query(local=True)
    def peek(self):
        return self.total

    @query(local=True)
    def metrics(self): ...


def asking(f, key=0):
    return frozen(Invocation(f, key, {}))


GET, PEEK = asking("get"), asking("peek")


class IdleCluster:
    """The counter 0 is at 1. The nodes repeat the answers of the latest round."""

    def __init__(self, path, **config):
        workload, self.clock = workload_of(Counter)(1, 1), VirtualWaiter()
        self.recorder = Recorder(path, self)
        requests = RecordedRequests(asker_of(self.send, workload, self.recorder), self.recorder, workload)
        settings = Settings(5.0, 15.0, workload.query_rules, unused=UNUSED)
        self.answers = ModelledAnswers(workload.model(), settings, requests, self, RunConfig(seed=1, **config))
        self.add_operation("add")

    def now_ns(self):
        self.clock.advance(0.001)
        return self.clock.now_ns()

    def send(self, node, op):
        self.sent.append((op.f, node))
        return self.latest.answers[frozen(op)][node]

    def add_operation(self, f, result=None, outcome="ok"):
        process = self.recorder.outcomes.total()
        self.recorder.invoke(process, asking(f), "n1")
        self.recorder.complete(process, asking(f), "n1", outcome, result=result)
        self.answers.after_commands()

    def judge(self, answers):
        """Each query has a list of answers, from n1 on."""
        by_node = {asked: dict(zip(("n1", "n2", "n3"), own, strict=False)) for asked, own in answers.items()}
        self.latest = self.answers.judge(Round(0, by_node))
        return self.latest

    def record(self, *settled):
        self.sent = []
        self.answers.record(self.latest, settled)
        return self.sent


@pytest.fixture
def idle(request, tmp_path):
    cluster = IdleCluster(tmp_path / "history.jsonl", **getattr(request, "param", {}))
    yield cluster
    cluster.recorder.close()


IGNORING = pytest.mark.parametrize("idle", [{"ignores_anomalies": True}], indirect=True)


@pytest.mark.parametrize(
    ("answers", "unexplained"),
    [
        ({GET: [1, 1], PEEK: [1, 1]}, {}),
        ({GET: [1, 1], PEEK: [1, 0, 1]}, {PEEK: ["n2"]}),
        ({PEEK: [0, 1, 0]}, {PEEK: ["n1", "n3"]}),
        ({GET: [0, 1], PEEK: [1, 0]}, {GET: ["n1", "n2"]}),
        ({GET: [1, Refusal("busy")]}, {}),
        ({asking("get", UNUSED): [7]}, {}),
    ],
)
def test_wrong_answers_are_traced_to_their_nodes_but_prove_nothing_yet(idle, answers, unexplained):
    heard = idle.judge(answers)
    assert (heard.unexplained, heard.undecided, idle.answers.is_refuted) == (unexplained, (), False)


def test_an_answer_is_judged_again_when_it_or_its_object_has_changed(idle):
    assert idle.judge({PEEK: [0]}).unexplained
    assert not idle.judge({PEEK: [1]}).unexplained
    idle.add_operation("add")
    assert idle.judge({PEEK: [1]}).unexplained


def test_a_right_local_answer_is_recorded_once_from_one_node(idle):
    idle.judge({GET: [1, 1], PEEK: [1, 1], asking("metrics"): [3, 4]})
    assert (idle.record(), idle.record()) == ([("peek", "n1")], [])


def test_a_stale_local_answer_is_recorded_only_when_it_has_settled(idle):
    idle.judge({GET: [1, 1], PEEK: [1, 0]})
    assert (idle.record(), idle.answers.is_refuted) == ([], False)
    assert (idle.record(PEEK), idle.answers.is_refuted) == ([("get", "n1"), ("peek", "n1"), ("peek", "n2")], True)


def test_a_node_that_catches_up_just_before_its_answer_is_recorded_is_not_blamed(idle):
    idle.judge({PEEK: [0]}).answers[PEEK]["n1"] = 1
    assert (idle.record(PEEK), idle.answers.is_refuted) == ([("peek", "n1")], False)


def test_such_a_node_hides_no_wrong_answer_about_another_object(idle):
    idle.judge({PEEK: [0], asking("peek", 1): [3]}).answers[PEEK]["n1"] = 1
    idle.record(PEEK, asking("peek", 1))
    assert idle.answers.is_refuted


def test_once_a_node_has_shown_an_uncertain_command_the_others_must_follow(idle):
    idle.add_operation("add", outcome="info")
    assert not idle.judge({PEEK: [2, 1]}).unexplained
    idle.record()
    assert idle.judge({PEEK: [2, 1]}).unexplained == {PEEK: ["n2"]}
    idle.record(PEEK)
    assert idle.answers.is_refuted


def test_the_first_refuted_object_ends_the_judging(idle):
    idle.add_operation("get", 5)
    heard = idle.judge({PEEK: [1], asking("peek", 1): [3]})
    assert (heard.unexplained, heard.undecided, idle.answers.is_refuted) == ({}, (), True)


@IGNORING
def test_an_object_with_an_ignored_anomaly_is_undecided_and_the_others_are_still_judged(idle):
    idle.add_operation("get", 5)
    idle.judge({PEEK: [0]})
    heard = idle.judge({PEEK: [1], asking("peek", 1): [3]})
    assert (heard.unexplained, heard.undecided) == ({asking("peek", 1): ["n1"]}, (0,))
    assert (idle.record(), idle.answers.is_refuted) == ([], False)
    idle.record(asking("peek", 1))
    assert idle.answers.is_refuted


@pytest.mark.parametrize("of_history", [True, "unknown"])
def test_answers_that_are_too_hard_for_the_model_are_neither_blamed_nor_recorded(idle, of_history):
    idle.answers.model.explains = lambda key, answers=(), now_ns=0: "unknown" if answers else of_history
    heard = idle.judge({PEEK: [0]})
    assert (heard.unexplained, heard.undecided, idle.record(), idle.answers.is_refuted) == ({}, (0,), [], False)


def test_all_nodes_are_blamed_for_answers_that_are_wrong_only_together(idle):
    idle.answers.model.explains = lambda key, answers=(), now_ns=0: len(answers) < 3
    assert idle.judge({GET: [1], PEEK: [2, 3]}).unexplained == {PEEK: ["n1", "n2"]}
