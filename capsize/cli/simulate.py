"""`capsize simulate`: runs of a Raft library in virtual time, judged like real ones."""

from __future__ import annotations

import json
import multiprocessing
import shlex
import signal
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from capsize.campaign.earlier_trials import is_earlier, translated
from capsize.campaign.simulated_core import SimulatedCore, messages_shown, simulated_core
from capsize.campaign.trial import Trial, TrialResult, read_trial
from capsize.cli import options, outputs
from capsize.cli.progress import Progress
from capsize.cluster.loading.find import load
from capsize.config import parse_options
from capsize.errors import UsageError
from capsize.history.store import explained
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict, word_of
from capsize.raft.mutants import UnknownMutant, find
from capsize.report.page.meaning import anomaly_name
from capsize.report.plain import count
from capsize.report.result import Result
from capsize.run.interrupts import EndedEarly, Interrupted, interruptible
from capsize.simulator.nemesis import load as load_schedule

REFERENCE = "raft"
"""The core that stands for the reference Raft."""
TOGETHER = 16
"""Runs that share a driver."""
SEEDS_SHOWN = 5
"""Of each kind of finding."""
STATUS_EVERY_S = 10.0
REPORT = Path("report.html")
"""The report that the last line proposes."""


@click.command("simulate")
@click.option(
    "--runs",
    type=options.Number(int, 1, 1_000_000),
    show_default="1; with --scripts, all",
    help="Number of runs, each with its own seed.",
)
@click.option(
    "--seed",
    "-s",
    type=options.Number(int),
    show_default="random",
    help="Seed of the first run; the others count up from it.",
)
@click.option("--nodes", "-n", type=options.Number(int, 1, 15), show_default="drawn", help="Number of nodes.")
@click.option(
    "--operations", type=options.Number(int, 1), show_default="drawn", help="Operations of all clients in each run."
)
@click.option(
    "--core",
    metavar="COMMAND",
    default=REFERENCE,
    show_default="the reference Raft",
    help="Simulate your own Raft library behind this program (docs/simulate.md).",
)
@click.option(
    "--system", show_default=False, help="Simulate the Raft library of this system, as etcd; it is built once."
)
@click.option(
    "--opt", "-o", multiple=True, metavar="NAME=VALUE", help="A setting of the core, or of --system; repeatable."
)
@click.option("--faults", "-f", metavar="LIST", show_default="drawn", help="Draw only from these faults, or none.")
@click.option("--twice", is_flag=True, help="Carry out each run twice, and compare.")
@click.option("--mutant", multiple=True, help="Add this bug to the Raft (`capsize list mutants`); repeatable.")
@click.option("--schedule", type=options.PATH, help="Follow this schedule.json, of a simulated or a real run.")
@click.option("--trial", type=options.PATH, help="Repeat this trial.json of a hunt exactly.")
@click.option(
    "--scripts",
    is_flag=False,
    flag_value="all",
    metavar="[NAMES|FILE]",
    help="Play scripts instead of drawing: as they are, and with each single fault at each place (docs/simulate.md).",
)
@click.option("--save-schedule", type=options.PATH, help="Write the schedule of the last run to this file.")
@click.option(
    "--report",
    type=options.PATH,
    metavar="PATH",
    help="Write an HTML report of the first invalid run, or else of the first run, to this .html file.",
)
@click.option("--jobs", "-j", type=options.Number(int, 1), default=1, help="Number of processes.")
@click.option("--ignore", multiple=True, metavar="FINDING", help="Name of a finding to ignore; repeatable.")
@options.junit
@options.summary
@options.as_json
def simulate(
    runs: int | None, seed: int | None, nodes: int | None, operations: int | None, core: str, system: str | None,
    opt: Sequence[str], faults: str | None, twice: bool, mutant: Sequence[str], schedule: Path | None,
    trial: Path | None, scripts: str | None, save_schedule: Path | None, report: Path | None, jobs: int,
    ignore: Sequence[str], junit: Path | None, summary: Path | None, as_json: bool,
) -> int:  # fmt: skip
    """Run a Raft library in virtual time.

    Draws sizes, settings, load and faults from each seed, as a hunt does. The same seed repeats a run exactly. Each is
    judged like a real run.

    Exit code 1: a run is invalid; 2: half of the runs or more proved too little.
    """
    if scripts and any(value is not None for value in (nodes, operations, faults, schedule, trial)):
        raise UsageError("--scripts: cannot be combined with --nodes, --operations, --faults, --schedule or --trial")
    if system and core != REFERENCE:
        raise UsageError("--system: cannot be combined with --core")
    if mutant and (system or core != REFERENCE):
        raise UsageError("--mutant: works only with the reference Raft, without --core and --system")
    try:
        find(mutant)
    except UnknownMutant as error:
        raise UsageError(f"--mutant: {error}") from None
    pairs = parse_options([*opt, f"mutant={','.join(mutant)}"] if mutant else opt)
    figures = {"operations": 0, "faults": 0, "events": 0}
    suspects: list[TrialResult] = []
    known: set[str] = set()
    ignored = Counter[str]()
    with Progress(status_every_s=STATUS_EVERY_S) as progress:
        progress.status("checking that the core is deterministic")
        given: dict[str, Any] = {"nodes": nodes, "operations": operations}
        given["faults"] = None if faults is None else options.fault_words(faults)
        testbed = _of_system(system, pairs, given) if system else simulated_core(core, fixed=pairs, **given)
        if scripts:
            progress.status("playing the scripts without faults")
            trials = _of_scripts(scripts, testbed, seed, runs)
        elif trial:
            trials = [_read(trial, testbed)]
        else:
            first = options.drawn_seed(seed)
            trials = [testbed.draw(number) for number in range(first, first + (runs or 1))]
        if schedule is not None:
            trials = [_following(schedule, testbed, one) for one in trials]
        if twice:
            testbed.check(trials)
        if save_schedule is not None:
            with explained(save_schedule, "write the schedule"):
                save_schedule.write_text(trials[-1].schedule.to_text(), encoding="utf-8")
        planned, done, ended_by = len(trials), 0, ""
        try:
            with interruptible(), messages_shown(testbed.core) if planned == 1 else nullcontext():
                for done, result in enumerate(_carry_out(testbed, trials, jobs), 1):
                    for figure in figures:
                        figures[figure] += result.figures[figure]
                    if name := result.first_of(ignore):
                        ignored[name] += 1
                        continue
                    if result.valid is not True:
                        suspects.append(result)
                    if result.alarms and result.alarms[0] not in known and planned > 1:
                        known.update(result.alarms)
                        where = f"script {result.script}" if scripts else f"seed {result.trial.seed}"
                        progress.say(f"found     {anomaly_name(result.alarms[0])}, {where}")
                    sums = f"{figures['operations']:,} operations · {len(_invalid(suspects))} invalid"
                    progress.status(f"{done:,} of {count(planned, 'run')} · {sums}")
        except Interrupted as signalled:
            if not done:
                raise EndedEarly(f"interrupted by {signalled.by} before the first run ended") from None
            trials, ended_by = trials[:done], signalled.by
        shown = [*_invalid(suspects), *suspects, None][0]
        which = shown.trial if shown is not None else trials[0]

        def repeating(one: Trial) -> str:
            again: dict[str, Any] = {"--trial": trial} if trial else {"--seed": one.seed}
            if scripts:
                again["--scripts"] = scripts if Path(scripts).is_file() else one.options["script"]
            again |= {"--nodes": nodes, "--operations": operations, "--faults": faults, "--schedule": schedule}
            words = ["--system", system] if system else [] if core == REFERENCE else ["--core", core]
            words += [str(word) for flag, value in again.items() if value is not None for word in (flag, value)]
            words += [word for flag, values in (("--opt", opt), ("--mutant", mutant)) for value in values
                      for word in (flag, value)]  # fmt: skip
            return shlex.join(["capsize", "simulate", *words])

        repeat = repeating(which)
        if report is not None:
            progress.status("writing the report")
            testbed.write_report(which, report, repeat)
    code = 1 if _invalid(suspects) else 0 if _proved(trials, suspects) and not ended_by else 2
    notes = [f"ignored {name} in {count(number, 'run')}" for name, number in ignored.items()]
    notes += [f"interrupted by {ended_by} after {done:,} of {count(planned, 'run')}"] if ended_by else []
    cases = _test_cases(testbed.about, len(trials), suspects, code, notes, repeating)
    outputs.deliver(cases, title="capsize simulate", repeat=repeat, junit=junit, summary=summary, note="; ".join(notes))
    if as_json:
        head = {"version": 1, "command": "simulate", "core": testbed.about, "first_seed": trials[0].seed}
        found = [result.summary for result in suspects]
        last = {"found": found, "ignored": ignored, "report": None if report is None else str(report)}
        print(json.dumps({**head, "runs": len(trials), **figures, **last}))
    else:
        complete = bool(scripts) and (seed, runs, ended_by) == (None, None, "")
        print("\n".join(as_text(testbed.about, trials, suspects, figures, complete=complete, ignored=ignored.total())))
        for note in notes:
            print(f"  note    {note}")
        if report is not None:
            print(f"  report  {report}")
        if suspects:
            print(f"  repeat  {repeat}{'' if report else f' --report {REPORT}'}")
    return code


def _test_cases(
    about: str, runs: int, suspects: Sequence[TrialResult], code: int, notes: Sequence[str],
    repeating: Callable[[Trial], str],
) -> list[Result]:  # fmt: skip
    """Return a result for each kind of finding; without one, a result for all runs together."""
    cases: list[Result] = []
    for name, alike in _by_kind(_invalid(suspects)).items():
        word, first = anomaly_name(name), alike[0]
        because = tuple(reason.removeprefix(word).lstrip(": ") for reason in first.because)
        verdict = Verdict("simulate", {Axis.SAFETY: Finding(False)}, (Anomaly(word, because or (word,)),))
        facts = [("runs", f"{len(alike):,} of {runs:,}")]
        cases.append(Result("simulate", f"{about}: {word}", verdict, repeat=repeating(first.trial), facts=facts))
    missing = (*notes, *(result.missing for result in suspects[:1]))
    finding = Finding(True) if code == 0 else Finding("unknown", missing)
    together = Verdict("simulate", {Axis.COVERAGE: finding})
    return cases or [Result("simulate", about, together, facts=[("runs", f"{runs:,}")])]


def _of_system(system: str, pairs: Mapping[str, str], given: Mapping[str, Any]) -> SimulatedCore:
    """Return the testbed for the system's library. Options that the system does not know are settings of the core."""
    from capsize.campaign.library import simulated_library

    own = {name: value for name, value in pairs.items() if name in load(system).options}
    return simulated_library(system, own, fixed={name: pairs[name] for name in pairs if name not in own}, **given)


def _read(path: Path, testbed: SimulatedCore) -> Trial:
    """Return the trial in a file, with the settings that the user fixed."""
    trial = read_trial(path)
    if is_earlier(trial):
        trial, left_out = translated(trial)
        missing = f", without {', '.join(left_out)}" if left_out else ""
        print(f"{path}: written by an earlier simulator; carried out as well as possible{missing}", file=sys.stderr)
    return testbed.fixing(trial)


def _of_scripts(words: str, testbed: SimulatedCore, seed: int | None, runs: int | None) -> list[Trial]:
    """Return the runs of scripts: all, the first `runs`, or those from a seed on."""
    from capsize.campaign.scripted_trials import chosen_scripts, possible, trials_of

    scripts = possible(testbed, chosen_scripts(words))
    if not scripts:
        raise UsageError("--scripts: they change the members, and the core has no such request")
    trials = [trial for script in scripts for trial in trials_of(testbed, script)]
    if seed is not None:
        trials = [trial for trial in trials if seed <= trial.seed < seed + (runs or 1)]
        if not trials:
            raise UsageError(f"--seed: the scripts have no run {seed}")
    return trials[:runs]


def _following(path: Path, testbed: SimulatedCore, trial: Trial) -> Trial:
    names = [f"n{number}" for number in range(1, trial.options["nodes"] + 1)]
    return replace(trial, schedule=load_schedule(path, names, testbed.says.places))


def _carry_out(testbed: SimulatedCore, trials: Sequence[Trial], jobs: int) -> Iterator[TrialResult]:
    """Yield the results in order, from groups of runs that share a driver."""
    groups = [trials[begin : begin + TOGETHER] for begin in range(0, len(trials), TOGETHER)]
    if jobs == 1 or len(groups) == 1:
        for group in groups:
            yield from testbed.carry_out_all(group)
        return
    pool = ProcessPoolExecutor(min(jobs, len(groups)), initializer=_leave_signals_to_parent)
    try:
        for results in pool.map(testbed.carry_out_all, groups):
            yield from results
    except BaseException:  # do not wait for runs that are under way
        pool.shutdown(wait=False, cancel_futures=True)
        for process in multiprocessing.active_children():
            process.kill()
            process.join()
        raise
    pool.shutdown()


def _leave_signals_to_parent() -> None:
    """Let Ctrl-C reach only the parent, which ends this process."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)


def _invalid(results: Sequence[TrialResult]) -> list[TrialResult]:
    return [result for result in results if result.valid is False]


def _proved(trials: Sequence[Trial], suspects: Sequence[TrialResult]) -> bool:
    """Return whether most runs proved something. The others are a note, as in a hunt."""
    return 2 * (len(suspects) - len(_invalid(suspects))) < len(trials)


def as_text(
    about: str, trials: Sequence[Trial], suspects: Sequence[TrialResult], figures: Mapping[str, int], *,
    complete: bool = False, ignored: int = 0,
) -> list[str]:  # fmt: skip
    """Return the lines for stdout: the findings, the sums, and a note on runs that proved too little.

    `complete`: these are all runs of some scripts.
    """
    invalid, weak = _invalid(suspects), [result for result in suspects if result.valid is not False]
    proved, valid = _proved(trials, suspects), len(trials) - len(suspects) - ignored
    numbers = {"invalid": len(invalid), "valid": valid, "unknown": len(weak), "ignored": ignored}
    parts = [f"{number:,} {word}" for word, number in numbers.items() if number]
    summary = ", ".join(parts) if suspects or ignored else "all valid"
    sums = ", ".join(f"{number:,} {name}" for name, number in figures.items())
    scripts = list(dict.fromkeys(trial.options["script"] for trial in trials if "script" in trial.options))
    first, last = trials[0].seed, trials[-1].seed
    which = f"seed {first}" if first == last else ", ".join(scripts) or f"seeds {first} to {last}"
    lines = as_lines(invalid if proved else [*invalid, *weak])
    lines.append(f"{count(len(trials), 'simulated run')} of {about}, {summary} ({which}): {sums}")
    if complete and not invalid and not ignored:
        lines.append(f"No single fault at any place of {count(len(scripts), 'script')} breaks {about}.")
    if weak and proved:
        why = f"the first one: seed {weak[0].trial.seed}, {weak[0].missing}"
        lines.append(f"  note    {len(weak):,} of {count(len(trials), 'run')} proved too little; {why}")
    return lines


def as_lines(results: Sequence[TrialResult]) -> list[str]:
    """Return a line for each kind of finding, and one for all runs that proved too little."""
    kinds = _by_kind(results)
    return [line for name, alike in kinds.items() for line in (_as_line(name, alike), *_broken_rule(alike[0]))]


def _by_kind(results: Sequence[TrialResult]) -> dict[str, list[TrialResult]]:
    """As in a hunt, a finding has the name of the first anomaly in its first run, and all runs with that anomaly."""
    kinds: dict[str, list[TrialResult]] = {}
    for result in results:
        name = next((name for name in kinds if name in result.alarms), (*result.alarms, "")[0])
        kinds.setdefault(name, []).append(result)
    return kinds


def _broken_rule(result: TrialResult) -> list[str]:
    """Return a line with the first rule of Raft that the run broke, unless its finding names that rule."""
    broken = [place for place, reason in enumerate(result.because) if "(breaks I" in reason]
    return [f"  rule    {result.because[broken[0]]}"] if broken and broken[0] > 0 else []


def _as_line(name: str, results: Sequence[TrialResult]) -> str:
    data = [result.summary for result in results]
    seeds = ", ".join(str(one["seed"]) for one in data[:SEEDS_SHOWN])
    which = f"seed {seeds}" if len(data) == 1 else f"{len(data):,} runs, seeds {seeds}"
    which += ", …" if len(data) > SEEDS_SHOWN else ""
    if "script" in data[0]:
        which = f"script {data[0]['script']}" + (f" (and {len(data) - 1:,} more)" if len(data) > 1 else "")
    because = data[0]["because"][0]
    others = [other for other in dict.fromkeys(word for one in data for word in one["alarms"]) if other != name]
    beside = f" (also {', '.join(map(anomaly_name, others))})" if others else ""
    what = because if because.startswith(name) else f"{anomaly_name(name)}: {because}"
    return f"{word_of(data[0]['valid']).upper():8} {which}: {what}{beside}"
