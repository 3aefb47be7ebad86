"""A bare history must test the timers and events of its class, and must not skip far beyond them."""

import pytest
from timed_histories import Story

from capsize.analysis.analyze import analyze_history
from capsize.analysis.consistency_model import ConsistencyModel
from capsize.checker.assumptions.fit import FIGURE
from capsize.checker.linearizability import Linearizability
from capsize.checker.spec.model import model_of
from capsize.spec import Spec, command, query


class Lamp(Spec):
    def __init__(self):
        self.state = "new"

    @command
    def light(self):
        self.state = "on"
        self.after(1, self.dim, late=1)
        self.emit("on")

    def dim(self):
        self.state = "off"

    @query
    def read(self):
        return self.state


def check(story):
    model = model_of(Lamp)()
    return analyze_history(story.history(), [ConsistencyModel("Lamp", [Linearizability(model)], model)])


def lit():
    return Story().call(1, "light").call(1.5, "read", result="on")


def dimmed():
    return lit().call(3, "read", result="off")


@pytest.mark.parametrize(
    ("story", "valid"),
    [
        (lit(), "unknown"),
        (dimmed(), True),
        (dimmed().watch(4, 1, None, outcome="fail"), "unknown"),
        (dimmed().watch(4, 1, [[1, "on"]]), True),
        (dimmed().skip(4, 90_000).call(5, "read", result="new"), "unknown"),
        (dimmed().skip(4, 90_000).call(5, "read", result="new").line(0, "liveness"), False),
        (dimmed().skip(4, 2).call(5, "read", result="new"), False),
        (dimmed().skip(0, 90_000).call(5, "read", result="new"), False),
        (dimmed().skip(6, 90_000).call(5, "read", result="new"), False),
        (lit().skip(2, 90_000).call(3, "read", result="on").call(9, "read", result="on"), False),
    ],
)
def test_the_verdict_needs_a_fair_test(story, valid):
    assert check(story).valid == valid


def test_a_late_timer_is_not_explained_by_stale_reads():
    verdict = check(lit().call(9, "read", result="on"))
    assert [anomaly.name for anomaly in verdict.anomalies] == ["late-timer"]
    assert FIGURE not in verdict.figures
