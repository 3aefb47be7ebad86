"""Find a client that returns something else than the value that it read.

Checks of lost or left-over data compare such values. With a wrong client they would blame the server.
"""

from capsize.checker.spec.text import json_text
from capsize.doctor.keys import MIXED_UP
from capsize.doctor.session import DoctorSession
from capsize.history.operation import Value

COMPARE = frozenset(
    {
        "replies",
        "left-over",
        "answers",
        "cache",
        "restart",
        "wipe",
        "snapshot",
        "members",
        "recover-quorum",
        "restore",
        "fresh",
    }
)
"""The checks that compare what was read with what was written."""
CATCHES_UP_S = 3.0
"""Where nodes answer from their own state, a read may miss a new write for a moment."""


def misread(session: DoctorSession) -> str:
    """Return what the client does wrong when it reads; "" if nothing."""
    if not session.is_map:  # `answers` and `model` examine other clients
        return ""
    key, value = session.key(), session.number()
    node = session.write(key, value)
    session.until(lambda: session.read(node, key) is not None, CATCHES_UP_S)
    if (answer := session.read(node, key)) is None:
        return f"your client returns null for a read of a key that it has just written; return its value, {value}"
    if answer != value or type(answer) is not type(value):
        if _has(answer, value):
            return f"your client returns {json_text(answer)} for a read; return only {value}"
        return f"wrote {value!r}, read {answer!r}: values must come back unchanged"
    absent = session.read(node, session.key())
    if absent == value:
        return f"a key that was never written has the value of {key!r}: {MIXED_UP}"
    if absent is not None:
        return f"your client returns {json_text(absent)} for a key that was never written; return null"
    return ""


def _has(answer: Value, value: Value) -> bool:
    """Return whether `value` is somewhere in an array or object."""
    return isinstance(answer, tuple) and any(item == value or _has(item, value) for item in answer)
