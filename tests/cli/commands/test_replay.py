"""The faults that are left after shrinking are listed in words."""

from __future__ import annotations

from capsize.cli.commands.replay import step_in_words
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import Step
from capsize.nemesis.trigger import BecomesLeader


def test_a_fault_that_may_end_early_is_one_phrase_before_its_json() -> None:
    step = Step(3, 4, "kill", 0, Kill("leader"), until=BecomesLeader())
    assert step_in_words(step) == (
        'at 3 s for 4 s, or until a node becomes leader  {"fault": "kill", "target": "leader"}'
    )
