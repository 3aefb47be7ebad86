"""The runs of scripts: each as it is, and then with each single fault at each place (docs/scripts.md)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain, islice, zip_longest
from pathlib import Path
from typing import Any

from capsize.campaign.testbeds.simulated import SimulatedCore, driver
from capsize.campaign.trial import Trial
from capsize.history.store import read_given
from capsize.nemesis.schedule import Schedule
from capsize.simulator.scripts.parser import Script, named_script, own_scripts, parse
from capsize.simulator.scripts.player import Scripted
from capsize.simulator.scripts.single_faults import single_faults

ALL = "all"
"""Stands for all scripts that come with capsize."""
PROMISING = 48
"""A hunt begins with so many single faults of each script that marks lines: slow cores make 100 runs a minute."""


def chosen_scripts(words: str) -> list[Script]:
    """Return scripts by their names, separated by commas, or the one in a file; `all` for capsize's own.

    Raises UsageError.
    """
    if words == ALL:
        return list(own_scripts().values())
    path = Path(words)
    if path.is_file() or path.suffix or len(path.parts) > 1:
        return [parse(read_given(path, "--scripts"), path.name)]
    return [named_script(name, "--scripts") for name in words.split(",")]


def possible(testbed: SimulatedCore, scripts: Iterable[Script]) -> list[Script]:
    """Return the scripts without changes of members if the core knows none."""
    return [script for script in scripts if not script.changes_members or "members" in testbed.says.requests]


def plain_trials(testbed: SimulatedCore, script: Script) -> list[Trial]:
    """Return the runs of a script without a fault: with the last values of the core's settings, and with the first."""
    values = testbed.says.settings.items()
    settings = [{name: some[place] for name, some in values} | dict(testbed.fixed) for place in (-1, 0)]
    different = settings[: 1 if settings[0] == settings[1] else 2]
    return [_trial(testbed, script, core, {}, seed) for seed, core in enumerate(different)]


def trials_of(testbed: SimulatedCore, script: Script, *, promising: bool = False) -> Iterator[Trial]:
    """Yield all runs of a script, the most promising first; the seed of each is its place.

    `promising`: only those without a fault, or the first with one in a line that the script marks.
    """
    plain = plain_trials(testbed, script)
    yield from plain
    if promising and not script.weak:
        return
    runs = [played(testbed, trial) for trial in plain]
    faults = zip_longest(*(single_faults(run.decisions) for run in runs))
    every = ((trial, fault) for both in faults for trial, fault in zip(plain, both, strict=True) if fault is not None)
    weak = sum(decision.alternatives for run in runs for decision in run.decisions if decision.weak)
    for seed, (trial, fault) in enumerate(islice(every, min(weak, PROMISING) if promising else None), len(plain)):
        yield _trial(testbed, script, trial.options["options"], fault, seed)


def promising(testbed: SimulatedCore) -> Iterator[Trial]:
    """Yield all scripts as they are, and then their promising runs with a fault, in turn."""
    scripts = sorted(possible(testbed, own_scripts().values()), key=lambda script: not script.weak)
    every = zip_longest(*(trials_of(testbed, script, promising=True) for script in scripts))
    return filter(None, chain.from_iterable(every))


def played(testbed: SimulatedCore, trial: Trial) -> Scripted:
    """Carry out the trial of a script; return the finished run."""
    (run,) = driver(testbed.core).execute([testbed.start(trial)])
    assert isinstance(run, Scripted)
    return run


def _trial(testbed: SimulatedCore, script: Script, core: dict[str, Any], faults: dict[int, int], seed: int) -> Trial:
    fresh = testbed.says.fresh_numbers and script.changes_members
    sized = script.with_fresh_numbers() if fresh else script
    options: dict[str, Any] = {
        "nodes": sized.nodes,
        "voters": sized.voters,
        "options": core,
        "network_ms": [1.0, 1.0],
        "disk_ms": [0.2, 0.2],
        "together_ms": 0.001,
        "load": {"clients": 0, "patience_ms": 5_000.0, "tries": 2 if "repeated" in testbed.says.accepts else 1},
        "script": script.name,
        "text": script.text,
        "wrong": {str(place): choice for place, choice in faults.items()},
        **({"fresh_numbers": True} if fresh else {}),
    }
    return Trial(seed, options, Schedule((), 0))
