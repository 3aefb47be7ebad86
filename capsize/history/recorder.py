"""Write `history.jsonl` during a run. Each event is written before the next step of its client.

An invocation gets its time before the request is sent, a completion after the answer arrived. So an interval can only
be too wide, which never makes a correct history look wrong.
"""

import errno
import json
import os
import threading
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NoReturn

from capsize.errors import StoreError
from capsize.history.clock import Clock
from capsize.history.cluster.script_lines import SCRIPTS
from capsize.history.extras import dump_json
from capsize.history.live import LiveView
from capsize.history.operation import NEMESIS, Invocation, Outcome, Value, keys_of
from capsize.history.store import HISTORY_HEADER, store_errors
from capsize.masking import Reach, masked, masked_bytes, secrets_in


class Recorder:
    """Writes one history file, from any thread. `failure` is set after a failed write."""

    def __init__(self, path: Path, clock: Clock) -> None:
        self.path = path
        self.failure: StoreError | None = None
        self.outcomes: Counter[str] = Counter()
        self.keys: dict[str, Value] = {}
        """All requested keys in order of first appearance, by their text, because 1 == True in Python."""
        self.listeners: list[Callable[[Invocation, str, Outcome, str, bool], object]] = []
        """Called with the operation, node, outcome and error of each completion, and its `not_leader`."""
        self.nemesis_lines: list[Mapping[str, Any]] = []
        """All lines so far that are not operations."""
        self.live = LiveView(path, self.nemesis_lines)
        self.scripted: set[Value] = set()
        """The keys of the objects of scripts."""
        self._sent: set[str] = set()
        """Secrets that the workload sends as its data. A mask in place of these secrets would change the verdict."""
        self._clock = clock
        self._lock = threading.Lock()
        self._index = 0
        self._time_ns = -1
        with store_errors(path, "write the history"):
            self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644)
        self._size = 0
        self._write(HISTORY_HEADER)

    def invoke(self, process: int, op: Invocation, node: str, *, final: bool = False) -> None:
        """Record an invocation, before the request is sent."""
        event = _client_event(process, "invoke", op, node)
        if final:
            event["final"] = True
        with self._lock:
            self._event(event)
            for key in keys_of(op):
                if not isinstance(key, int) or key not in self.scripted:
                    self.keys.setdefault(repr(key), key)

    def complete(
        self,
        process: int,
        op: Invocation,
        node: str,
        outcome: Outcome,
        *,
        result: Value = None,
        error: str | None = None,
        meta: Mapping[str, Any] | None = None,
    ) -> None:
        """Record the outcome of an operation."""
        event = _client_event(process, outcome, op, node)
        if outcome == "ok":
            event["result"] = result
        else:
            event["error"] = error and masked(error, Reach.PROSE)
        if meta:
            event["meta"] = dict(meta)
        with self._lock:
            self._event(event)
            self.outcomes[outcome] += 1
        not_leader = outcome == "fail" and meta is not None and meta.get("not_leader") is True
        for listener in self.listeners:
            listener(op, node, outcome, error or "", not_leader)

    def nemesis(self, word: str, value: Mapping[str, Any]) -> None:
        """Record a fault, a phase of the run, or a change of leader."""
        event = {"index": 0, "time_ns": 0, "process": NEMESIS, "type": "info", "f": word, "value": dict(value)}
        with self._lock:
            self._event(event)
            self.nemesis_lines.append(event)

    def scripts(self, first_key: int, names: Sequence[str]) -> None:
        """Record that the keys from `first_key` on belong to these scripts. `keys` leaves them out."""
        self.scripted.update(range(first_key, first_key + len(names)))
        self.nemesis(SCRIPTS, {"first_key": first_key, "names": list(names)})

    def phase(self, name: str, **more: Any) -> None:
        """Record that a phase of the run begins."""
        self.nemesis("phase", {"phase": name, **more})

    def close(self) -> None:
        """Sync and close the file. Never raises: see `failure`."""
        with self._lock:
            if self._file < 0:
                return
            try:
                with store_errors(self.path, "write the history"):
                    os.fsync(self._file)
            except StoreError as error:
                self.failure = self.failure or error
            os.close(self._file)
            self._file = -1

    def _event(self, event: dict[str, Any]) -> None:
        """Fill in the index and the time of `event`, and write it."""
        # Times are unique, so that consecutive events never look concurrent.
        now_ns = self._clock.now_ns()
        event["time_ns"] = self._time_ns = now_ns if now_ns > self._time_ns else self._time_ns + 1
        event["index"] = self._index
        line = dump_json(event)
        if secrets := secrets_in(line) - self._sent:
            if event["type"] == "invoke":
                self._sent |= secrets
            stored = json.loads(line)
            stored |= {key: self._masked(stored[key]) for key in ("result", "meta") if key in stored}
            line = masked_bytes(dump_json(stored), Reach.NAMED, but=self._sent)
        self._write(line + b"\n")
        self._index += 1

    def _masked(self, answer: Any) -> Any:
        """Return an answer without secret words in its texts. The names of its fields stay."""
        if isinstance(answer, Mapping):
            return {key: self._masked(value) for key, value in answer.items()}
        if isinstance(answer, list):
            return [self._masked(item) for item in answer]
        return masked(answer, Reach.WORD, keep_length=True, but=self._sent) if isinstance(answer, str) else answer

    def _write(self, line: bytes) -> None:
        if self.failure is not None:
            raise StoreError(str(self.failure))
        try:
            if self._file < 0:
                raise OSError("the history is closed")
            if os.write(self._file, line) < len(line):  # a full disk may take a part of the line
                os.truncate(self.path, self._size)
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            self._size += len(line)
        except OSError as error:
            self._fail(error)

    def _fail(self, error: OSError) -> NoReturn:
        """Raise `error` as a StoreError, and keep that."""
        try:
            with store_errors(self.path, "write the history"):
                raise error
        except StoreError as failure:
            self.failure = failure
            raise


def _client_event(process: int, kind: str, op: Invocation, node: str) -> dict[str, Any]:
    """Return the fields that all events of clients have, in the order of the file."""
    return {
        "index": 0,
        "time_ns": 0,
        "process": process,
        "type": kind,
        "f": op.f,
        "key": op.key,
        "value": op.value,
        "node": node,
    }
