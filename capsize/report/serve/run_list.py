"""The runs and campaigns of a store as rows to search, filter and sort. Unchanged files are not read again."""

import logging
import re
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property, partial
from itertools import islice
from threading import Lock
from typing import Any

from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.diagnosis.catalog import anomaly_name
from capsize.errors import StoreError
from capsize.history.health_figures import HealthFigures
from capsize.history.json_object import JsonObject
from capsize.history.store import CAMPAIGNS, HISTORY, REPORT, RUN, SUITES, VERDICT
from capsize.history.suite_record import Result, ResultRow, SuiteRecord
from capsize.report.checklist import scenarios_played, unproven_result
from capsize.report.serve.confined import Confined
from capsize.report.stored_run import PYTEST, StoredRun
from capsize.report.suite_text import verdict_word
from capsize.report.text import faults_landed
from capsize.text.formatting import command_line, name_text, visible

log = logging.getLogger(__name__)
SIGNS = {
    "invalid": "✗", "error": "!", "unknown": "?", "ignored": "✗", "valid": "✓", "running": "▸", "part of a run": "·",
    "not judged": "–", "unreadable": "!",
}  # fmt: skip
STATES = tuple(SIGNS)
"""States of a run, the most severe first."""
FRESH_S = 15.0
"""A test on another machine is running if its history changed within this time."""
RECORD_FRESH_S = 600.0
"""The same for a run and its record."""


@dataclass(frozen=True)
class RunRow:
    """A run with its `record`, or the folder of one test. Its texts are escaped for display, except the record's."""

    name: str
    run_id: str
    state: str
    started: str = ""
    system: str = ""
    workload: str = ""
    faults: tuple[str, ...] = ()
    """The tests, scenarios and faults that happened; without a verdict, those that were planned."""
    options: str = ""
    seed: int | None = None
    operations: int | None = None
    landed: str = ""
    anomalies: tuple[tuple[str, int], ...] = ()
    missing: tuple[str, ...] = ()
    because: str = ""
    backend: str = ""
    nodes: int | None = None
    limit_s: float | None = None
    repeat: str = ""
    campaign: str = ""
    commit: str = ""
    has_report: bool = False
    goes_on: bool = False
    record: SuiteRecord | None = None
    suite: str = ""
    """Of a test, the name of its run's record."""
    test: str = ""
    pytest: str = ""
    """The id of the pytest test that it belongs to."""
    unproven: str = ""
    """Of a test with a valid history that has not passed, its result: skipped, missed or played."""
    is_part: bool = False
    part_ids: tuple[str, ...] = ()
    parts: tuple[RunRow, ...] = ()
    """The folders of this run that no record names: tests that are running, earlier tries, further clusters."""

    @cached_property
    def tests_by_result(self) -> dict[str, list[ResultRow]]:
        """The tests of its record, the most severe results first.

        While the run goes on, a test without a result is running or waiting; "pending" if only the record was read.
        """
        running = {part.test for part in self.parts if part.goes_on}
        groups: dict[str, list[ResultRow]] = {}
        for test in sorted(self.record.tests if self.record else (), key=lambda test: [*Result].index(test.result)):
            result: str = test.result
            if self.goes_on and test.result == Result.LEFT and test.reason is None:
                result = "running" if test.name in running else "waiting" if running else "pending"
            groups.setdefault(result, []).append(test)
        return groups

    @cached_property
    def seeds(self) -> set[str]:
        """Its own seed, and those of its tests."""
        tests = self.record.tests if self.record else ()
        return {str(seed) for seed in (self.seed, *(test.seed for test in tests if test.tries)) if seed is not None}

    @cached_property
    def words(self) -> str:
        """What a search looks through."""
        words = [
            self.given_name,
            self.run_id,
            self.system,
            self.workload,
            *self.faults,
            self.options,
            self.started,
            self.backend,
            self.pytest,
            self.unproven,
            *self.tests_by_result,
        ]
        return " ".join([*words, self.campaign, self.commit, *dict(self.anomalies), self.because]).lower()

    def matches(self, term: str) -> bool:
        """Return whether a search for `term` finds it. A term must be at the start of a word: "installed" has "stall".

        A seed and a state must be equal.
        """
        if term.removeprefix("seed ") in self.seeds:
            return True
        if term in STATES or term.startswith("seed "):
            return term == (self.unproven or self.state)
        start = r"(?<![^\W_])" if term[0].isalnum() else ""
        return re.search(start + re.escape(term), self.words) is not None

    @property
    def path(self) -> tuple[str, str]:
        return self.name, self.run_id

    @property
    def given_name(self) -> str:
        """The folder of its tests in the store: its --name, or else its workload."""
        return self.name if self.record is None else (self.record.folder or self.workload).partition("/")[0]

    @property
    def hunt(self) -> str:
        """The name of its hunt, which is the folder of all its runs; "" if it belongs to none."""
        return self.name if self.campaign == self.name else ""

    @property
    def severity(self) -> int:
        """Its rank by state; 0 is the most severe."""
        return STATES.index(self.state)


SORTS: dict[str, Callable[[RunRow], Any]] = {
    "verdict": lambda row: row.severity,
    "started": lambda row: (row.started or row.run_id, row.run_id),
    "system": lambda row: (row.system, row.options, row.workload),
    "workload": lambda row: (row.workload, row.system),
    "seed": lambda row: -1 if row.seed is None else row.seed,
    "result": lambda row: (sum(number for _, number in row.anomalies), row.anomalies),
}


class Catalogue:
    """The rows of one store."""

    def __init__(self, store: Confined) -> None:
        self.store = store
        self._known: dict[tuple[str, str], tuple[Any, RunRow]] = {}
        self._lock = Lock()

    def rows(self, limit: int | None = None) -> list[RunRow]:
        """Return the runs, newest first: each record, and each folder that belongs to none.

        The folders that a record names are not read. With `limit`, nor are those that are too old for the list.
        """
        files = [name for name in reversed(self.store.names(SUITES, folders=False)) if name.endswith(".json")]
        records = [row for name in files[:limit] if (row := self.suite(name.removesuffix(".json")))]
        oldest = "" if limit is None or len(files) <= limit else files[limit - 1]
        named = {test.folder for row in records if row.record for test in row.record.tests}
        paths = [(run_id, name) for name in self.store.names() for run_id in self.store.names(name)]
        paths = [(run_id, name) for run_id, name in paths if f"{name}/{run_id}" not in named and run_id >= oldest]
        parts: dict[str, list[RunRow]] = {row.record.name: [] for row in records if row.record}

        def without_parts() -> Iterable[RunRow]:
            for row in filter(None, (self.row(name, run_id) for run_id, name in sorted(paths, reverse=True))):
                if row.suite in parts:
                    parts[row.suite].append(row)
                else:
                    yield row

        others = [self._with_clusters(row) for row in islice(without_parts(), limit)]
        clusters = {part.path for row in others for part in row.parts}
        rows = [replace(row, parts=tuple(parts[row.record.name])) if row.record else row for row in records]
        for row in others:
            if row.path not in clusters:
                rows.append(replace(row, state="part of a run") if row.is_part and row.state == "valid" else row)
        return sorted(rows, key=SORTS["started"], reverse=True)[:limit]

    def _with_clusters(self, row: RunRow) -> RunRow:
        parts = tuple(filter(None, (self.row(row.name, each) for each in row.part_ids if each != row.run_id)))
        return replace(row, parts=parts) if parts else row

    def whole_of(self, test: RunRow) -> RunRow | None:
        """Return the run that a test is a part of, if it is in the store."""
        if test.suite:
            return self.suite(test.suite)
        return next((row for row in self.rows() if test.path in (part.path for part in row.parts)), None)

    def suite(self, name: str) -> RunRow | None:
        """Return the run with this record, or None if it does not exist."""
        mark = self.store.mark(SUITES, f"{name}.json")
        if mark[0] < 0:
            return None

        def read() -> RunRow:
            data = self.store.object(SUITES, f"{name}.json")
            if data is None:
                raise StoreError(f"{SUITES}/{name}.json is damaged")
            record = replace(SuiteRecord.from_json(data), name=name)
            return record_row(record, goes_on=_is_alive(record.owner, mark[1], RECORD_FRESH_S))

        return self._cached((SUITES, f"{name}.html"), mark, read)

    def _cached(self, path: tuple[str, str], marks: object, read: Callable[[], RunRow]) -> RunRow:
        with self._lock:
            known_marks, row = self._known.get(path, (None, None))
        if row is not None and known_marks == marks and not row.goes_on:
            return row
        try:
            row = read()
        except StoreError as error:
            row = RunRow(*path, "unreadable", because=visible(str(error), 300))
        except Exception:  # a damaged file must not hide the other runs
            log.exception("%s/%s could not be read", *path)
            row = RunRow(*path, "unreadable")
        with self._lock:
            self._known[path] = (marks, row)
        return row

    def run(self, name: str, run_id: str) -> StoredRun:
        return StoredRun.of(partial(self.store.read, name, run_id), f"{name}/{run_id}/")

    def row_at(self, folder: str) -> RunRow | None:
        """Return the row whose path is `folder`, as "name/run_id"; None if there is none."""
        parts = folder.split("/")
        if len(parts) != 2:
            return None
        return self.row(*parts) or (self.suite(parts[1].removesuffix(".html")) if parts[0] == SUITES else None)

    def row(self, name: str, run_id: str) -> RunRow | None:
        """Return the row of one folder, or None if it does not exist."""
        run_mark = self.store.mark(name, run_id, RUN)
        if run_mark[0] < 0:
            return None
        marks = (run_mark, self.store.mark(name, run_id, VERDICT), self.store.mark(name, run_id, REPORT)[0] >= 0)
        return self._cached((name, run_id), marks, partial(self._read, name, run_id, has_report=marks[2]))

    def _read(self, name: str, run_id: str, *, has_report: bool) -> RunRow:
        run = self.run(name, run_id)
        facts, verdict = run.facts, run.verdict
        config, health = facts.child("config"), HealthFigures.of(verdict.figures)
        faults = [*scenarios_played(verdict), *(name for name, kind in health.faults.items() if kind.landed)]
        if "faults" not in JsonObject.of(verdict.figures.get("health")):
            faults = facts.texts("kinds") or config.texts("faults")
        goes_on = run.state == "not judged" and _is_alive(
            facts.text("owner"), self.store.mark(name, run_id, HISTORY)[1], FRESH_S
        )
        names = Counter(visible(anomaly.name, 60) for anomaly in verdict.anomalies)
        reasons = [
            *run.problems,
            run.root_cause.sentence,
            *(why for axis in verdict.axes.values() for why in axis.because),
        ]
        options = config.child("options") | {f"then {key}": value for key, value in config.child("then").items()}
        return RunRow(
            name,
            run_id,
            "running" if goes_on else run.state,
            started=name_text(facts.get("started_at"), 40),
            system=name_text(config.get("system"), 60),
            workload=name_text(config.get("workload"), 60),
            faults=tuple(name_text(word, 60) for word in list(dict.fromkeys(faults))[:40]),
            options=_options_text(options),
            seed=facts.whole("seed"),
            operations=health.operations,
            landed=faults_landed(verdict) if health.faults else "",
            anomalies=tuple(names.most_common(20)),
            missing=tuple(axis for axis, finding in verdict.axes.items() if finding.valid == "unknown"),
            because=visible(next(filter(None, reasons), ""), 300) or name_text(facts.get("error"), 2000),
            backend=name_text(facts.child("backend").get("name"), 40),
            nodes=len(facts.array("nodes")) or None,
            limit_s=None if (limit := config.number("time_limit_s")) is None else float(limit),
            repeat=name_text(facts.get("repeat"), 2000),
            campaign=name_text(facts.get("campaign"), 80),
            commit=name_text(facts.get("commit"), 40),
            has_report=has_report,
            goes_on=goes_on,
            suite=facts.text("suite"),
            test=name_text(facts.get("test") or "", 200),
            pytest=name_text(facts.get(PYTEST) or "", 200),
            unproven=unproven_result(run) or "",
            is_part=run.is_part,
            part_ids=tuple(run.parts),
        )

    def campaigns(self) -> list[dict[str, Any]]:
        """Return the campaigns, newest first."""
        files = [name for name in self.store.names(CAMPAIGNS, folders=False) if name.endswith(".json")]
        return [campaign for name in reversed(files) if (campaign := self.campaign(name.removesuffix(".json")))]

    def campaign(self, name: str) -> dict[str, Any] | None:
        """Return one campaign: its runs, the runs that could not start, and counts; None if it does not exist.

        Its file is written when the first run ends. Until then, its runs are found by the campaign that they name.
        """
        rows: list[RunRow] = []
        failed: list[tuple[str, str]] = []
        try:
            data = self.store.object(CAMPAIGNS, f"{name}.json")
        except StoreError as error:
            data, failed = JsonObject(), [("", str(error))]
        if data is None:
            rows = [row for row in self.rows() if row.campaign == name]
            if not rows:
                return None
            data = JsonObject()
        for run in data.children("runs"):
            if row := self.suite(run.text("suite")) or self.row_at(run.text("folder")):
                rows.append(self._with_clusters(row))
            elif "error" in run:
                failed.append((name_text(run.get("repeat"), 2000), name_text(run.get("error"), 1000)))
        owner = ProcessIdentity.parse(data.text("owner"))
        planned, done = data.whole("planned"), len(data.array("runs"))
        return {
            "name": name,
            "started": name_text(data.get("started_at"), 40),
            "planned": planned,
            "done": done,
            "rows": sorted(rows, key=SORTS["verdict"]),
            "failed": failed,
            "families": [
                {key: name_text(row.get(key) or "", 1000) for key in ("system", "family", "needs")}
                | {"landed": str(row.whole("landed") or 0)}
                for row in data.children("families")
            ],
            "states": Counter(row.state for row in rows),
            "goes_on": any(row.goes_on for row in rows)
            or (owner is not None and owner.alive() and (planned is None or done < planned)),
            "anomalies": Counter(word for row in rows for word, _ in row.anomalies),
            "command": command_line(data.get("argv")),
        }


def record_row(record: SuiteRecord, *, goes_on: bool) -> RunRow:
    """Return the row of a record. `goes_on` says whether the process that wrote it is alive."""
    state, because = verdict_word(record), next(iter(record.because), "")
    if record.exit_code is None and record.valid is not False and goes_on:
        state = "running"
    elif record.exit_code is None and not goes_on:
        because = "capsize ended before the run did"
    anomalies = (visible(anomaly_name(test.anomaly), 60) for test in record.tests if test.anomaly)
    return RunRow(
        SUITES,
        f"{record.name}.html",
        state,
        started=visible(record.started_at, 40),
        system=visible(record.system, 60),
        workload=visible(record.workload, 60),
        faults=tuple(dict.fromkeys(visible(test.name.partition("#")[0], 60) for test in record.tests if test.tries)),
        options=_options_text(record.options),
        seed=record.seed,
        operations=sum(test.operations for test in record.tests),
        anomalies=tuple(Counter(anomalies).items()),
        because=visible(because, 300),
        campaign=visible(record.campaign or "", 80),
        record=record,
        goes_on=record.exit_code is None and goes_on,
    )


def _options_text(options: Mapping[str, Any]) -> str:
    return " ".join(f"{visible(key, 40)}={name_text(value, 80)}" for key, value in options.items())


def _is_alive(owner: str, changed_ns: int, fresh_s: float) -> bool:
    """Return whether a process still runs; on another machine, whether its file has changed lately."""
    process = ProcessIdentity.parse(owner)
    if process is not None and process.here():
        return process.alive()
    return time.time() - changed_ns / 1e9 < fresh_s


def choose(
    rows: Iterable[RunRow],
    *,
    text: str = "",
    states: Iterable[str] = (),
    system: str = "",
    workload: str = "",
    fault: str = "",
    campaign: str = "",
    sort: str = "-started",
) -> list[RunRow]:
    """Return the rows that match all filters and every word of `text`, sorted ("-name": descending)."""
    wanted, words = set(states), re.findall(r"seed \d+|\S+", " ".join(text.lower().split()))
    matching = [
        row
        for row in rows
        if (not wanted or row.state in wanted)
        and (not system or row.system == system)
        and (not workload or row.workload == workload)
        and (not fault or fault in row.faults)
        and (not campaign or row.campaign == campaign)
        and all(map(row.matches, words))
    ]
    key = SORTS.get(sort.removeprefix("-"), SORTS["started"])
    return sorted(matching, key=key, reverse=sort.startswith("-"))
