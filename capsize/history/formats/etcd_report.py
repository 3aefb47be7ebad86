"""Read the reports of etcd's robustness tests: the requests and answers of all clients, `client-N/operations.json`.

All clients of a report form one history, so the files beside `path` are read, too; `watch.json` is not read. The model
`etcd` (`capsize/checker/models/etcd.py`) defines the operations.

After an error, the outcome of a request is unknown. If a read returned a value that only this request wrote, it
made the revision of this value. Otherwise it can only have made a revision that no other request made; if there is no
such revision, it changed nothing. A revision that no request can have made means that a client's file is missing.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np

from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.formats.json_text import json_values
from capsize.history.operation import Operation, Outcome, Value

OPERATIONS = "operations.json"
"""The operations of one client in a report of etcd's robustness tests."""
MAX_REVISIONS = 10_000_000
Pairs = set[tuple[str, Value]]
"""Written (key, value) pairs."""


def read_etcd_report(path: Path) -> History:
    """Return the history of all clients of the report. Raises HistoryError for requests unknown to the model."""
    reader = _Reader(path)
    for client in clients_beside(path):
        reader.read(client)
    return reader.finish()


def clients_beside(path: Path) -> list[Path]:
    """Return the files of all clients of the report that `path` belongs to, in order."""
    folder = path.absolute().parent
    if path.name != OPERATIONS or not folder.name.startswith("client-"):
        return [path]
    return sorted(folder.parent.glob(f"client-*/{OPERATIONS}"))


class _Reader:
    def __init__(self, path: Path) -> None:
        self.path = path
        self.operations: list[Operation] = []
        self.lines: list[int] = []
        self.files: list[str] = []
        """Where each operation stands."""
        self.claimed: set[int] = {1}
        self.by_leases: set[int] = set()
        """Revisions that the end of a lease may have made."""
        self.seen: dict[int, Pairs] = defaultdict(set)
        """Revision -> (key, value) pairs that were read from it."""
        self.last = 1
        """The largest revision in an answer."""

    def read(self, path: Path) -> None:
        """Add the operations of one client."""
        name = f"{path.parent.name}/{path.name}"
        for line, record in json_values(path):
            self.lines.append(line)
            self.files.append(name)
            try:
                self._add(record)
            except (KeyError, TypeError, ValueError, AttributeError) as reason:
                problem = f"no operation of etcd's robustness tests: {type(reason).__name__} {reason}"
                expected = "expected ClientId, Input, Call, Output and Return"
                raise HistoryError(f"{problem}; {expected}", where=f"{path}:{line}") from None

    def finish(self) -> History:
        """Return the history. Each operation with an unknown outcome gets the revisions that it may have made."""
        if not self.operations:
            raise HistoryError("no operation; expected those of a client", where=f"{self.path}:1")
        if self.last > MAX_REVISIONS:
            raise HistoryError(f"revision {self.last:,}; expected less than {MAX_REVISIONS:,}", where=str(self.path))
        gaps = [revision for revision in range(2, self.last + 1) if revision not in self.claimed]
        writers = Counter(pair for op in self.operations for pair in _written(op))
        made = {pair: revision for revision, pairs in self.seen.items() for pair in pairs if writers[pair] == 1}
        explained = set(self.by_leases)
        nothing: Pairs = set()
        for index, op in enumerate(self.operations):
            if op.outcome != "info":
                continue
            written = _written(op)
            confirmed = {made[pair] for pair in written if pair in made}.intersection(gaps)
            own = tuple(confirmed or (revision for revision in gaps if self.seen.get(revision, nothing) <= written))
            explained.update(own)
            value: Any = op.value
            open_still = replace(op, value=(*value, own), return_ns=None)
            self.operations[index] = open_still if own else replace(op, outcome="fail")
        missing = next((revision for revision in gaps if revision not in explained), None)
        if missing is not None:
            problem = f"no recorded operation can have made revision {missing}"
            raise HistoryError(f"{problem}; expected the folders client-* of all clients", where=str(self.path))
        return self._history()

    def _history(self) -> History:
        """Return the operations in the order of their calls, each with its index in the files."""
        order = sorted(range(len(self.operations)), key=lambda index: self.operations[index].call_ns)
        history = History.of(self.operations[index] for index in order)
        history.source = str(self.path)
        history.first_lines = history.last_lines = np.array(self.lines, dtype=np.int64)[order]
        history.files = [self.files[index] for index in order] if len(set(self.files)) > 1 else ()
        return history

    def _add(self, record: Mapping[str, Any]) -> None:
        output = record["Output"]
        f, value = _request(record["Input"])
        error = output.get("Error") or output.get("ClientError") or None
        outcome: Outcome = "fail" if error else "ok"
        if output.get("Error") or output.get("Persisted") or output.get("PartialResponse"):
            outcome = "info" if f == "revoke" or (f == "commit" and changes(value)) else "fail"
        result = self._answer(f, value, output) if outcome == "ok" else None
        process, call, ret = int(record["ClientId"]), int(record["Call"]), int(record["Return"])
        if outcome == "ok" and result is not None:
            self.last = max(self.last, int(output["Revision"]))
        self.operations.append(Operation(process, f, None, value, call, ret, outcome, result, error=error))

    def _answer(self, f: str, value: Any, output: Mapping[str, Any]) -> Value:
        """Return the answer in the model's form; record its revision and the values that it read."""
        if f in ("compact", "defragment"):
            return None
        revision = int(output["Revision"])
        if f == "range":
            return (revision, *self._entries(output["Range"], keys_only=bool(value[4])))
        if f != "commit":
            if f == "revoke":
                self.by_leases.add(revision)
            return (revision,)
        failed = bool(output["Txn"]["Failure"])
        results = output["Txn"]["Results"] or []
        answers: list[Value] = []
        for done, result in zip(value[2 if failed else 1], results, strict=True):
            answer: Any = None
            if done[0] == "range":
                answer = self._entries(result)
            elif done[0] == "delete":
                answer = int(result["Deleted"])
            if done[0] == "put" or (done[0] == "delete" and answer):
                self.claimed.add(revision)
            answers.append(answer)
        return (revision, "else" if failed else "then", tuple(answers))

    def _entries(self, output: Mapping[str, Any], *, keys_only: bool = False) -> tuple[int, Value]:
        entries: list[Value] = []
        for entry in output["KVs"] or []:
            key, value, revision = entry["Key"], _text(entry.get("Value") or {}), int(entry["ModRevision"])
            entries.append((key, value, revision, int(entry.get("Version", 0))))
            if not keys_only:
                self.seen[revision].add((key, value))
        return int(output["Count"]), tuple(entries)


def _request(request: Mapping[str, Any]) -> tuple[str, Value]:
    """Return a request in the model's form. Raises ValueError for an unknown one."""
    match request["Type"]:
        case "range":
            given = request["Range"]
            return "range", (*_span(given), int(given.get("Revision", 0)), "keys" if given.get("KeysOnly") else "")
        case "txn":
            txn = request["Txn"]
            conditions = tuple(
                (condition["Key"], int(condition["ExpectedRevision"]), int(condition.get("ExpectedVersion", 0)))
                for condition in txn["Conditions"] or []
            )
            return "commit", (
                conditions,
                _operations(txn["OperationsOnSuccess"]),
                _operations(txn["OperationsOnFailure"]),
            )
        case "leaseGrant":
            return "grant", int(request["LeaseGrant"]["LeaseID"])
        case "leaseRevoke":
            return "revoke", (int(request["LeaseRevoke"]["LeaseID"]),)
        case "compact":
            return "compact", int(request["Compact"]["Revision"])
        case "defragment":
            return "defragment", None
        case kind:
            raise ValueError(f"request {kind!r}")


def _operations(given: Sequence[Mapping[str, Any]] | None) -> Value:
    return tuple(map(_operation, given or []))


def _operation(given: Mapping[str, Any]) -> Value:
    match given["Type"]:
        case "range-operation":
            return ("range", *_span(given["Range"]))
        case "put-operation":
            put = given["Put"]
            return "put", put["Key"], _text(put["Value"]), int(put["LeaseID"])
        case "delete-operation":
            return "delete", given["Delete"]["Key"]
        case kind:
            raise ValueError(f"operation {kind!r}")


def _span(given: Mapping[str, Any]) -> tuple[str, str, int]:
    return given["Start"], given["End"], int(given["Limit"])


def _text(value: Mapping[str, Any]) -> str:
    """Return a value. The report has only a hash for values of 20 bytes or more."""
    return f"#{value['Hash']:08x}" if value.get("Hash") else value.get("Value", "")


def changes(value: Any) -> bool:
    """Return whether a transaction may change something."""
    return any(done[0] != "range" for branch in value[1:3] for done in branch)


def _written(op: Operation) -> Pairs:
    """Return the (key, value) pairs that an operation may have written."""
    value: Any = op.value if op.f == "commit" and op.outcome != "fail" else ()
    return {(done[1], done[2]) for branch in value[1:3] for done in branch if done[0] == "put"}
