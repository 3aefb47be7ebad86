"""The options of `simulate` that say which runs to make, and the command that repeats one of them."""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path
from typing import Any

from capsize.api.listener import Listener
from capsize.api.run_config import parse_faults, seed_or_random
from capsize.cluster.loading.find import load
from capsize.config import check_between, parse_options
from capsize.credentials import refuse_masked
from capsize.errors import UsageError
from capsize.raft.mutants import UnknownMutant, find
from capsize.run.testbeds.scripts import in_turn, load_scripts, names_file, playable_scripts, trials_of
from capsize.run.testbeds.simulated import SimulatedCore, simulated_testbed
from capsize.run.trial import ScriptTrial, Trial, read_trial
from capsize.simulator.nemesis.supported import load as load_schedule

REFERENCE = "raft"
"""The value of `core` that stands for the reference Raft."""
MAX_RUNS = 1_000_000
MAX_NODES = 15


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """The arguments of `simulate` with these names. Raises UsageError if they do not fit together."""

    runs: int | None
    seed: int | None
    nodes: int | None
    operations: int | None
    core: str
    system: str | None
    opt: Sequence[str]
    faults: str | None
    mutant: Sequence[str]
    schedule: Path | None
    trial: Path | None
    scripts: str | None

    def __post_init__(self) -> None:
        for flag, number, most in (
            ("--runs", self.runs, MAX_RUNS),
            ("--nodes", self.nodes, MAX_NODES),
            ("--operations", self.operations, None),
        ):
            if number is not None:
                check_between(flag, number, 1, most)
        shaping = (self.nodes, self.operations, self.faults, self.schedule, self.trial)
        if self.scripts and any(value is not None for value in shaping):
            raise UsageError(
                "--scripts: cannot be combined with --nodes, --operations, --faults, --schedule or --trial"
            )
        if self.system and self.core != REFERENCE:
            raise UsageError("--system: cannot be combined with --core")
        if self.mutant and (self.system or self.core != REFERENCE):
            raise UsageError("--mutant: works only with the reference Raft, without --core and --system")
        try:
            find(self.mutant)
        except UnknownMutant as error:
            raise UsageError(f"--mutant: {error}") from None

    @property
    def settings(self) -> Mapping[str, str]:
        """The values of --opt and --mutant. Raises UsageError."""
        return parse_options([*self.opt, f"mutant={','.join(self.mutant)}"] if self.mutant else self.opt)

    def testbed(self) -> SimulatedCore:
        """Return the testbed, with its driver started. Options that a system does not know are settings of its core."""
        settings = self.settings
        given: dict[str, Any] = {"nodes": self.nodes, "operations": self.operations}
        given["faults"] = None if self.faults is None else parse_faults(self.faults)
        if not self.system:
            return simulated_testbed(self.core, fixed=settings, **given)
        from capsize.run.testbeds.library import simulated_library

        own = {name: value for name, value in settings.items() if name in load(self.system).options}
        fixed = {name: value for name, value in settings.items() if name not in own}
        return simulated_library(self.system, own, fixed=fixed, **given)

    def trials(self, testbed: SimulatedCore, listener: Listener) -> list[Trial]:
        """Return the runs to make."""
        if self.scripts:
            listener.status("playing the scripts without faults")
            return _of_scripts(self.scripts, testbed, self.seed, self.runs)
        if self.trial:
            trials = [_read(self.trial, testbed)]
        else:
            first = seed_or_random(self.seed)
            trials = [testbed.generate(number) for number in range(first, first + (self.runs or 1))]
        return trials if self.schedule is None else [_following(self.schedule, testbed, each) for each in trials]

    def command(self, testbed: SimulatedCore, trial: Trial) -> str:
        """Return the command that repeats one of the runs."""
        flags: dict[str, object] = {"--system": self.system or None}
        flags["--core"] = None if self.core == REFERENCE else self.core
        flags |= {"--trial": self.trial} if self.trial else {"--seed": trial.seed}
        if self.scripts and isinstance(trial, ScriptTrial):
            flags["--scripts"] = self.scripts if names_file(self.scripts) else trial.script_name
        flags |= {"--nodes": self.nodes, "--operations": self.operations}
        flags |= {"--faults": self.faults, "--schedule": self.schedule}
        quirk = trial.options.get("options", {}).get("quirk") if testbed.hello.quirks and not self.trial else None
        if quirk and "quirk" not in self.settings:  # with further quirks, the seed may choose another one
            flags["--opt"] = f"quirk={quirk}"
        pairs = [*flags.items(), *(("--opt", each) for each in self.opt), *(("--mutant", each) for each in self.mutant)]
        words = (str(word) for flag, value in pairs if value is not None for word in (flag, value))
        return shlex.join(["capsize", "simulate", *words])


def _read(path: Path, testbed: SimulatedCore) -> Trial:
    """Return the trial in a file, with the settings that the user fixed."""
    trial = read_trial(path)
    trial = testbed.fixing(trial)
    refuse_masked(trial.options["options"])
    return trial


def _of_scripts(words: str, testbed: SimulatedCore, seed: int | None, runs: int | None) -> list[Trial]:
    """Return the runs of scripts, in turn: all, the first `runs`, or those from a seed on."""
    scripts = playable_scripts(testbed, load_scripts(words))
    if not scripts:
        raise UsageError("--scripts: these scripts change the members, which the driver does not support")
    if seed is None:
        return list(islice(in_turn(trials_of(testbed, script) for script in scripts), runs))
    seeds = range(seed, seed + (runs or 1))
    chosen = ([trial for trial in trials_of(testbed, script) if trial.seed in seeds] for script in scripts)
    trials: list[Trial] = list(islice(in_turn(chosen), runs))
    if not trials:
        raise UsageError(f"--seed: the scripts have no run {seed}")
    return trials


def _following(path: Path, testbed: SimulatedCore, trial: Trial) -> Trial:
    names = [f"n{number}" for number in range(1, trial.options["nodes"] + 1)]
    return replace(trial, schedule=load_schedule(path, names, testbed.hello.failpoints))
