"""Operations, histories, verdicts, and the store that contains them.

operation  one operation                 columns      `History`; `recording` has its fields, `value_table` its values
recorder   writes a history in a run     formats/     reads histories; `assembly/` pairs and orders their events
verdict    the result of a check         cluster/     the nemesis lines of a run: faults, status, upgrades, rollbacks
store      the folder of a run           versions     which version a file states

`History` and `load_history` are imported on first use, because they need numpy.
"""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from capsize.history.columns import History
    from capsize.history.formats.jsonl import load_history

__all__ = ["History", "load_history"]


def __getattr__(name: str) -> Any:
    if name == "History":
        from capsize.history.columns import History

        return History
    if name == "load_history":
        from capsize.history.formats.jsonl import load_history

        return load_history
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
