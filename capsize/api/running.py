"""One run on real nodes: what `capsize run` does."""

import shlex
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Unpack

from capsize.api import ci_output
from capsize.api.arguments import AnyPath, Names, name_list, optional_path
from capsize.api.listener import Listener, called_by
from capsize.api.run_config import RunOptions, config_of_options
from capsize.api.stored import Run
from capsize.class_loader.scope import isolated
from capsize.config import RunConfig
from capsize.errors import UsageError

if TYPE_CHECKING:
    from capsize.run.selection import Selection


@isolated
def run(
    *,
    select: Names = (),
    last_failed: bool = False,
    shard: str | None = None,
    at_least: float | None = None,
    workers: int | str = "auto",
    ignore: Names = (),
    store: AnyPath = "store",
    junit: AnyPath | None = None,
    summary: AnyPath | None = None,
    listener: Listener | None = None,
    **options: Unpack[RunOptions],
) -> Run:
    """Test real clusters, like `capsize run`. All are removed before this returns or raises.

    `at_least` is `--for`, in seconds.
    """
    from capsize.run.selection import Selection

    listener = listener or Listener()
    with called_by(listener):
        ci_output.begin(optional_path(junit), optional_path(summary), "run")
        config = config_of_options(options)
        if at_least is not None and (not config.has_default_faults or "time_limit_s" in config.given):
            raise UsageError("--for: it adds tests to a whole default run; leave out --faults and --time-limit")
        return run_once(
            config,
            Path(store),
            listener,
            title=f"capsize run {config.workload}",
            selection=Selection(name_list(select), shard),
            last_failed=last_failed,
            for_s=at_least,
            workers=str(workers),
            ignore=name_list(ignore),
            junit=optional_path(junit),
            summary=optional_path(summary),
        )


def run_once(
    config: RunConfig,
    store: Path,
    listener: Listener,
    *,
    title: str,
    selection: Selection | None = None,
    last_failed: bool = False,
    for_s: float | None = None,
    workers: str = "1",
    ignore: Sequence[str] = (),
    junit: Path | None = None,
    summary: Path | None = None,
) -> Run:
    """Run `config`, and write the files for CI under `title`. Raises CapsizeError if no test could start."""
    from capsize.api.run_delivery import RunDelivery
    from capsize.run.last_failed import after_failures
    from capsize.run.playing import PlayTest
    from capsize.run.preparation import Preparation
    from capsize.run.runs import Runs
    from capsize.run.selection import Selection
    from capsize.run.supply import Suite
    from capsize.run.workers import open_workers
    from capsize.test.interrupts import EndedEarly

    config, selection = replace(config, ignores_anomalies=bool(ignore)), selection or Selection()
    with RunDelivery(listener, title=title, junit=junit, summary=summary) as delivery:
        if last_failed:
            config, selection = after_failures(config, selection, store)
        if selection.failed:
            listener.log(f"failed    {', '.join(selection.failed)} in `{config.command()}`")
        argv = sys.argv if listener.is_command else shlex.split(config.command())
        listing, task = Preparation(listener.log).listing(config), PlayTest(store, tuple(argv), tuple(ignore))
        suite = Suite(listing, task, selection=selection, for_s=for_s)
        is_here = suite.is_single and "://" not in workers
        with open_workers("1" if is_here else workers, listener.log, clusters=[config], overbook=True) as pool:
            interruption = Runs([suite], delivery).play(pool)
        if suite.error is not None:
            raise suite.error
        ((record, finished),) = delivery.runs
        if finished is None and interruption.by:
            raise EndedEarly(f"interrupted by {interruption.by} before the load began; nothing is left running")
        if finished is None:
            reasons = "; ".join(f"{row.name}: {row.reason}" for row in record.tests[:3])
            raise UsageError(f"no selected test applies: {reasons}")
    return Run(
        exit_code=finished.exit_code,
        verdict=finished.verdict,
        folder=finished.folder.absolute(),
        report=finished.report and finished.report.absolute(),
        seed=config.seed,
        repeat=record.repeat,
        tests=record.tests,
    )
