"""All names of fields and all words for outcomes that capsize understands in logs of other programs.

docs/reference/log-format.md shows these tables, and a test compares both. Anything else is refused, and `--field`
or `--word` settles it. Names and words are compared in lower case, without blanks, `_`, `-` and other signs.
"""

import re
from typing import Any, Literal

from capsize.history.operation import FAIL, INFO, OK

Part = Literal[
    "client",
    "op",
    "key",
    "old",
    "value",
    "result",
    "start",
    "end",
    "duration",
    "outcome",
    "error",
    "node",
    "found",
    "applied",
    "deleted",
    "previous",
    "scope",
    "ignore",
]

FIELDS: dict[Part, tuple[str, ...]] = {
    "client": ("client", "process", "worker", "thread", "goroutine", "session"),
    "op": ("op", "f", "operation", "type", "action", "method", "command", "cmd", "verb"),
    "key": ("key", "object", "register", "reg", "variable", "topic", "queue", "lock"),
    "scope": (),
    "value": ("value", "argument", "arg", "args", "input", "new", "new value", "written"),
    "old": ("old", "expected", "old value"),
    "result": ("result", "output", "answer", "reply", "response", "returned value", "seen"),
    "found": ("found", "exists"),
    "applied": ("applied", "swapped"),
    "deleted": (),
    "previous": (),
    "start": (
        "start", "started", "call", "called", "invoke", "invoked", "invocation", "begin", "began", "request time",
        "asked", "sent"
    ),
    "end": (
        "end", "ended", "return", "returned", "finish", "finished", "complete", "completed", "answered", "received"
    ),
    "duration": ("duration", "took", "latency", "elapsed", "response time"),
    "outcome": ("outcome", "status", "ok", "success"),
    "error": ("error", "err", "exception", "problem"),
    "node": ("node", "server", "host"),
    "ignore": (
        "index", "id", "op id", "request id", "seq", "term", "revision", "version", "note", "comment", "attempt",
    ),
}  # fmt: skip
"""The parts of an operation, and the names of the fields that have them."""

FURTHER_NAMES: dict[Part, tuple[str, ...]] = {
    "client": ("cid", "pid", "proc", "actor", "clerk"),
    "op": (
        "kind", "op type", "op kind", "op name", "operation type", "operation kind", "request type", "function", "func",
        "fn",
    ),
    "key": ("k",),
    "value": ("val", "v", "input value", "input val", "write value", "value written", "to"),
    "old": ("expect", "expected value", "from"),
    "result": ("output value", "output val", "read value", "value read", "return value", "observed", "res"),
    "found": ("existed", "present"),
    "deleted": ("deleted", "removed"),
    "previous": ("previous", "prev", "previous value", "prev value", "prev kv", "replaced"),
    "outcome": ("status code", "http status", "succeeded"),
    "error": ("error message", "error msg", "err msg"),
}  # fmt: skip
"""Names that programs also use for other things. In a table, one counts unless it contradicts a field of `FIELDS`."""
DESCRIBING = (
    "leader", "follower", "primary", "coordinator", "peer", "node", "server", "host", "endpoint", "port", "via",
    "served", "role", "term", "epoch", "view", "ballot", "phase", "stage", "nemesis", "fault", "faults", "latency",
    "attempt", "attempts", "retry", "retries", "redirects", "hops", "size", "bytes", "trace", "span", "commit", "lsn",
    "partitioned", "isolated",
)  # fmt: skip
"""Words in the names of fields that only describe an operation."""
PLACES = (
    "replica", "region", "zone", "dc", "datacenter", "rack", "site", "address", "addr", "url", "target", "mode",
    "consistency", "state", "source", "tag", "label", "conn", "connection", "generation", "incarnation",
)  # fmt: skip
"""The same in a log with keys; without keys, such a field may be the key."""
KEY_LIKE = frozenset(
    {"account", "cell", "slot", "doc", "document", "row", "entity", "resource", "path", "file", "name"}
)
"""Names of columns that are too likely to be the key of a table without one to leave them unread."""

WORDS: dict[str, tuple[str, ...]] = {
    "ok": (
        "ok",
        "true",
        "yes",
        "1",
        "success",
        "succeeded",
        "successful",
        "done",
        "completed",
        "committed",
        "acknowledged",
        "acked",
        "found",
        "stored",
        "created",
        "deleted",
        "200",
        "201",
        "204",
    ),
    "fail": ("fail",),
    "info": (
        "info",
        "unknown",
        "false",
        "no",
        "0",
        "error",
        "err",
        "failed",
        "failure",
        "timeout",
        "timed out",
        "pending",
        "aborted",
        "canceled",
        "cancelled",
        "rejected",
        "unavailable",
        "500",
        "502",
        "503",
        "504",
    ),
    "no error": ("none", "null", "nil", "no error", "n/a", "false", "no", "0"),
    "nothing": (
        "nothing",
        "not found",
        "key not found",
        "no such key",
        "no key",
        "err no key",
        "err not found",
        "missing",
        "absent",
        "undefined",
        "does not exist",
        "key does not exist",
        "empty",
        "404",
    ),
}
"""Words for outcomes, for no error (also those for `ok`), and for the answer of an empty object.

Only `fail` promises that an operation did not happen: people write `error` and `false` after a timeout, too.
"""

UNITS = {
    "ns": 1, "nanos": 1, "us": 10**3, "µs": 10**3, "micros": 10**3, "ms": 10**6, "millis": 10**6, "s": 10**9,
    "sec": 10**9, "seconds": 10**9,
}  # fmt: skip
"""Units of times at the ends of names and durations, in nanoseconds."""
NULLS = frozenset({"", "null", "NULL", "nil", "None", "<nil>", "(nil)", "NaN", "nan"})
"""Cells without a value."""
ZEROS = (0, "0")
"""What Go writes into a numeric field without a value."""
_SIGNS = re.compile(r"[^\w-]+|_+|-(?!\d)")


def plain(word: Any) -> str:
    """Return a name or a word as it is compared.

    >>> plain("Timed-Out"), plain(":ok"), plain(None), plain(-1), plain(True)
    ('timedout', 'ok', '', '-1', 'true')
    """
    return "" if word is None else _SIGNS.sub("", str(word).lower())


PARTS: dict[str, Part] = {plain(name): part for part, names in FIELDS.items() for name in names}
FURTHER_PARTS: dict[str, Part] = {plain(name): part for part, names in FURTHER_NAMES.items() for name in names}
OUTCOMES = {
    plain(word): code for kind, code in (("info", INFO), ("fail", FAIL), ("ok", OK)) for word in WORDS[kind]
} | {"": INFO}
NO_ERROR = frozenset(map(plain, (*NULLS, *WORDS["no error"], *WORDS["ok"]))) - {"1", "true", "yes", "deleted"}
NOTHING = frozenset(map(plain, WORDS["nothing"]))
UNANSWERED = frozenset({
    "info", "unknown", "timeout", "timedout", "pending", "canceled", "cancelled", "unavailable", "500", "502", "503",
    "504",
})  # fmt: skip
"""The words for `info` that cannot be an answer. `false` or `rejected` can: no such key, or another value."""
TRUTHS = {word: True for word, code in OUTCOMES.items() if code == OK} | {"false": False, "no": False, "0": False}
"""What a cas may answer, and a field that says whether a read found something."""
VERSIONS = frozenset({"version", "revision"})
"""Names of ignored fields that a write may depend on."""
DENIALS = frozenset({"false", "no", "0"})
"""The words for `info` that programs also write for a read that found nothing, and for a write that was refused."""
NO_SUCCESS = re.compile(
    r"time.?d?.?out|deadline|cancel|unknown|indetermin|unavailable|pending|fail|abort|reject|refus|reset|\b50[0234]\b"
    r"|no.?(reply|answer|response)",
    re.IGNORECASE,
)
"""Parts of errors that contradict the outcome `ok`. In a table, the outcome wins over any other error."""
PROBLEMS = re.compile(
    rf"{NO_SUCCESS.pattern}|err|exception|leader|quorum|busy|retry|redirect|connect|closed|denied|down|unreach|\beof\b",
    re.IGNORECASE,
)
"""Parts of answers that may be error messages."""
BEFORE = re.compile(r"(?:^|[._ ])(?:prev|prior|before|old|was|replac)", re.IGNORECASE)
"""Matches names of fields that may have the value before a write, even if no client wrote their values."""
FOUND_VALUE = re.compile("(?:curr?|current|actual|existing|witness|prior|before|was)(?:val|value)?")
"""Further names of fields that may have the value that a cas found."""
CONDITIONS = re.compile("mismatch|conflict|precondition|version|compar", re.IGNORECASE)
"""Parts of errors that may be an answer: the condition of a cas or a write did not hold."""
EXPIRY = re.compile("ttl|expir|lease")
"""The beginnings of names of fields that may let a value vanish."""
MOMENTS = ("time", "timens", "timestamp", "ts", "at")
"""Names of times where calls and answers have lines of their own."""
SYNONYMS = {"r": "read", "w": "write", "del": "delete", "set": "put"}
_THING = "(?:key|value|row|record|item|element|document|entry)"
_NOTHING_THERE = re.compile(
    rf"{_THING}(?: is | was | )?(?:not ?found|missing|doesn.t exist|does not exist)|no ?such ?{_THING}|err ?no ?key|"
    "keyerror",
    re.IGNORECASE,
)


def is_nothing(word: Any) -> bool:
    """Return whether a text means that there is no value: such a word, or a sentence like `no such record`."""
    return plain(word) in NOTHING or (isinstance(word, str) and bool(_NOTHING_THERE.search(word)))


def means_absent(word: Any) -> bool:
    """Return whether the answer to a change says that the key does not exist. `undefined` is only the lack of one."""
    return is_nothing(word) and plain(word) not in ("nothing", "undefined", "empty")
