"""`--last-failed`: a failure is remembered until the same test passes with the same settings."""

from collections.abc import Iterator
from dataclasses import dataclass, fields, replace
from pathlib import Path
from typing import Any

from capsize.config import GIVEN, RunConfig, SchedulePattern, Ssh, is_given
from capsize.credentials import lacking, refuse_masked
from capsize.errors import UsageError
from capsize.history import store
from capsize.history.suite_record import Result, SuiteRecord
from capsize.run.generator.turns import GENERATED
from capsize.run.selection import Selection
from capsize.run.test import AGED, LIBRARY, RANDOM

NOT_INHERITED = ("seed", "name", "stop_at_anomaly", "ssh", "ignores_anomalies")
"""Settings that --last-failed does not take from a record. No stored file may say which hosts capsize logs in to."""
SEEDED = (AGED, GENERATED, LIBRARY, RANDOM)
"""The seed chooses the faults of these tests, so with another seed they are other tests."""


@dataclass(frozen=True, slots=True)
class _Failures:
    """The tests that are still to pass with one config, each with the seed of its failure."""

    config: RunConfig
    seeds: dict[str, int | None]


def after_failures(config: RunConfig, selection: Selection, root: Path) -> tuple[RunConfig, Selection]:
    """Return the config and the selection that play the newest failures again; without any, the given ones.

    Raises UsageError if the store has no run of the system, or if a secret of the failed run is missing.
    """
    if not (failures := _open_failures(config, root)):
        return config, selection
    newest, *older = sorted(failures, key=lambda each: not selection.may_select(each.seeds))
    refuse_masked({**newest.config.then, **newest.config.options})
    still_failed = dict.fromkeys(name for each in older for name in selection.may_select(each.seeds))
    return newest.config, replace(selection, failed=newest.seeds, still_failed=tuple(still_failed))


def _open_failures(config: RunConfig, root: Path) -> list[_Failures]:
    """Return the failures of the system in the store, the newest first.

    Each gets the settings of its run that `config` leaves open, also the seed, which chose its aged clusters.
    """
    failures: dict[str, _Failures] = {}
    passed: set[tuple[str, str, int | None]] = set()
    failed_later: set[tuple[str, str, str | None]] = set()
    records = [record for record in _records(config.system, root) if any(row.tries for row in record.tests)]
    if not records:
        raise UsageError(f"--last-failed: {root} has no run of {config.system}; make one without this option")
    for record in records:
        stored = _config_of(record)
        again = _inherit(config, stored)
        if "seed" not in config.given:
            again = replace(again, seed=record.seed)
        settings, stored_settings = _settings(again), _settings(stored)
        # All masked values look alike, so only a run that was asked for those of a failure can clear it.
        can_clear = record.repeats_failures or not (lacking(stored.options) or lacking(stored.then))
        for row in record.tests:
            is_seeded = row.name.partition("#")[0] in SEEDED
            as_stored = stored_settings, row.name, record.seed if is_seeded else None
            as_now = settings, row.name, again.seed if is_seeded else None
            is_ignored = row.result == Result.IGNORED and config.ignores_anomalies
            if can_clear and (row.result in (Result.PASSED, Result.PLAYED) or is_ignored):
                passed.add(as_stored)
            elif row.result in (Result.FAILED, Result.UNKNOWN):
                failure = settings, row.name, row.anomaly  # the newest of each kind stands for the others
                if failure not in failed_later and passed.isdisjoint({as_stored, as_now}):
                    seeds = failures.setdefault(again.command(), _Failures(again, {})).seeds
                    seeds.setdefault(row.name, None if "seed" in config.given else row.seed)
                failed_later.add(failure)
    return list(failures.values())


def _records(system: str, root: Path) -> Iterator[SuiteRecord]:
    for path in sorted((root / store.SUITES).glob("*.json"), reverse=True):
        if (record := SuiteRecord.from_json(store.read_json(path))).system == system:
            yield record


def _config_of(record: SuiteRecord) -> RunConfig:
    """Older records have only the options and the workload."""
    older = {"system": record.system, "workload": record.workload, "options": record.options, "seed": record.seed}
    return RunConfig.from_json(RunConfig(seed=0).to_json() | older | dict(record.config))


def _inherit[T: RunConfig | SchedulePattern](given: T, stored: T) -> T:
    """Return `given` with the values of `stored` that the user has left open."""
    values: dict[str, Any] = {}
    for name in (item.name for item in fields(given) if item.name not in NOT_INHERITED):
        own, earlier = getattr(given, name), getattr(stored, name)
        if name == GIVEN:
            values[name] = tuple(dict.fromkeys([*own, *(each for each in earlier if each not in NOT_INHERITED)]))
        elif name == "pattern":
            values[name] = _inherit(own, earlier)
        elif name in ("options", "then"):
            values[name] = {**earlier, **own}
        elif not is_given(given, name) and (name, earlier) != ("backend", "ssh"):
            values[name] = earlier
    return replace(given, **values)


def _settings(config: RunConfig) -> str:
    """Return the settings that tell two tests of one name apart. Three options differ if only one test gives them."""
    given = tuple(name for name in config.given if name in ("workload", "time_limit_s", "nodes"))
    backend = "auto" if config.backend == "ssh" else config.backend
    return replace(config, seed=0, name="", stop_at_anomaly=False, backend=backend, ssh=Ssh(), given=given).command()
