"""Nodes that flood each other with messages: the run ends early, and only an endless flood is held against a core."""

from typing import Any

import pytest
from primary_core import HELLO, Primary

from capsize.history.verdict import Verdict
from capsize.simulator.batch import SideBySide
from capsize.simulator.checks.checkers import check_simulation
from capsize.simulator.checks.message_flood import CHECK_INTERVAL_US, USUAL_PER_S, Flood, Traffic
from capsize.simulator.drivers.core import about_from
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings


class Quarrel(Primary):
    """Nodes 2 and 3 answer each "no" with two, until they have sent `most`."""

    def __init__(self, most: float) -> None:
        super().__init__()
        self.left = most

    def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
        answer, name = super()._answer(number, now, word, *self._without_quarrel(given, word)), self.nodes[number].name
        noes = 1 if word == "boot" and name == 2 else 2 * given.count("no") if word == "message" else 0
        if noes and self.left > 0:
            self.left -= noes
            answer = {**answer, "do": [*answer.get("do", ()), *[["send", 5 - name, "no", "Refusal"]] * noes]}
        return answer

    @staticmethod
    def _without_quarrel(given: tuple[Any, ...], word: str) -> list[Any]:
        if word != "message":
            return list(given)
        pairs = zip(given[::2], given[1::2], strict=True)
        return [item for pair in pairs if pair[1] != "no" for item in pair]


def execute(core: Primary) -> tuple[Run, Verdict]:
    settings = Settings(1, 3, 2.0, load=Load(10, 200.0))
    (run,) = SideBySide(lambda: core).execute([lambda handle: Run(settings, about_from(HELLO), handle=handle)])
    return run, check_simulation(run)


def test_nodes_that_refuse_each_other_without_end_did_not_recover() -> None:
    run, verdict = execute(Quarrel(float("inf")))
    (anomaly,) = verdict.anomalies
    assert anomaly.name == "did-not-recover"
    assert "Refusal messages within 50 ms" in anomaly.because[0]
    assert run.now < 2_000_000, "it would take minutes to carry out the rest"


def test_a_flood_that_ends_is_not_held_against_a_core() -> None:
    run, verdict = execute(Quarrel(5_000))
    assert verdict.valid is True, verdict.axes
    assert run.now < 2_000_000, "the faults ended early"


def test_a_heartbeat_every_millisecond_is_no_flood() -> None:
    traffic = Traffic(rate=100)
    for _ in range(1_000):
        traffic.sent[1, 2, "Heartbeat"] = CHECK_INTERVAL_US // 1_000
        traffic.check()
    traffic.sent[1, 2, "Heartbeat"] = 3 * USUAL_PER_S
    with pytest.raises(Flood, match="n1 sent n2 4,500 Heartbeat messages within 50 ms"):
        traffic.check()
