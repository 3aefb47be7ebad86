"""`capsize doctor`: check an adapter on a real cluster, and list what can be tested with it."""

from __future__ import annotations

import json
import shlex
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import click

from capsize.cli import options
from capsize.cli.progress import Progress
from capsize.cluster.backends.backend import Backend
from capsize.cluster.backends.choose import backend_for, choose_backend, ssh_options
from capsize.cluster.loading.find import make
from capsize.config import RunConfig, Ssh, check_backend_options, parse_options, words_of
from capsize.doctor.examination import NAMES, examine
from capsize.errors import UsageError, no_such
from capsize.run.plan.missing_hooks import is_users_own
from capsize.run.plan.planner import prepare_system
from capsize.text.formatting import count as counted_as

MARKS = {"good": "good ", "bad": "BAD  ", "note": "note ", "skipped": "skip "}
NEEDS_WORK = 1
NODES = 3


@click.command("doctor")
@click.argument("system", required=False, default="")
@options.program
@options.of(RunConfig, only=("backend", "options", "timeout_s"), timeout_s=3.0)
@click.option("--nodes", "-n", type=options.Number(int), show_default=str(NODES), help="Number of nodes.")
@click.option("--only", type=options.Words(), default=(), help="Comma-separated checks; by default all.")
@options.of(Ssh)
@options.store
@options.as_json
@options.quiet
def doctor(
    system: str,
    program: str | None,
    nodes: int | None,
    only: Sequence[str],
    store: Path,
    as_json: bool,
    quiet: bool,
    backend: str,
    timeout_s: float,
    **more: Any,
) -> int:
    """Check an adapter before you test with it.

    Starts a cluster of SYSTEM, tries everything that runs rely on, and reports what the adapter does wrong. If there is
    a problem, the nodes' logs are kept in the store under doctor/.

    SYSTEM is a name from `capsize list systems`, module:Class or file.toml. Or name a program with --bin.
    """
    for name in only:
        if name not in NAMES:
            raise no_such("check", name, NAMES, flag="--only")
    if not (system or program):
        raise UsageError(
            "SYSTEM is missing; expected a name from `capsize list systems`, module:Class, file.toml, or --bin PROGRAM"
        )
    given = options.system_and_options(system, program, more["options"])
    system, chosen = given["system"], parse_options(given["options"])
    ssh = options.config_from(Ssh, more)
    check_backend_options(backend, ssh)
    with Progress(quiet=quiet or as_json) as progress:
        first = make(system, chosen)
        count = nodes if nodes is not None else first.node_count or min(NODES, options.hosts_in(ssh) or NODES)
        backend = backend_for(first, backend)
        prepare_system(first, choose_backend(backend, "capsize-asks", **ssh_options(ssh))[0])
        backend_reasons: list[str] = []

        def open_backend(label: str) -> Backend:
            made, why = choose_backend(backend, label, **ssh_options(ssh))
            made.container, made.image, made.node_names = first.container, first.image, first.node_names
            backend_reasons.append(why)
            return made

        examination = examine(
            lambda: make(system, chosen),
            open_backend,
            nodes=count,
            timeout_s=timeout_s,
            only=only,
            log=lambda result: progress.log(f"{MARKS[result.verdict]} {result.check:<12} {result.message}"),
            logs=store / "doctor" / datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ"),
        )
    bad = [result for result in examination.results if result.verdict == "bad"]
    named = [system, "--backend", backend] if program is None else ["--bin", program]
    argv = ["capsize", "doctor", *named, "--nodes", str(count), *words_of(ssh)]
    pairs = [f"{key}={value}" for key, value in sorted(chosen.items()) if program is None or key != "bin"]
    argv += [name for pair in pairs for name in ("--opt", pair)]
    argv += ["--only", ",".join(only)] if only else []
    gains = examination.gains if is_users_own(system) else []
    if as_json:
        findings = [
            {"check": each.check, "verdict": each.verdict, "says": each.message} for each in examination.results
        ]
        answer = {"healthy": examination.healthy, "findings": findings, "coverage": examination.coverage}
        print(json.dumps({"version": 1, "command": "doctor", **answer, "gains": gains}))
        return 0 if examination.healthy else NEEDS_WORK
    done = len({result.check for result in examination.results if result.verdict != "skipped"})
    counted = f"{counted_as(len(bad), 'problem')} in {counted_as(done, 'check')}" if bad else counted_as(done, "check")
    print(f"{'HEALTHY' if examination.healthy else 'NEEDS WORK'}  {system} · {counted} · {backend_reasons[0]}")
    for result in bad:
        print(f"  {result.check}  {result.message}")
    for line in examination.coverage:
        print(f"  {line}")
    for line in gains:
        print(f"  add       {line}")
    print(f"  repeat    {shlex.join(argv)}")
    return 0 if examination.healthy else NEEDS_WORK
