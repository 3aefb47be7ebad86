"""The runs of scripts: each as it is, and then with each single fault at each decision (docs/reference/scripts.md)."""

import os
from collections.abc import Iterable, Iterator
from itertools import chain, islice, zip_longest
from pathlib import Path
from typing import Any

from capsize.history.store import read_given
from capsize.nemesis.schedule import Schedule
from capsize.run.testbeds.simulated import SimulatedCore
from capsize.run.trial import ScriptTrial, Trial
from capsize.simulator.generator import words_for
from capsize.simulator.scripts.parser import Script, named_script, own_scripts, parse
from capsize.simulator.scripts.player import Scripted
from capsize.simulator.scripts.single_faults import single_faults

ALL = "all"
"""Stands for all scripts that come with capsize."""
MAX_PROMISING = 48
"""A hunt begins with this many single faults of each script that marks lines: slow cores make 100 runs a minute."""


def load_scripts(names: str) -> list[Script]:
    """Return scripts by their names, separated by commas, or the one in a file; `all` for capsize's own.

    Raises UsageError.
    """
    if names == ALL:
        return list(own_scripts().values())
    if names_file(names):
        return [parse(read_given(Path(names), "--scripts"), Path(names).name)]
    return [named_script(name, "--scripts") for name in names.split(",")]


def names_file(names: str) -> bool:
    """Return whether the value of --scripts is a file, not a list of names."""
    path = Path(names)
    is_file = os.path.isfile(names)  # noqa: PTH113 (`Path.is_file` raises for a long list)
    return is_file or bool(path.suffix) or len(path.parts) > 1


def playable_scripts(testbed: SimulatedCore, scripts: Iterable[Script]) -> list[Script]:
    """Return the scripts without changes of members if the core knows none."""
    return [script for script in scripts if not script.changes_members or "members" in testbed.hello.requests]


def plain_trials(testbed: SimulatedCore, script: Script) -> list[ScriptTrial]:
    """Return the runs of a script without a fault: with the last values of the core's settings, and with the first."""
    values = testbed.hello.settings.items()
    settings = [{name: some[index] for name, some in values} | dict(testbed.fixed) for index in (-1, 0)]
    different = settings[: 1 if settings[0] == settings[1] else 2]
    return [_trial(testbed, script, core, {}, seed) for seed, core in enumerate(different)]


def trials_of(testbed: SimulatedCore, script: Script, *, promising: bool = False) -> Iterator[ScriptTrial]:
    """Yield all runs of a script, the most promising first; the seed of each is its index.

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
    for seed, (trial, fault) in enumerate(islice(every, min(weak, MAX_PROMISING) if promising else None), len(plain)):
        yield _trial(testbed, script, trial.options["options"], fault, seed)


def promising(testbed: SimulatedCore) -> Iterator[ScriptTrial]:
    """Yield all scripts as they are, and then their promising runs with a fault, in turn.

    Yields nothing if the user chose faults or sizes.
    """
    if testbed.nodes is not None or testbed.operations is not None or testbed.words != words_for(testbed.hello):
        return iter(())
    scripts = sorted(playable_scripts(testbed, own_scripts().values()), key=lambda script: not script.weak)
    return in_turn(trials_of(testbed, script, promising=True) for script in scripts)


def in_turn(scripts: Iterable[Iterable[ScriptTrial]]) -> Iterator[ScriptTrial]:
    """Yield the first run of each script, then the second of each, and so on: a short budget meets all scripts."""
    return filter(None, chain.from_iterable(zip_longest(*scripts)))


def played(testbed: SimulatedCore, trial: Trial) -> Scripted:
    """Simulate the trial of a script; return the finished run."""
    run = testbed.run_unchecked(trial)
    assert isinstance(run, Scripted)
    return run


def _trial(
    testbed: SimulatedCore, script: Script, core: dict[str, Any], faults: dict[int, int], seed: int
) -> ScriptTrial:
    fresh = testbed.hello.fresh_numbers and script.changes_members
    sized = script.with_fresh_numbers() if fresh else script
    options: dict[str, Any] = {
        "nodes": sized.nodes,
        "voters": sized.voters,
        "options": core,
        "network_ms": [1.0, 1.0],
        "disk_ms": [0.2, 0.2],
        "together_ms": 0.001,
        "load": {"clients": 0, "patience_ms": 5_000.0, "tries": 2 if "repeated" in testbed.hello.accepts else 1},
        "script": script.name,
        "text": script.text if "values" in testbed.hello.accepts else script.text_without_deletes,
        "wrong": {str(index): choice for index, choice in faults.items()},
        **({"fresh_numbers": True} if fresh else {}),
    }
    return ScriptTrial(seed, options, Schedule((), 0))
