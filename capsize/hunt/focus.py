"""Decides what each trial of a hunt on real nodes plays: scenarios (`scenario_runs.py`) or faults (`fault_runs.py`)."""

from collections.abc import Collection
from dataclasses import dataclass, replace
from enum import Enum, auto

from capsize.hunt.deck import Slot
from capsize.hunt.fault_runs import play_faults
from capsize.hunt.scenario_runs import ScenarioRuns
from capsize.hunt.search import GENERATION_SIZE
from capsize.hunt.tried import Tried
from capsize.nemesis.faults import choose
from capsize.run.plan.scenarios import split_kinds
from capsize.suite.trial import Trial


class Turn(Enum):
    """What a trial plays: generated scenarios, those of a default run, those of --faults, or random faults."""

    GENERATED = auto()
    WRITTEN = auto()
    NAMED = auto()
    FAULTS = auto()


WITH_GENERATED = (
    *(Turn.GENERATED, Turn.WRITTEN, Turn.GENERATED, Turn.FAULTS),
    *(Turn.GENERATED, Turn.GENERATED, Turn.FAULTS, Turn.GENERATED),
)
WITH_WRITTEN = (Turn.FAULTS, Turn.WRITTEN, Turn.FAULTS, Turn.FAULTS)
WITH_NAMED = (Turn.FAULTS, Turn.NAMED, Turn.FAULTS, Turn.FAULTS)
"""The turns of a hunt's trials, by the scenarios that it has."""
RETRY_EVERY = 4
"""Every n-th generation also tries what was left out, because that may have failed by bad luck."""


@dataclass(frozen=True, slots=True)
class Focus:
    """Chooses the trials for the testbed of `scenarios`; `outages` come beside the faults of that testbed."""

    scenarios: ScenarioRuns
    outages: tuple[str, ...] = ()

    def choose(self, seed: int, number: int, hunt_seed: int, tried: Tried, running: Collection[Trial] = ()) -> Trial:
        """Return the trial with this `seed`, which has this `number` among the hunt's trials on real nodes."""
        runs, generation = self.scenarios, number // GENERATION_SIZE
        is_retry = generation % RETRY_EVERY == RETRY_EVERY - 1
        named, faults = split_kinds(choose(runs.nodes.base.faults or ("none",)))
        turns: tuple[Turn, ...] = (Turn.FAULTS,)
        if named and not runs.nodes.base.then:
            turns = WITH_NAMED if faults else (Turn.NAMED,)
        elif runs.generated and (is_retry or not tried.generated.is_futile):
            turns = tuple(turn for turn in WITH_GENERATED if runs.written or turn != Turn.WRITTEN)
        elif runs.written:
            turns = WITH_WRITTEN
        rounds, index = divmod(number, len(turns))
        turn = turns[index]
        slot = Slot(seed, rounds * turns.count(turn) + turns[:index].count(turn), hunt_seed)  # no turn skips a card
        if turn == Turn.GENERATED:
            return runs.play_generated(slot, tried, running)
        if is_retry:
            tried = replace(tried, left_out_faults={}, left_out_workloads={})
        if turn == Turn.WRITTEN:
            return runs.play_written(slot, tried)
        if turn == Turn.NAMED:
            return runs.play_named(slot, tried, named)
        return play_faults(runs.nodes, self.outages, slot, tried, is_early=not generation)
