"""The runs of a campaign: every combination of systems, workloads and sets of faults, with several seeds each."""

from __future__ import annotations

import itertools
import logging
import sys
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from capsize.analysis.ignoring import Ignored
from capsize.campaign.family_table import count_families
from capsize.campaign.hunt.tried import Tried
from capsize.campaign.parallel_note import PARALLEL_NOTE, may_have_shared
from capsize.campaign.workers import InProcess, Workers, in_order
from capsize.campaign.workload_check import describe, find_unusable
from capsize.cluster.backends.choose import backend_for_run, try_node_image
from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.cluster.loading.find import load
from capsize.config import DEFAULT, RunConfig, is_given
from capsize.errors import CapsizeError, StoreError, UsageError, in_words
from capsize.history import store
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.scenario import SCENARIOS
from capsize.run.interrupts import EndedEarly, interruptible
from capsize.run.output.progress_listener import ProgressListener, RunProgress
from capsize.run.plan.defaults import choose_for_campaign
from capsize.run.plan.planner import (
    ClusterFactory,
    check_backend,
    create_cluster,
    plan_run,
    prepare_systems,
    supports_workload,
)
from capsize.run.plan.upgrade import require_upgrade_fault
from capsize.run.runner import Finished, OnFinished, run
from capsize.text.formatting import terminal_line
from capsize.text.progress_lines import WarningLine, left_out_line, warning
from capsize.workloads.framework.loading import default_workload

logger = logging.getLogger(__name__)

LIBRARY_MODULE = "capsize.campaign.library_runs"
"""The program that simulates the Raft library of a system beside a run with default faults."""


@dataclass(frozen=True, slots=True)
class RunOutcome:
    """A finished run, or the error that prevented it."""

    config: RunConfig
    finished: Finished | None
    error: CapsizeError | None = None
    ignore: Sequence[str] = ()
    """The names in --ignore."""
    page: Path | None = None
    """The page of its campaign."""

    @property
    def ignored(self) -> Ignored | None:
        """What --ignore makes of its verdict; None if it could not run."""
        return None if self.finished is None else self.finished.ignored(self.ignore)

    @property
    def exit_code(self) -> int:
        """The exit code that `capsize run` would have had."""
        if (ignored := self.ignored) is not None:
            return ignored.exit_code
        return self.error.exit_code if self.error is not None else CapsizeError.exit_code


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
    Raises UsageError for an unknown name.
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
    for config in configs[: len(systems) * len(workloads) * len(faults)]:
        plan_run(config)
        require_upgrade_fault(config)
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


def where(configs: Sequence[RunConfig]) -> str:
    """Return why the runs use their backend; raises Refused if it does not support one of them."""
    first = plan_run(configs[0]).config
    backend, _ = backend_for_run(first, "campaign")
    for config in {(config.system, config.faults): config for config in configs}.values():
        check_backend(plan_run(config), backend)
    try_node_image(first.backend, backend)
    backend, why = backend_for_run(first, "campaign")
    for config in {config.system: config for config in configs if config.then}.values():
        prepare_systems(plan_run(config), backend)  # a release that cannot be had would fail every run
    return why


def execute(
    configs: Sequence[RunConfig],
    root: Path,
    *,
    argv: Sequence[str],
    listener: ProgressListener,
    open_backend: ClusterFactory = create_cluster,
    workers: Workers | None = None,
    ignore: Sequence[str] = (),
    on_failure: OnFinished | None = None,
) -> Iterator[RunOutcome]:
    """Execute all runs, and yield their outcomes in order. Ends after an interrupted run.

    A run that fails to start is an outcome, too: the next one may work. `on_failure` gets each invalid cluster
    after which a run in this process goes on.
    """
    workers = workers or InProcess()
    if not configs:
        return
    file = CampaignFile(root, configs[0].seed, argv, len(configs))
    task = OneRun(root, tuple(argv), file.name, listener, open_backend, tuple(ignore), on_failure)
    tried = {config.system: Tried() for config in configs}
    has_noted = False
    with interruptible() as interruption:
        interruption.gentle = True

        def start_configs() -> Iterator[RunConfig]:
            for number, planned in enumerate(configs, 1):
                if interruption.is_set():
                    return
                config = _with_skipped_faults(planned, tried[planned.system])
                listener.log(f"run {number}/{len(configs)}   {config.command()}")
                yield config

        for config, future in in_order(workers, task, start_configs()):
            try:
                finished = future.result()
            except EndedEarly as error:
                if workers.size > 1:  # the run was still waiting for a worker
                    continue
                outcome = RunOutcome(config, None, error)
            except CapsizeError as error:
                listener.log(f"capsize: {error}")
                outcome = RunOutcome(config, None, error)
            except Exception as error:  # a bug of capsize or of an adapter ends this run, not the next ones
                logger.exception("a run ended with an unexpected error")
                traceback.print_exc()
                outcome = RunOutcome(config, None, CapsizeError(f"unexpected error: {in_words(error)}"))
            else:
                finished = _moved_to(root, finished)
                outcome = RunOutcome(config, finished, ignore=ignore)
                if not has_noted and may_have_shared(finished.folder, workers.size):
                    has_noted = True
                    listener.log(PARALLEL_NOTE)
                with suppress(StoreError):
                    for cluster in finished.clusters or [finished]:
                        for sentence in tried[config.system].add_faults(cluster.folder):
                            listener.log(left_out_line(sentence) if config.has_default_faults else warning(sentence))
            yield replace(outcome, page=file.add(outcome))


def _moved_to(root: Path, finished: Finished) -> Finished:
    """Return the run with its paths in this store: a worker may have written it into another."""
    folder = root / finished.folder.parent.name / finished.folder.name
    clusters = tuple(_moved_to(root, cluster) for cluster in finished.clusters)
    return replace(finished, folder=folder, report=finished.report and folder / finished.report.name, clusters=clusters)


def _with_skipped_faults(config: RunConfig, tried: Tried) -> RunConfig:
    """Return `config` with the default faults that never landed added to `skip_faults`.

    The run's command then names the skipped faults, so it repeats the run. If an earlier run had no time for some
    scenarios, this run skips the scenarios that were already played.
    """
    skipped = [name for name in tried.left_out_faults if name in FAULTS]
    if config.faults == (DEFAULT,) and tried.unplayed:
        played = tried.landed + tried.missed
        skipped += [name for name in SCENARIOS if name in played and name not in tried.unplayed]
    if not skipped or not config.has_default_faults:
        return config
    return replace(config, skip_faults=",".join(dict.fromkeys((*config.skipped_faults, *skipped))))


class _OnlyWarnings:
    def log(self, text: str) -> None:
        if isinstance(text, WarningLine):
            with suppress(OSError):
                sys.stderr.write(f"{terminal_line(text)}\n")

    def show(self, progress: RunProgress) -> None:
        pass


@dataclass(frozen=True, slots=True)
class OneRun:
    """The task that executes one run of a campaign, and stores it below `root`."""

    root: Path
    argv: tuple[str, ...]
    campaign: str
    listener: ProgressListener
    open_backend: ClusterFactory
    ignore: tuple[str, ...] = ()
    on_failure: OnFinished | None = None

    def __reduce__(self) -> tuple[Any, ...]:
        """In another process the run shows only warnings: the progress of several runs would be mixed up."""
        return OneRun, (self.root, self.argv, self.campaign, _OnlyWarnings(), self.open_backend, self.ignore)

    def execute(self, config: RunConfig) -> Finished:
        """Execute the run; raises CapsizeError if it cannot start."""
        return run(
            config,
            self.root,
            argv=self.argv,
            listener=self.listener,
            open_backend=self.open_backend,
            campaign=self.campaign,
            on_failure=self.on_failure,
            ignore=self.ignore,
            library_module=LIBRARY_MODULE,
        )


class CampaignFile:
    """A campaign's file in the store, `campaigns/<name>.json`, and its pages, rewritten after every run.

    It also lists runs that failed to start, which have no folder. If the file cannot be written, the campaign warns and
    continues: each run has its own folder.
    """

    def __init__(self, root: Path, seed: int, argv: Sequence[str], planned: int) -> None:
        from capsize.report.serve.campaign_pages import CampaignPages  # a single run imports this module, too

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
        self._finished: list[Finished] = []
        self._pages = CampaignPages(root, self.name)

    def add(self, outcome: RunOutcome) -> Path | None:
        """Add the outcome of one run, and return the campaign's page; None if it could not be written."""
        row: dict[str, Any] = {"repeat": outcome.config.command(), "exit_code": outcome.exit_code}
        if outcome.finished is not None:
            row["folder"] = outcome.finished.folder.relative_to(self.root).as_posix()
            if clusters := outcome.finished.clusters:
                row["clusters"] = [cluster.folder.relative_to(self.root).as_posix() for cluster in clusters]
            self._finished.append(outcome.finished)
            self._data["families"] = [asdict(family) for family in count_families(self._finished)]
        else:
            row["error"] = str(outcome.error)
        self._data["runs"].append(row)
        path = self.root / store.CAMPAIGNS / f"{self.name}.json"
        try:
            with store.store_errors(path.parent, "make the folder"):
                path.parent.mkdir(parents=True, exist_ok=True)
            store.write_json(path, self._data)
            return self._pages.write()
        except CapsizeError as error:
            logger.warning("%s", error)
            return None
