"""`capsize doctor`: check an adapter on a real cluster, and list what can be tested with it."""

import json
import shlex
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import click

from capsize.api.run_config import config_from, hosts_in, run_config, system_and_options
from capsize.cli import options
from capsize.cli.progress import Progress
from capsize.cluster.backends.backend import Backend
from capsize.cluster.backends.choose import backend_for, choose_backend, prepared_backend, try_node_image
from capsize.cluster.loading.find import make
from capsize.config import RunConfig, Ssh, check_backend_options, parse_options, words_of
from capsize.doctor.check_result import CheckResult
from capsize.doctor.coverage import Coverage
from capsize.doctor.examination import NAMES, Examination, examine
from capsize.doctor.gains import WITH_STATUS
from capsize.errors import Refused, UsageError, no_such
from capsize.history.suite_record import Result, ResultRow
from capsize.report.untested import untested_lines
from capsize.run.listing import Listing
from capsize.test.plan.missing_hooks import is_users_own, quoted
from capsize.test.plan.planner import prepare_system
from capsize.test.plan.setup import Traits
from capsize.test.plan.why_not import why_not
from capsize.text.formatting import count as counted_as
from capsize.text.formatting import terminal_line
from capsize.workloads import WORKLOADS, Workload
from capsize.workloads.framework import loading

MARKS = {"good": "good ", "bad": "BAD  ", "note": "note ", "skipped": "skip "}
NEEDS_WORK = 1
NODES = 3
STATUS_EVERY_S = 30.0


@click.command("doctor")
@click.argument("argument", metavar="[SYSTEM]", required=False, default="")
@click.option("--system", default="", show_default=False, help="The same as SYSTEM.")
@options.program
@options.of(RunConfig, only=("backend", "options", "timeout_s"), timeout_s=3.0)
@click.option("--nodes", "-n", type=options.Number(int), show_default=str(NODES), help="Number of nodes.")
@click.option(
    "--workload",
    "-w",
    show_default="the class that SYSTEM names",
    help="Check with the operations of this workload, such as spec.py:Jobs, in place of read and write.",
)
@click.option("--only", type=options.Words(), default=(), help="Comma-separated checks; by default all.")
@options.of(Ssh)
@options.store
@options.as_json
@options.quiet
@click.option("--verbose", "-v", is_flag=True, help="Also say what each check saw, and which faults are possible.")
def doctor(
    argument: str,
    system: str,
    program: str | None,
    nodes: int | None,
    workload: str | None,
    only: Sequence[str],
    store: Path,
    as_json: bool,
    quiet: bool,
    verbose: bool,
    backend: str,
    timeout_s: float,
    **more: Any,
) -> int:
    """Check that capsize can start and use your server.

    Starts a cluster of SYSTEM, tries everything that runs rely on, and reports what its description or its client does
    wrong. If there is a problem, the nodes' logs are kept in store/doctor/.

    SYSTEM is a name from `capsize list systems`, module:Class or file.toml. Or name a program with --bin.
    """
    for name in only:
        if name not in NAMES:
            raise no_such("check", name, NAMES, flag="--only")
    if argument and system and argument != system:
        raise UsageError(f"--system {system}: the doctor checks one system, and {argument} is given, too")
    system = system or argument
    if not (system or program):
        raise UsageError(
            "SYSTEM is missing; expected a name from `capsize list systems`, module:Class, file.toml, or --bin PROGRAM"
        )
    given = system_and_options(system, program, more["options"])
    system, chosen = given["system"], parse_options(given["options"])
    ssh = config_from(Ssh, more)
    check_backend_options(backend, ssh)
    with Progress(quiet=quiet or as_json, status_every_s=STATUS_EVERY_S) as progress:
        first = make(system, chosen)
        make_workload = _workload_factory(workload or loading.default_workload(first))
        count = nodes if nodes is not None else first.node_count or min(NODES, hosts_in(ssh) or NODES)
        if first.roles and count != first.node_count:
            raise UsageError(f"--nodes: the roles of {system} have {first.node_count} nodes, not {count}")
        backend = backend_for(first, backend)
        try_node_image(backend, choose_backend(backend, "capsize-asks", ssh=ssh)[0])
        prepared, why = prepared_backend(
            backend,
            lambda name: choose_backend(name, "capsize-asks", ssh=ssh),
            lambda made: prepare_system(first, made),
        )

        def open_backend(label: str) -> Backend:
            made, _ = choose_backend(prepared.name, label, ssh=ssh)
            made.fit(first)
            return made

        def show(result: CheckResult) -> None:
            if verbose or result.verdict in ("bad", "note"):
                progress.log(f"{MARKS[result.verdict]} {result.check:<{max(map(len, NAMES))}} {result.message}")
            elif result.verdict == "good":
                progress.log(f"{MARKS[result.verdict]} {result.check}")

        examination = examine(
            lambda: make(system, chosen),
            open_backend,
            nodes=count,
            timeout_s=timeout_s,
            only=only,
            log=show,
            logs=store / "doctor" / datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ"),
            make_workload=make_workload,
        )
    named = [system, "--backend", backend] if program is None else ["--bin", program]
    shared = list(words_of(ssh))
    pairs = [f"{key}={value}" for key, value in sorted(chosen.items()) if program is None or key != "bin"]
    shared += [name for pair in pairs for name in ("--opt", pair)]
    shared += ["--workload", workload] if workload else []
    argv = ["capsize", "doctor", *named, "--nodes", str(count), *shared]
    argv += ["--only", ",".join(only)] if only else []
    gains = examination.gains if is_users_own(system) else []
    untested: list[str] = []
    if examination.coverage is not None:
        named_for_run = {"workload": workload, "nodes": nodes, **given, "backend": prepared.name, "seed": 0}
        untested = _untested(run_config(**more | named_for_run), prepared, examination.coverage)
    if as_json:
        findings = [
            {"check": each.check, "verdict": each.verdict, "says": "\n".join((each.message, *each.lines))}
            for each in examination.results
        ]
        coverage = [] if examination.coverage is None else [*examination.coverage.lines(), *untested]
        answer = {"healthy": examination.healthy, "findings": findings, "coverage": coverage}
        answer["unchecked"] = [result.check for result in examination.unchecked]
        print(json.dumps({"version": 1, "command": "doctor", **answer, "gains": gains}))
        return 0 if examination.healthy else NEEDS_WORK
    print(_headline(examination, system, why))
    for line in _details(examination, untested, gains, verbose=verbose):
        print(f"  {terminal_line(line)}")
    if examination.healthy and not only:
        run = ["capsize", "run", *(["--system"] if program is None else []), *named, *shared]
        print(f"  next      {shlex.join(run if nodes is None else [*run, '--nodes', str(nodes)])}")
    else:
        print(f"  repeat    {shlex.join(argv)}")
    return 0 if examination.healthy else NEEDS_WORK


def _workload_factory(name: str | None) -> Callable[[], Workload] | None:
    """Return what makes the workload for one client; None for the register, which has checks of its own."""
    if name is None or type(loading.make(name, 0, 1)) is WORKLOADS["register"]:
        return None
    return lambda: loading.make(name, 0, 1)


def _untested(config: RunConfig, backend: Backend, coverage: Coverage) -> list[str]:
    """Return the lines about the tests that a default run will skip, as far as that is known before the run."""
    listing, rows = Listing(config, backend), list[ResultRow]()
    traits = Traits(hooks=frozenset(coverage.hooks), has_groups=coverage.has_groups)
    try:
        for test in listing.tests():
            reason = test.obstacle
            if reason is None and test.scenario is not None:
                reason = why_not(test.scenario, listing.facts(test.config).knowing(traits))
            if reason:
                rows.append(ResultRow(test.name, Result.SKIPPED, reason))
    except Refused as refusal:
        return [f"skipped   all tests of a default run: {refusal}"]
    return [line.removeprefix("  ") for line in untested_lines(rows, label_width=12)]


def _headline(examination: Examination, system: str, backend: str) -> str:
    problems = sum(result.verdict == "bad" for result in examination.results)
    checks = counted_as(len({result.check for result in examination.results if result.verdict != "skipped"}), "check")
    if examination.healthy:
        word = "HEALTHY BUT INCOMPLETE" if examination.unchecked else "HEALTHY"
        return f"{word}  {system} · {checks} · {backend}"
    return f"NEEDS WORK  {system} · {counted_as(problems, 'problem')} in {checks} · {backend}"


def _details(examination: Examination, untested: Sequence[str], gains: Sequence[str], *, verbose: bool) -> list[str]:
    """Return the problems, the notes, what can be tested, and what the adapter could add."""
    lines: list[str] = []
    for result in examination.results:
        if result.verdict == "bad":
            lines += [f"{result.check}  {result.message}", *(f"  {line}" for line in result.lines)]
    lines += [f"unchecked {result.check}: {result.message}" for result in examination.unchecked]
    for result in examination.results:
        if result.verdict == "note":
            lines += [f"note      {result.check}: {result.message}", *(f"  {line}" for line in result.lines)]
    if examination.coverage is not None:
        lines += examination.coverage.lines() if verbose else [examination.coverage.summary()]
        lines += untested
        if gains:
            lines += _advice(gains, has_status="status" in examination.coverage.hooks, verbose=verbose)
    return lines


def _advice(gains: Sequence[str], *, has_status: bool, verbose: bool) -> list[str]:
    """Return what the adapter could add. Only `status` is asked for."""
    asks_for_status = not has_status and gains[0].startswith(quoted(["status"]))  # unless `left_out` rules it out
    lines = [f"add       `status`: {WITH_STATUS}"] if asks_for_status else []
    if verbose:
        return lines + [f"optional  {gain}" for gain in (gains[1:] if asks_for_status else gains)]
    if has_status:
        lines.append("hooks     --verbose says what each further hook adds")
    return lines
