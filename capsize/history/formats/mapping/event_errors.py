"""Some errors are answers: a read that fails with "key does not exist" has found nothing."""

from __future__ import annotations

from functools import lru_cache
from typing import Any

from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import READS, Chosen, segments
from capsize.history.formats.mapping.vocabulary import is_nothing


@lru_cache(1024)
def _means_not_found(text: str) -> bool:
    parts = segments(text) if text[:1] in "[(" else []  # Jepsen's `[:kind "details"]`
    return is_nothing(text) or (bool(parts) and is_nothing(parts[0]))


def means_empty(error: Any) -> bool:
    """Return whether the table of words says that an error means "nothing there"."""
    return _means_not_found(str(error))


def is_empty_read(kind: str, f: Any, error: Any, chosen: Chosen, omitted: Omissions) -> bool:
    """Return whether a `fail` or `info` event is a read that found nothing. Other reads and cas are noted."""
    if not isinstance(f, str) or (f not in READS and f != "cas"):
        return False
    if error is None:
        if chosen.answer(kind) is None:
            omitted.add_reason(f, kind)
    elif chosen.error(error) is None:
        if f in READS and means_empty(error):
            omitted.empty[(*segments(error), str(error))[0] if str(error)[:1] in "[(" else str(error)] += 1
            return True
        omitted.add_reason(f, error)
    return False
