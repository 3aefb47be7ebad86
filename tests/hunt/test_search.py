"""Generations of a hunt: the same whoever carries them out, and from wherever they go on."""

import json
from dataclasses import replace

from capsize.analysis.coverage_point import CoveragePoint
from capsize.hunt.search import GENERATION_SIZE, Search, as_stored
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.schedule import Schedule, Step
from capsize.nemesis.trigger import trigger_from_json
from capsize.run.trial import Trial
from capsize.seed import stream


class Table:
    """A simulator without runs."""

    nodes = 3  # with a chosen size, a hunt plays no scripts

    def generate(self, seed: int) -> Trial:
        rng = stream(seed, "table")
        steps = tuple(
            Step(n + rng.random(), 1.0, "kill", n, FAULTS["kill"]("leader")) for n in range(rng.randint(1, 4))
        )
        return Trial(seed, {"nodes": rng.randint(1, 7)}, Schedule(steps, seed))

    def execute(self, trial: Trial) -> tuple[CoveragePoint, ...]:
        return CoveragePoint(f"size: {trial.options['nodes']} nodes"), CoveragePoint(
            f"{len(trial.schedule.steps)} faults"
        )


def generation(search, number):
    return [search.trial(number * GENERATION_SIZE + index) for index in range(GENERATION_SIZE)]


def test_a_drawn_trial_has_the_name_that_it_has_after_an_interruption() -> None:
    class WaitsForALeader(Table):
        def generate(self, seed: int) -> Trial:
            trial = super().generate(seed)
            until = replace(trigger_from_json({"leader": "any"}), delay_ms=1377)  # written as 1377, read as 1377.0
            return replace(trial, schedule=Schedule((replace(trial.schedule.steps[0], until=until),), seed))

    for trial in map(as_stored, generation(Search(7, WaitsForALeader()), 0)):
        assert Trial.from_json(json.loads(json.dumps(trial.to_json()))).name == trial.name


def test_a_trial_follows_from_the_seed_and_its_position() -> None:
    trials = generation(Search(7, Table()), 1)
    assert len({trial.name for trial in trials}) == GENERATION_SIZE
    assert trials[5] == Search(7, Table()).trial(GENERATION_SIZE + 5) != Search(8, Table()).trial(GENERATION_SIZE + 5)


def test_the_library_gets_its_share_and_the_other_trials_are_numbered_without_gaps() -> None:
    search = Search(7, Table())
    numbers = [search.test_number(position) for position in range(100)]
    assert [number for number in numbers if number is not None] == list(range(70))


def test_an_interrupted_hunt_goes_on_as_if_nothing_had_happened() -> None:
    table = Table()
    whole, interrupted = Search(7, table), Search(7, table)
    for search in (whole, interrupted):
        search.learn([table.execute(trial) for trial in generation(search, 0)])
    resumed = Search(7, table)
    resumed.restore(list(interrupted.lines()))
    assert resumed.learned == 1
    assert generation(resumed, 1) == generation(whole, 1)
    for search in (whole, resumed):
        search.learn([table.execute(trial) for trial in generation(search, 1)])
    assert list(resumed.lines()) == list(whole.lines())
