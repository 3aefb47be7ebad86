"""The command to run after a run. The run's record has the command, so the terminal and the page agree."""

import shlex
from dataclasses import fields, replace
from pathlib import Path

from capsize.config import RunConfig, SchedulePattern, replay_limit_s, words_of
from capsize.errors import CapsizeError
from capsize.history.store import SCHEDULE
from capsize.history.suite_record import Result, SuiteRecord
from capsize.masking import masked
from capsize.report.stored_run import StoredRun
from capsize.run.listing import without_time_limit
from capsize.run.supply import Suite
from capsize.text.paths import relative

KEPT = ("skip_faults", "skip_operations", "nodes", "backend", "disk", "ssh", "timeout_s", "recovery_timeout_s")
"""Options that a system may need in order to run at all, or to pass."""
LONGER = "10m"


def next_step(suite: Suite, record: SuiteRecord) -> str | None:
    """Return the command that shrinks a failure, plays what was left, or tests more; None if the run is unknown."""
    if record.folder is None or record.exit_code not in (0, 1):
        return None
    folder, config = suite.task.root / record.folder, suite.config
    if record.exit_code == 1:
        ignored = next(suite.entries[row.name] for row in record.tests if row.folder == record.folder).played.ignored
        other = ["--anomaly", ignored.left[0]] if ignored is not None and ignored.names and ignored.left else []
        return shlex.join(["capsize", "shrink", str(relative(folder)), *other])
    if suite.is_single and (again := retest_of_earlier_failure(config, folder)) is not None:
        return again
    if Result.LEFT in record.counts and suite.for_s is None:
        return suite.command(without_time_limit(config), suite.selection.words())
    return longer_command(config, "run" if suite.for_s is None else "hunt", suite.task.ignore)


def longer_command(config: RunConfig, command: str, ignore: tuple[str, ...]) -> str:
    """Return the `run` or the `hunt` that tests the system of `config` for longer."""
    words = ["capsize", command, *(["--for", LONGER] if command == "run" else []), "--system", config.system]
    for flag, settings in (("--opt", config.options), ("--then", config.then)):
        words += [word for key, value in sorted(settings.items()) for word in (flag, f"{key}={value}")]
    if "workload" in config.given:
        words += ["--workload", config.workload]
    words += words_of(config, without=[each.name for each in fields(config) if each.name not in KEPT])
    return shlex.join([*map(masked, words), *(word for name in ignore for word in ("--ignore", name))])


def retest_of_earlier_failure(config: RunConfig, folder: Path) -> str | None:
    """If this test is valid, but an earlier one with the same seed and faults was invalid, return a command to retest.

    One valid test does not prove a fix. The command tests the current program and options under the earlier faults.
    """
    now = StoredRun.read(folder)
    for path in sorted(folder.parent.glob(f"*-s{config.seed}"), reverse=True) if now.word == "valid" else ():
        earlier = StoredRun.read(path)
        if earlier.word != "invalid" or _test_of(earlier) != _test_of(now):
            continue
        if not _has_same_faults(config, path, earlier):
            continue
        if config.faults and (path / SCHEDULE).is_file():
            schedule, limit_s = str(relative(path / SCHEDULE)), replay_limit_s(earlier.facts)
            config = replace(config, schedule=schedule, pattern=SchedulePattern(), time_limit_s=limit_s)
        return config.command()
    return None


def _has_same_faults(config: RunConfig, folder: Path, earlier: StoredRun) -> bool:
    """Return whether `config` follows the schedule of the run in `folder`, or asks for the same faults."""
    try:
        before = RunConfig.from_json(earlier.facts.child("config"))
        if config.schedule:
            return Path(config.schedule).read_bytes() == (folder / SCHEDULE).read_bytes()
    except OSError, CapsizeError:
        return False
    return _faults_of(before) == _faults_of(config)


def _faults_of(config: RunConfig) -> tuple[object, ...]:
    pattern = replace(config.pattern, given=())
    return config.schedule, config.faults, set(config.skipped_faults), pattern, set(config.then)


def _test_of(run: StoredRun) -> tuple[object, ...]:
    """Return the settings that identify a test, without release and options: a change of either may be the fix."""
    config, name = run.facts.child("config"), run.facts.child("attributes").get("name")
    system = config.get("system"), name, config.child("options").get("bin")
    return system, run.facts.array("nodes"), config.get("workload")
