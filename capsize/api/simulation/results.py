"""The results of `capsize simulate`: as text, as JSON, and as test cases for CI."""

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

from capsize.analysis.simulation.applied_checks import DEADLINES, LABELS, LIVENESS, REASONS, REFERENCE_REASONS, SAFETY
from capsize.diagnosis.catalog import anomaly_name
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict, validity_name
from capsize.hunt.never_succeeded import NeverSucceeded
from capsize.report.ci_result import Result
from capsize.run.testbeds.diagnosed import Diagnosed
from capsize.run.trial import ScriptTrial, Trial, TrialResult
from capsize.text.formatting import count
from capsize.text.wrapping import wrapped

KINDS_SHOWN = 2
"""Further kinds of findings that have a line below the first one's summary."""
SEEDS_SHOWN = 5
"""Of each kind of finding."""


class CheckCounts:
    """How many runs each check judged, and how many it had to skip."""

    def __init__(self) -> None:
        self._judged = Counter[str]()
        self._skipped = Counter[tuple[str, str]]()
        """By check and obstacle."""

    def add(self, result: TrialResult) -> None:
        """Count a run."""
        self._judged.update(result.judged)
        self._skipped.update(result.skipped.items())

    def as_data(self) -> dict[str, Any]:
        """Return, by check, the number of runs that it `judged`, and of those `skipped` by obstacle."""
        return {
            check: {
                "judged": self._judged[check],
                "skipped": {obstacle: runs for (other, obstacle), runs in self._skipped.items() if other == check},
            }
            for check in LABELS
        }

    def as_text(self, *, has_driver: bool = True) -> list[str]:
        """Return the counts, and a line for each obstacle. The reference Raft has no driver to change."""
        lines: list[str] = []
        for axis, checks in (("safety", SAFETY), ("liveness", LIVENESS), ("deadlines", DEADLINES)):
            if judged := [f"{label} {self._judged[check]:,}" for check, label in checks.items() if self._judged[check]]:
                lines.append(f"  judged  {axis}: {', '.join(judged)}")
        for obstacle, reason in (REASONS if has_driver else REFERENCE_REASONS).items():
            counts = {label: self._skipped[check, obstacle] for check, label in LABELS.items()}
            if skipped := [f"{label} {runs:,}" for label, runs in counts.items() if runs]:
                lines.append(f"  skipped {', '.join(skipped)}: {reason}")
        return lines


class Results:
    """The finished runs of the core `about`. Runs that show a finding in `ignore` are only counted."""

    def __init__(self, about: str, ignore: Sequence[str] = (), *, has_driver: bool = True) -> None:
        self.about, self._ignore, self._has_driver = about, ignore, has_driver
        self.trials: list[Trial] = []
        self.figures = Counter[str]()
        self.invalid: list[TrialResult] = []
        self.weak: list[TrialResult] = []
        """The runs that proved too little."""
        self.ignored = Counter[str]()
        self.interrupted: str | None = None
        """The signal that ended the runs, in a sentence."""
        self.gone: str | None = None
        """The finding that a repeated trial no longer shows, in a sentence."""
        self.diagnosed: Diagnosed | None = None
        """The verdict of the `shown` trial with its diagnosis, if that trial is invalid."""
        self.checks = CheckCounts()
        self._suspects: list[TrialResult] = []
        self._never_succeeded = NeverSucceeded()

    def add(self, result: TrialResult) -> bool:
        """Count a run; return whether it shows a finding that no earlier one showed."""
        self.trials.append(result.trial)
        self.figures.update(result.figures)
        self._never_succeeded.add(result)
        self.checks.add(result)
        if name := result.first_of(self._ignore):
            self.ignored[name] += 1
            return False
        new = bool(result.alarms) and not any(result.alarms[0] in other.alarms for other in self.invalid)
        if result.valid is not True:
            self._suspects.append(result)
            (self.invalid if result.valid is False else self.weak).append(result)
        return new

    @property
    def shown(self) -> Trial:
        """The trial to repeat and to report: the first invalid one, else the first suspect, else the first."""
        return next((result.trial for result in (*self.invalid, *self.weak)), self.trials[0])

    @property
    def proved(self) -> bool:
        """Whether most runs proved something, and each kind of request succeeded. Other weak runs are a note."""
        return 2 * len(self.weak) < len(self.trials) and not self._never_succeeded.kinds

    @property
    def exit_code(self) -> int:
        """1 if a run is invalid, 2 if the runs proved too little, else 0."""
        return 1 if self.invalid else 0 if self.proved and not self.interrupted else 2

    @property
    def notes(self) -> list[str]:
        """What a reader has to know beside the findings."""
        notes = [f"ignored {name} in {count(number, 'run')}" for name, number in self.ignored.items()]
        notes += [
            f"no {kind} request succeeded in any of the {runs:,} runs that sent some; `capsize hunt` asks why"
            for kind, runs in self._never_succeeded.kinds.items()
        ]
        return [*notes, *filter(None, (self.gone, self.interrupted))]

    def seeds_by_anomaly(self) -> dict[str, tuple[int, ...]]:
        """Return the seeds of the invalid runs, under the name of each anomaly that they show."""
        seeds: dict[str, list[int]] = {}
        for result in self.invalid:
            for name in dict.fromkeys(map(anomaly_name, result.alarms)):
                seeds.setdefault(name, []).append(result.trial.seed)
        return {name: tuple(numbers) for name, numbers in seeds.items()}

    def as_data(self) -> dict[str, Any]:
        """Return the keys of --json that are about the runs."""
        data = {
            "core": self.about,
            "first_seed": self.trials[0].seed,
            "runs": len(self.trials),
            **self.figures,
            "found": [result.summary for result in self._suspects],
            "ignored": self.ignored,
            "checks": self.checks.as_data(),
            "notes": self.notes,
        }
        if self.diagnosed is not None and self.diagnosed.verdict.diagnosis is not None:
            data["diagnosis"] = [line.to_json() for line in self.diagnosed.verdict.diagnosis]
        return data

    def as_cases(self, repeating: Callable[[Trial], str]) -> list[Result]:
        """Return a test case for each kind of finding; without one, a case for all runs together."""
        cases: list[Result] = []
        for name, alike in _by_kind(self.invalid).items():
            word, first = anomaly_name(name), alike[0]
            because = tuple(reason.text if reason.anomaly == word else reason.headline for reason in first.reasons)
            verdict = Verdict("simulate", {Axis.SAFETY: Finding(False)}, (Anomaly(word, because or (word,)),))
            facts, repeat = [("runs", f"{len(alike):,} of {len(self.trials):,}")], repeating(first.trial)
            cases.append(Result("simulate", f"{self.about}: {word}", verdict, repeat=repeat, facts=facts))
        missing = (*self.notes, *(result.missing for result in self.weak[:1]))
        coverage = Finding("unknown", missing) if self.exit_code else Finding(True)
        together = Verdict("simulate", {Axis.COVERAGE: coverage})
        return cases or [Result("simulate", self.about, together, facts=[("runs", f"{len(self.trials):,}")])]

    def as_text(self, *, complete: bool = False, reserved: int = 0) -> list[str]:
        """Return the lines for stdout: the findings, the sums, and notes.

        `complete`: these are all runs of scripts. `reserved` lines of the screen follow.
        """
        trials, weak, ignored = self.trials, self.weak, self.ignored.total()
        valid = len(trials) - len(self._suspects) - ignored
        numbers = {"invalid": len(self.invalid), "valid": valid, "unknown": len(weak), "ignored": ignored}
        parts = [f"{number:,} {word}" for word, number in numbers.items() if number]
        summary = "all valid" if valid == len(trials) else ", ".join(parts)
        sums = ", ".join(f"{number:,} {name}" for name, number in self.figures.items())
        scripts = list(dict.fromkeys(trial.script_name for trial in trials if isinstance(trial, ScriptTrial)))
        first, last = trials[0].seed, trials[-1].seed
        which = ", ".join(scripts) or f"seeds {first} to {last}"
        if len(trials) == 1:
            which = f"seed {first}"
        kinds = _by_kind(self.invalid if self.proved else [*self.invalid, *weak])
        if self.diagnosed is not None and self.diagnosed.summary is not None:
            from capsize.report.summary_text import HEIGHT, failure_lines

            (_, alike), *others = _by_kind(self.invalid).items()
            ending = [line for other in others[:KINDS_SHOWN] for line in wrapped("", _as_line(*other), 1)]
            ending += wrapped("  and     ", ", ".join(anomaly_name(other) for other, _ in others[KINDS_SHOWN:]), 1)
            ending += wrapped("", f"{count(len(trials), 'simulated run')} of {self.about}, {summary} ({which})", 1)
            ending += wrapped("  note    ", "; ".join(self.notes))
            return failure_lines(self.diagnosed.summary, _which(alike), ending, HEIGHT - reserved)
        lines = [_as_line(name, alike) for name, alike in kinds.items()]
        lines.append(f"{count(len(trials), 'simulated run')} of {self.about}, {summary} ({which}): {sums}")
        if complete and self.proved and not self.invalid and not ignored:
            played = f"{count(len(scripts), 'script')} breaks {self.about}: {count(len(trials), 'run')}"
            lines.append(f"No single fault at any place of {played}.")
        lines += self.checks.as_text(has_driver=self._has_driver)
        if weak and self.proved:
            why = f"the first one: seed {weak[0].trial.seed}, {weak[0].missing}"
            lines.append(f"  note    {len(weak):,} of {count(len(trials), 'run')} proved too little; {why}")
        return [*lines, *(f"  note    {note}" for note in self.notes)]


def _by_kind(results: Sequence[TrialResult]) -> dict[str, list[TrialResult]]:
    """As in a hunt, a finding has the name of the first anomaly in its first run, and all runs with that anomaly."""
    kinds: dict[str, list[TrialResult]] = {}
    for result in results:
        name = next((name for name in kinds if name in result.alarms), (*result.alarms, "")[0])
        kinds.setdefault(name, []).append(result)
    return kinds


def _which(results: Sequence[TrialResult]) -> str:
    """Return the first seeds or the first script of these runs."""
    first = results[0]
    if first.script:
        return f"script {first.script}" + (f" (and {len(results) - 1:,} more)" if len(results) > 1 else "")
    if len(results) == 1:
        return f"seed {first.trial.seed}"
    seeds = ", ".join(str(each.trial.seed) for each in results[:SEEDS_SHOWN])
    return f"{len(results):,} runs, seeds {seeds}{', …' if len(results) > SEEDS_SHOWN else ''}"


def _as_line(name: str, results: Sequence[TrialResult]) -> str:
    """Return the line for all runs with the anomaly `name`; for runs that proved too little, `name` is empty."""
    first = results[0]
    what = first.reasons[0].headline if first.reasons else first.missing
    others = [alarm for alarm in dict.fromkeys(alarm for each in results for alarm in each.alarms) if alarm != name]
    if others:
        what += f" (also {', '.join(map(anomaly_name, others))})"
    return f"{validity_name(first.valid).upper():8} {_which(results)}: {what}"
