"""The way to cause a finding: a test on real nodes, or a simulated trial."""

import json
import os
import shlex
from collections.abc import Callable, Collection, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from capsize.class_loader import file_of, relocate, same_class
from capsize.cluster.loading.find import load, make
from capsize.config import GIVEN, MAELSTROM, RunConfig, check_between
from capsize.credentials import THEN, is_stored_as
from capsize.history.versions import check_version
from capsize.nemesis.schedule import DAY_S, Schedule, parse
from capsize.run.candidate import Candidate
from capsize.run.test import Test
from capsize.run.testbeds.library import simulated_library
from capsize.run.testbeds.simulated import SimulatedCore, simulated_testbed
from capsize.run.trial import TRIAL, Trial
from capsize.run.workers import Workers, open_workers
from capsize.simulator.drivers.reference import WORD
from capsize.test.plan.setup import Setup
from capsize.test.plan.upgrade import option_value

STATED = (
    *("system", "options", "workload", "skip_operations", "nodes", "concurrency", "rate"),
    *("timeout_s", "recovery_timeout_s", "time_limit_s", "seed"),
)
"""The fields of a config that the file always states, as a later release may have other defaults."""
UNUSED = ("name", "faults", "schedule", "pattern", "stop_at_anomaly", GIVEN)
LOAD_FIELDS = ("workload", "skip_operations", "concurrency", "rate", "timeout_s")
MIN_EVERY_S = 0.1
CORE = "core.command"
"""The --opt that gives the command of a driver again, if it has a secret."""


@dataclass(frozen=True, slots=True)
class RealReproducer:
    """A test on real nodes, as a finding stores it. With `every_s`, its schedule begins again after that time."""

    config: RunConfig
    schedule: Schedule
    every_s: float | None = None

    @property
    def seed(self) -> int:
        """The seed of its requests."""
        return self.config.seed

    @property
    def unrolled(self) -> Schedule:
        """The schedule with all its rounds."""
        return Candidate(self.schedule, self.config.time_limit_s, every_s=self.every_s).unrolled

    def test(self, name: str) -> Test:
        """Return the test, which is stored in the folder `name` of the store."""
        setup = Setup(campaign=name, reports_pass=False)
        return Test(name, replace(self.config, name=name), setup, schedule=self.unrolled)

    def open_workers(self, spec: str, log: Callable[[str], object]) -> AbstractContextManager[Workers]:
        """Return the workers of --workers."""
        return open_workers(spec, log, clusters=[self.config])

    def split(self, keeps: Collection[str] = ()) -> tuple[RealReproducer, Candidate]:
        """Return what shrinking must keep, and what it may change. `keeps` names further fields and settings.

        Settings that the adapter does not vary may select the program itself.
        """
        config, system = self.config, load(self.config.system)
        varied = {name for name, values in system.drawn.items() if len(values) > 1} - {*config.then, *keeps}
        settings = {name: value for name, value in config.options.items() if name in varied}
        others = {name: getattr(config, name) for name in LOAD_FIELDS if name not in keeps}
        if not system.node_count and "nodes" not in keeps:
            others["nodes"] = config.nodes
        if config.conditions and "conditions" not in keeps:
            others["conditions"] = ",".join(config.condition_names)
        fixed = replace(config, options={name: value for name, value in config.options.items() if name not in varied})
        candidate = Candidate(self.schedule, config.time_limit_s, settings, others, self.every_s)
        return replace(self, config=fixed), candidate

    def shrunk_to(self, candidate: Candidate) -> RealReproducer:
        """Return the reproducer that runs a candidate; the inverse of `split`."""
        options = {**candidate.settings, **self.config.options}
        config = replace(self.config, options=options, time_limit_s=candidate.time_limit_s, **candidate.others)
        return RealReproducer(config, candidate.schedule, candidate.every_s)

    def changed(self, system: str | None, options: Mapping[str, str], backend: str | None = None) -> RealReproducer:
        """Return the reproducer with another system, further settings, or on another backend."""
        then = {name: options.get(THEN + name, value) for name, value in self.config.then.items()}
        others = {name: value for name, value in options.items() if name not in [THEN + each for each in then]}
        config = replace(
            self.config,
            system=system or self.config.system,
            options={**self.config.options, **others},
            then=then,
            backend=backend or self.config.backend,
        )
        if system is not None and file_of(config.workload) is not None:  # another checkout has its own copy
            own = (name for name in load(system).workloads if same_class(name, config.workload))
            config = replace(config, workload=next(own, config.workload))
        return replace(self, config=config)

    def moved(self, old: Path, new: Path) -> RealReproducer:
        """Return the reproducer in which the path of the workload's class starts at `new` instead of `old`."""
        return replace(self, config=replace(self.config, workload=relocate(self.config.workload, old, new)))

    def has_settings(self, options: Mapping[str, str]) -> bool:
        """Return whether the options change nothing, also where they only spell out a default."""
        stored = self.settings
        same = {name: value for name, value in options.items() if is_stored_as(name, value, stored.get(name))}
        system = make(self.config.system, self.changed(None, same).config.options)
        return all(
            name in same or (stored.get(name) or option_value(system, name)) == options[name] for name in options
        )

    @property
    def settings(self) -> Mapping[str, Any]:
        """The values of --opt, and those of --then with `THEN` before their names."""
        return {**self.config.options, **{THEN + name: value for name, value in self.config.then.items()}}

    def anchored(self, directory: Path) -> tuple[Path, RealReproducer]:
        """Return the folder to run in, and the reproducer with paths from there. Its paths now start at `directory`.

        The folder is that of the TOML file if nothing else has a path: the user may have stood outside the checkout.
        """
        config = self.config
        if config.system == MAELSTROM and "bin" in config.options:
            return directory, self.changed(None, {"bin": _relative_command(config.options["bin"], directory)})
        if not config.system.lower().endswith(".toml"):
            return directory, self.moved(directory, directory)
        path = (directory / Path(config.system).expanduser()).resolve()
        own_faults = any(not type(step.fault).__module__.startswith("capsize.") for step in self.schedule.steps)
        own_module = ":" in config.workload and file_of(config.workload) is None
        folder = directory if own_module or own_faults or config.ssh.nodes_file else path.parent
        reproducer = replace(self, config=replace(config, system=os.path.relpath(path, folder)))
        return folder, reproducer.moved(directory, folder)

    def to_json(self) -> dict[str, Any]:
        """Return the reproducer's keys of a finding's file."""
        config, usual = self.config.to_json(), RunConfig(seed=0).to_json()
        chosen = [name for name in config if name not in UNUSED and config[name] != usual[name]]
        data = {name: config[name] for name in (*STATED, *chosen)}
        if self.schedule.seed != self.config.seed:
            data["schedule_seed"] = self.schedule.seed
        return data | {"every_s": self.every_s, "faults": [step.to_json() for step in self.schedule.steps]}

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> RealReproducer:
        """Return the reproducer that `to_json` wrote. Raises UsageError for a value that is out of range."""
        fields = {name: value for name, value in data.items() if name not in UNUSED}
        options = {name: str(value) for name, value in data.get("options", {}).items()}
        config = RunConfig.from_json(
            {**fields, "system": str(data["system"]), "options": options, "seed": data["seed"]}
        )
        steps = {"seed": data.get("schedule_seed", config.seed), "steps": data["faults"]}
        if (every_s := data.get("every_s")) is not None:
            check_between("every_s", every_s, MIN_EVERY_S, DAY_S, "seconds")
        return cls(config, parse(json.dumps(steps), where="faults"), every_s)


@dataclass(frozen=True, slots=True)
class SimulatedReproducer:
    """A simulated run of a `core`, or of the library of a `system` with its `options`. It repeats exactly."""

    trial: Trial
    core: str = WORD
    system: str | None = None
    options: Mapping[str, str] | None = None
    unshrunk: Trial | None = None
    """The trial that first showed the anomaly."""

    @property
    def seed(self) -> int:
        """The seed of its trial."""
        return self.trial.seed

    @property
    def schedule(self) -> Schedule:
        """The faults of its trial."""
        return self.trial.schedule

    unrolled = schedule

    @property
    def exact_trials(self) -> list[Trial]:
        """The trials that showed the anomaly, the smallest first."""
        return [self.trial] if self.unshrunk is None or self.unshrunk == self.trial else [self.trial, self.unshrunk]

    def open_workers(self, spec: str, log: Callable[[str], object]) -> AbstractContextManager[Workers]:
        """Return the workers of --workers. Other machines do not have the driver."""
        return open_workers("1" if "://" in spec else spec, log)

    def moved(self, old: Path, new: Path) -> SimulatedReproducer:
        """Return the reproducer itself: it has no workload."""
        return self

    def testbed(self) -> SimulatedCore:
        """Return the testbed, with its driver started."""
        if self.system is None:
            return simulated_testbed(self.core)
        own = {option: value for option, value in (self.options or {}).items() if option in load(self.system).options}
        return simulated_library(self.system, own)

    def changed(
        self, system: str | None, options: Mapping[str, str], backend: str | None = None
    ) -> SimulatedReproducer:
        """Return the reproducer with the library of another system, or with further settings of system or core."""
        system, options = system or self.system, dict(options)
        core = options.pop(CORE, self.core)
        own = {name: value for name, value in options.items() if system is not None and name in load(system).options}
        other = replace(self, core=core, system=system, options={**(self.options or {}), **own} or None)
        fixed = {name: value for name, value in options.items() if name not in own}
        if not fixed:
            return other
        testbed = simulated_testbed(other.testbed().core, fixed=fixed)
        return replace(
            other, trial=testbed.fixing(self.trial), unshrunk=self.unshrunk and testbed.fixing(self.unshrunk)
        )

    def has_settings(self, options: Mapping[str, str]) -> bool:
        """Return whether the options change nothing."""
        stored = self.settings
        others = {name: value for name, value in options.items() if not is_stored_as(name, value, stored.get(name))}
        others.pop(CORE, None)  # the fingerprint says whether it is the same program
        same = self.changed(None, {name: options[name] for name in options if name not in others})
        return same.changed(None, others) == same

    @property
    def settings(self) -> Mapping[str, Any]:
        """The values of --opt: those of the core, and those of the system."""
        return {**self.trial.options.get("options", {}), **(self.options or {}), CORE: self.core}

    def anchored(self, directory: Path) -> tuple[Path, SimulatedReproducer]:
        """Return the folder to run in, and the reproducer with paths from there."""
        return directory, replace(self, core=_relative_command(self.core, directory))

    def to_json(self) -> dict[str, Any]:
        """Return the reproducer's keys of a finding's file."""
        tested = {"core": self.core} if self.system is None else {"system": self.system, "options": self.options}
        return {**tested, "trial": self.trial.as_file(), "unshrunk": self.unshrunk and self.unshrunk.as_file()}

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> SimulatedReproducer:
        """Return the reproducer that `to_json` wrote."""
        check_version(data["trial"], "trial", name=TRIAL)
        return cls(
            Trial.from_json(data["trial"]),
            data.get("core", WORD),
            data.get("system"),
            data.get("options") or None,
            Trial.from_json(data["unshrunk"]) if "unshrunk" in data else None,
        )


Reproducer = RealReproducer | SimulatedReproducer


def _relative_command(command: str, directory: Path) -> str:
    """Return a command line in which the files below `directory` have relative paths.

    >>> _relative_command("/usr/bin/python3 /src/raft/core.py", Path("/src"))
    '/usr/bin/python3 ./raft/core.py'
    """
    return shlex.join(
        f"./{Path(word).relative_to(directory)}" if Path(word).is_relative_to(directory) else word
        for word in shlex.split(command)
    )
