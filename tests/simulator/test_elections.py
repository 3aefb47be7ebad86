"""Two leaders in one term: the verdict says how both could be elected."""

from typing import Any

import pytest
from primary_core import HELLO, Primary

from capsize.history.verdict import Axis
from capsize.nemesis.schedule import Schedule, parse
from capsize.simulator.batch import SideBySide
from capsize.simulator.checks.checkers import check_simulation
from capsize.simulator.drivers.core import about_from
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings

CRASH = '{"steps": [{"at_s": 0.1, "duration_s": 0.05, "fault": {"fault": "kill", "target": "n2"}}]}'


class Generous(Primary):
    """Node 1 stands for election at once, node 3 after 0.3 s, both in term 1. Node 2 votes for every candidate."""

    def __init__(self, *, asks: bool = True) -> None:
        super().__init__()
        self.asks = asks

    def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
        if word == "boot":
            super()._answer(number, now, word, *given)
            return {"state": {"role": "follower", "term": 0}, "wake": {1: 1_000, 3: 300_000}.get(given[0]["name"])}
        if word == "tick" and self.asks:
            return {"do": [["send", 2, "vote?", "Vote"]], "state": {"role": "candidate", "term": 1}}
        if word == "message" and "vote?" in given:
            return {"do": [["send", given[0], "yes", "Voted"]], "state": {"role": "follower", "term": 1}}
        if word == "tick" or "yes" in given:
            return {"do": [["send", 2, "I lead", "Append"]], "state": {"role": "leader", "term": 1}}
        return {}


@pytest.mark.parametrize(
    ("asks", "steps", "why"),
    [
        (True, '{"steps": []}', "n2 seems to have voted for both, without a restart in between."),
        (True, CRASH, "n2 seems to have voted for both, before and after a restart: check that votes are on disk"),
        (False, '{"steps": []}', "n1 led after it had heard from no other node, but a majority needs 1 of them."),
    ],
)
def test_the_verdict_says_how_two_nodes_could_lead_one_term(asks: bool, steps: str, why: str) -> None:
    schedule: Schedule = parse(steps, where="test")
    settings = Settings(1, 3, 1.0, load=Load(1, 1.0), schedule=schedule)
    starts = [lambda handle: Run(settings, about_from(HELLO), handle=handle)]
    (run,) = SideBySide(lambda: Generous(asks=asks)).execute(starts)
    verdict = check_simulation(run)
    (anomaly,) = (one for one in verdict.anomalies if one.name == "two-leaders-in-a-term")
    assert why in anomaly.because[0]
    assert anomaly.because[0] in verdict.axes[Axis.SAFETY].because
