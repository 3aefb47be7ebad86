"""The runs of a campaign: every combination of systems, workloads and sets of faults, with several seeds each."""

import itertools
import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.cluster.loading.find import load
from capsize.config import DEFAULT, RunConfig, is_given
from capsize.errors import CapsizeError, UsageError
from capsize.history import store
from capsize.report.serve.disk_pages import write_campaign_page
from capsize.run.conclusion import FinishedRun
from capsize.run.family_table import FamilyRow
from capsize.run.workload_check import describe, find_unusable
from capsize.test.plan.defaults import choose_for_campaign
from capsize.test.plan.facts import supports_workload
from capsize.workloads.framework.loading import default_workload

logger = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class RunOutcome:
    """A finished run, or the error that prevented it. `number` counts the runs of the campaign from 1."""

    number: int
    config: RunConfig
    run: FinishedRun | None
    error: CapsizeError | None = None

    @property
    def exit_code(self) -> int:
        """The exit code that `capsize run` would have had."""
        if self.run is not None:
            return self.run.exit_code
        return CapsizeError.exit_code if self.error is None else self.error.exit_code

    def to_json(self) -> dict[str, Any]:
        """Return its row in the campaign's file."""
        row: dict[str, Any] = {"repeat": self.config.command(), "exit_code": self.exit_code}
        if self.run is None:
            return {**row, "error": str(self.error)}
        return {**row, "folder": self.run.record.folder, "suite": self.run.record.name}


def matrix(
    base: RunConfig,
    *,
    systems: Sequence[str],
    workloads: Sequence[str],
    faults: Sequence[tuple[str, ...]],
    runs: int,
) -> list[RunConfig]:
    """Return every combination with `runs` seeds each, counted up from the seed of `base`.

    Runs with default faults take turns with the sets of them: power loss belongs to the second set, for example.
    Unless the user chose them, such runs also differ in their loads, and a system with a fixed number of nodes gets it.
    """
    configs: list[RunConfig] = []
    for number in range(runs):
        for system, workload, chosen in itertools.product(systems, workloads, faults):
            seed = base.seed + number
            options = options_of(system, systems, base.options)
            nodes = ("nodes" not in base.given and load(system).node_count) or base.nodes
            config = replace(
                base, system=system, workload=workload, faults=chosen, seed=seed, options=options, nodes=nodes
            )
            config = replace(config, then=options_of(system, systems, base.then, flag="--then"))
            if not is_given(base, "workload") and workload == base.workload:
                config = replace(config, workload=default_workload(load(system)) or workload)
            configs.append(choose_for_campaign(config, number, supports_workload) if chosen == (DEFAULT,) else config)
    return configs


def replace_unusable_workloads(
    configs: Sequence[RunConfig], base: RunConfig, log: Callable[[str], object]
) -> list[RunConfig]:
    """Return the runs; one whose default workload does not work with its system gets the workload of `base`."""
    if is_given(base, "workload"):
        return list(configs)
    unusable: dict[str, Mapping[str, str]] = {}
    for config in configs:
        if config.system not in unusable:
            workloads = dict.fromkeys(other.workload for other in configs if other.system == config.system)
            unusable[config.system] = find_unusable(config, list(workloads))
            for line in describe(unusable[config.system]):
                log(line)
    return [
        replace(config, workload=base.workload) if config.workload in unusable[config.system] else config
        for config in configs
    ]


def options_of(system: str, systems: Sequence[str], options: Mapping[str, str], flag: str = "--opt") -> dict[str, str]:
    """Return the options for one of `systems`: those given as `system.key` override those given for all.

    Raises UsageError for an option without a system that only other systems know.

    >>> options_of("raft", ["raft", "etcd"], {"raft.mutant": "x", "etcd.version": "3.5"})
    {'mutant': 'x'}
    """
    common, own = dict[str, str](), dict[str, str]()
    for key, value in options.items():
        of = max((name for name in systems if key.startswith(f"{name}.")), key=len, default="")
        if not of:
            common[key] = value
        elif of == system:
            own[key.removeprefix(f"{of}.")] = value
    for key in common:
        knowing = [name for name in systems if key in load(name).options]
        if knowing and system not in knowing:
            raise UsageError(
                f"{flag}: {system} has no option {key!r}; for one system of several: {flag} {knowing[0]}.{key}=…"
            )
    return common | own


class CampaignFile:
    """A campaign's file in the store, `campaigns/<name>.json`, and its page, rewritten after every run.

    It also lists runs that failed to start, which have no folder. If the file cannot be written, the campaign warns and
    continues: each run has its own folder.
    """

    def __init__(self, root: Path, seed: int, argv: Sequence[str], planned: int) -> None:
        started = datetime.now(UTC)
        self.root = root
        self.name = f"{started:%Y%m%dT%H%M%SZ}-s{seed}"
        self._data: dict[str, Any] = {
            "version": 1,
            "name": self.name,
            "started_at": started.isoformat(timespec="seconds"),
            "argv": list(argv),
            "planned": planned,
            "owner": str(ProcessIdentity.this()),
            "runs": [],
        }

    def add(self, row: Mapping[str, Any], families: Sequence[FamilyRow]) -> Path | None:
        """Add the row of one run, and return the campaign's page; None if it could not be written."""
        self._data["runs"].append(dict(row))
        self._data["families"] = list(map(asdict, families))
        path = self.root / store.CAMPAIGNS / f"{self.name}.json"
        try:
            store.make_folder(path.parent)
            store.write_json(path, self._data)
            return write_campaign_page(self.root, self.name)
        except CapsizeError as error:
            logger.warning("%s", error)
            return None
