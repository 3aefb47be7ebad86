"""Paths into answers: where a `seen` argument finds its values."""

from collections.abc import Iterator, Sequence
from typing import Any

from capsize.checker.spec.answers import EACH, AnyOrder
from capsize.checker.spec.ids import Id

Path = tuple[str | None, ...]
"""Each step is the name of a field, an index, `EACH`, or None for the keys of an object."""


def paths_in(answer: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yield each single value of an expected answer, and each id that is a key, with its path."""
    if isinstance(answer, dict):
        for name, item in answer.items():
            if isinstance(name, Id):
                yield (*path, None), name
            yield from paths_in(item, (*path, EACH if isinstance(name, Id) else name))
    elif isinstance(answer, list):
        kinds = {item.kind if isinstance(item, Id) else None for item in answer}
        is_record = len(kinds) > 1 and not isinstance(answer, AnyOrder)  # such as [id, priority]
        for index, item in enumerate(answer):
            yield from paths_in(item, (*path, str(index) if is_record else EACH))
    else:
        yield path, answer


def values_at(answer: Any, path: Sequence[str | None]) -> list[Any]:
    """Return the numbers, texts and ids at `path`. The path may leave out arrays.

    >>> values_at({"jobs": [{"id": 4}, {"id": None}, {"id": 7}]}, ["jobs", "id"])
    [4, 7]
    """
    step = path[0] if path else ""
    if isinstance(answer, list):
        if step and step.isdecimal():
            answer, step = answer[int(step) : int(step) + 1], EACH
        return [value for item in answer for value in values_at(item, path[1:] if step == EACH else path)]
    if isinstance(answer, dict):
        if step is None:
            return list(answer)
        items = list(answer.values()) if step == EACH else [answer.get(step)]
        return [value for item in items for value in values_at(item, path[1:])]
    return [answer] if not path and (type(answer) in (int, float, str) or isinstance(answer, Id)) else []
