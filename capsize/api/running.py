"""One run on real nodes: what `capsize run` does."""

from __future__ import annotations

import shlex
import sys
import time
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
from capsize.report.text import not_tested, unchecked

if TYPE_CHECKING:
    from capsize.run.runner import Finished


@isolated
def run(
    *,
    ignore: Names = (),
    store: AnyPath = "store",
    junit: AnyPath | None = None,
    summary: AnyPath | None = None,
    listener: Listener | None = None,
    **options: Unpack[RunOptions],
) -> Run:
    """Test a real cluster once, like `capsize run`. The cluster is removed before this returns or raises."""
    from capsize.run.plan.upgrade import require_upgrade_fault

    listener = listener or Listener()
    with called_by(listener):
        config = config_of_options(options)
        require_upgrade_fault(config)
        return run_once(
            config,
            Path(store),
            listener,
            title=f"capsize run {config.workload}",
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
    ignore: Sequence[str] = (),
    junit: Path | None = None,
    summary: Path | None = None,
) -> Run:
    """Run `config`, and write the files for CI under `title`."""
    from capsize.campaign.matrix import LIBRARY_MODULE
    from capsize.run.runner import run as execute

    ci_output.refuse_foreign(junit, summary)
    began_s = time.monotonic()

    def deliver(finished: Finished) -> None:
        case = ci_output.of_run(finished.config, finished, time.monotonic() - began_s, ignore=ignore)
        note = "; ".join(filter(None, [*unchecked(finished.verdict), not_tested(finished.verdict)]))
        ci_output.deliver([case], listener, title=title, repeat="", junit=junit, summary=summary, note=note)
        listener.finished(finished)

    argv = sys.argv if listener.is_command else shlex.split(config.command())
    finished = execute(
        replace(config, ignores_anomalies=bool(ignore)),
        store,
        argv=argv,
        listener=listener,
        on_finished=deliver,
        on_failure=listener.cluster_failed,
        ignore=ignore,
        library_module=LIBRARY_MODULE,
    )
    return Run(
        exit_code=finished.ignored(ignore).exit_code,
        verdict=finished.verdict,
        folder=finished.folder.absolute(),
        report=finished.report and finished.report.absolute(),
        seed=finished.config.seed,
        repeat=finished.config.command(),
    )
