"""Some errors are answers: a read that fails with "key does not exist" has found nothing."""

from functools import lru_cache
from typing import Any

from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import READS, Chosen, segments
from capsize.history.formats.mapping.raw_answers import absent_result
from capsize.history.formats.mapping.vocabulary import is_nothing
from capsize.history.operation import Value
from capsize.history.previous import CHANGES

LOOKUPS = READS | CHANGES | {"cas", "remove"}
"""The operations for which "not found" is an answer."""
DENIED_LOOKUPS = READS | {"delete", "remove"}
"""Those for which `false` may mean that. A write that answers `false` was refused, for any reason."""


@lru_cache(1024)
def _means_not_found(text: str) -> bool:
    parts = segments(text) if text[:1] in "[(" else []  # Jepsen's `[:kind "details"]`
    return is_nothing(text) or (bool(parts) and is_nothing(parts[0]))


def means_empty(error: Any) -> bool:
    """Return whether the table of words says that an error means "nothing there"."""
    return _means_not_found(str(error))


def answer_to_no_key(f: str, outcome: Any) -> Value:
    """Return the result of one of the operations `LOOKUPS` that found no key, and ended with `outcome`."""
    if f in READS:
        return None
    if f == "remove":
        return False
    return absent_result("fail" if f == "cas" or outcome == "fail" else "ok" if outcome == "ok" else "info")


def found_no_key(kind: str, f: Any, error: Any, chosen: Chosen, omitted: Omissions) -> bool:
    """Return whether the error of an event says that there was no key. Other errors of failures are noted."""
    if not isinstance(f, str) or f not in LOOKUPS:
        return False
    if kind not in ("fail", "info"):
        return kind == "ok" and f == "delete" and error is not None and not chosen.error(error) and means_empty(error)
    if error is None:
        if chosen.answer(kind) is None:
            omitted.add_reason(f, kind)
    elif chosen.error(error) is None:
        if means_empty(error):
            omitted.empty[(*segments(error), str(error))[0] if str(error)[:1] in "[(" else str(error)] += 1
            return True
        if kind == "info" or f not in CHANGES - {"delete"}:
            omitted.add_reason(f, error)
    return False
