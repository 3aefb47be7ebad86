"""etcd's store as its own robustness tests record it: every answer has the store's revision at that moment.

The empty store has revision 1, and each transaction that changes something adds 1. One order of all operations must
therefore explain every answer, and the history cannot be split by key (`Whole`). `formats/etcd_report.py` turns
operations and answers into tuples:

    range   (start, end, limit, revision, "keys" or "")                     -> (revision, count, entries)
    commit  (conditions, then, else, revisions)                             -> (revision, "then" or "else", answers)
    revoke  (lease, revisions)    grant  lease                              -> (revision,)

An entry is (key, value, revision, version). A condition is (key, revision, version); a version of 0 is ignored. The
steps in `then` and `else` are ("put", key, value, lease), ("delete", key) or ("range", start, end, limit). `revisions`
lists those that an operation without an answer can have created, because no other operation claims them.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from capsize.checker.models.model import Inconsistent, Whole, answered
from capsize.history.operation import Operation

Entry = tuple[Any, int, int, int]
"""The value, the revision that wrote it, the number of writes since the key was created, and the lease."""
SHOWN = 5


@dataclass(frozen=True, slots=True)
class Contents:
    """The store at one revision. `before` leads to all earlier revisions, which clients may read."""

    revision: int = field(compare=False)
    entries: Mapping[str, Entry] = field(compare=False)
    before: Contents | None = field(default=None, compare=False, repr=False)
    digest: bytes = b""

    def at(self, revision: int) -> Contents | None:
        """Return the store at `revision`, or None if the store has not reached it."""
        contents: Contents | None = self if revision <= self.revision else None
        while contents is not None and contents.revision > revision:
            contents = contents.before
        return contents

    def after(self, changes: Mapping[str, Entry | None]) -> Contents:
        """Return the store at the next revision; an entry of None deletes the key."""
        changed = {**self.entries, **changes}
        entries = {key: entry for key, entry in changed.items() if entry is not None}
        import hashlib

        digest = hashlib.blake2b(self.digest + repr(sorted(changes.items())).encode(errors="replace"), digest_size=16)
        return Contents(self.revision + 1, entries, self, digest.digest())


class Etcd(Whole[Contents]):
    """Ranges, transactions and leases. Lease expiry and compactions are ignored."""

    name = "etcd"
    words = frozenset({"range", "commit", "grant", "revoke", "compact", "defragment"})
    anonymous = True

    def init(self) -> Contents:
        """Return the empty store, which has revision 1."""
        return Contents(1, {})

    def observes(self, op: Operation) -> bool:
        """Return False for transactions that write and for revoked leases."""
        if op.f == "commit":
            from capsize.history.formats.etcd_report import changes

            return not changes(op.value)
        return op.f != "revoke"

    def step(self, state: Contents, op: Operation) -> Contents | Inconsistent:
        """Apply one request and compare its answer."""
        value: Any = op.value
        result: Any = op.result
        if not answered(op) and state.revision + 1 not in value[-1]:
            return Inconsistent(f"revision {state.revision + 1} belongs to another operation")
        following = state
        answer: Any = ()
        match op.f:
            case "range":
                then = state.at(value[3]) if value[3] else state
                if then is None:
                    return Inconsistent(
                        f"read revision {value[3]} but the store had only reached revision {state.revision}"
                    )
                answer = (state.revision, *_range(then, *value[:3], with_values=not value[4]))
            case "commit":
                following, answer = _commit(state, *value[:3])
            case "revoke":
                leased = {key: None for key, entry in state.entries.items() if entry[3] == value[0]}
                following = state.after(leased) if leased else state
                answer = (following.revision,)
            case "grant":
                answer = (state.revision,)
            case "compact" | "defragment":
                return state
            case _:
                return Inconsistent(f"etcd has no operation {op.f!r}")
        if answered(op) and not _agree(answer[: len(result)], result):  # of some, only others saw the revision
            return Inconsistent(f"answered {_shown(result)}; expected {_shown(answer)}")
        return following

    def describe(self, op: Operation) -> str:
        """Return the request and the revision in its answer, for reports."""
        value: Any = op.value
        result: Any = op.result
        match op.f:
            case "range":
                text = f"range {_span(value[0], value[1])}" + (f" at revision {value[3]}" if value[3] else "")
                text += f" -> {_entries(result[2])}" if answered(op) else ""
            case "commit":
                text = "; ".join(_done(done) for done in value[1]) or "nothing"
                if value[0]:
                    conditions = " and ".join(f"{key} has {_condition(*rest)}" for key, *rest in value[0])
                    otherwise = "; ".join(_done(done) for done in value[2])
                    text = f"if {conditions}: {text}" + (f", else {otherwise}" if otherwise else "")
                text += " -> else" if answered(op) and result[1:2] == ("else",) else ""
            case "revoke" | "grant":
                text = f"{op.f} lease {value[0] if op.f == 'revoke' else value}"
            case _:
                return op.f
        return f"{text} (revision {result[0]})" if answered(op) else f"{text} -> ?"

    def describe_state(self, state: Contents) -> str:
        """Return the revision and the first keys."""
        return f"revision {state.revision}: {_entries(_range(state, '', chr(0), 0)[1])}"


def _commit(state: Contents, conditions: Any, then: Any, otherwise: Any) -> tuple[Contents, Any]:
    holds = all(_holds(state.entries.get(key), revision, version) for key, revision, version in conditions)
    changes: dict[str, Entry | None] = {}
    answers: list[Any] = []
    for f, *rest in then if holds else otherwise:
        if f == "range":  # a transaction sees what it wrote itself
            seen = state.after(changes) if changes else state
            answers.append(_range(seen, *rest))
            continue
        key = rest[0]
        entry = changes[key] if key in changes else state.entries.get(key)
        if f == "put":
            changes[key] = (rest[1], state.revision + 1, 1 if entry is None else entry[2] + 1, rest[2])
            answers.append(None)
        else:
            answers.append(int(entry is not None))
            if entry is not None:
                changes[key] = None
    following = state.after(changes) if changes else state
    return following, (following.revision, "then" if holds else "else", tuple(answers))


def _holds(entry: Entry | None, revision: int, version: int) -> bool:
    if version:
        return entry is not None and entry[2] == version
    return (0 if entry is None else entry[1]) == revision


def _range(contents: Contents, start: str, end: str, limit: int, *, with_values: bool = True) -> tuple[int, Any]:
    if end:
        keys = sorted(key for key in contents.entries if key >= start and (end == chr(0) or key < end))
    else:
        keys = [start] if start in contents.entries else []
    shown = keys[:limit] if limit else keys
    return len(keys), tuple(
        (key, contents.entries[key][0] if with_values else "", *contents.entries[key][1:3]) for key in shown
    )


def _agree(expected: Any, actual: Any) -> bool:
    """Return whether an answer is the expected one; older tests recorded no versions."""
    if isinstance(expected, tuple) and isinstance(actual, tuple) and len(expected) == len(actual):
        if len(expected) == 4 and actual[3] == 0:
            return expected[:3] == actual[:3]
        return all(map(_agree, expected, actual))
    return bool(expected == actual)


def _shown(answer: Any) -> str:
    revision, *rest = answer
    parts = [f"revision {revision}"]
    if len(rest) == 2:
        parts.append(_entries(rest[1]) if isinstance(rest[0], int) else f"{rest[0]} {rest[1]}")
    return ", ".join(parts)


def _entries(entries: Any) -> str:
    more = f" and {len(entries) - SHOWN} more" if len(entries) > SHOWN else ""
    return (" ".join(f"{key}={value}@{revision}" for key, value, revision, _ in entries[:SHOWN]) or "nothing") + more


def _span(start: str, end: str) -> str:
    return f"{start} to {end!r}" if end else start


def _condition(revision: int, version: int) -> str:
    return f"version {version}" if version else f"revision {revision}"


def _done(done: Any) -> str:
    f, *rest = done
    return {"put": lambda: f"put {rest[0]}={rest[1]}", "delete": lambda: f"delete {rest[0]}"}.get(
        f, lambda: f"range {_span(rest[0], rest[1])}"
    )()
