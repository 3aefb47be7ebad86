"""Operations on registers and maps as plain integers, for the fast engines.

Every (key, value) that occurs is one *slot*, a small integer; so is the initial value of each key.
Operations that constrain nothing are left out: those that failed, and reads that never returned.
"""

from dataclasses import dataclass, replace
from typing import Any

import numpy as np
import numpy.typing as npt

from capsize.history.operation import Value

READ, WRITE, CAS, CAS_FAILED, APPEND, REPLACE = 0, 1, 2, 3, 4, 5

Ints = npt.NDArray[np.int64]
Slots = npt.NDArray[np.int32]
Mask = npt.NDArray[np.bool_]


def distinct(values: npt.NDArray[Any]) -> npt.NDArray[Any]:
    """Return the values in order, each once, as np.unique does; but that imports numpy.ma, which takes 15 ms.

    >>> distinct(np.array([3, 1, 3])).tolist()
    [1, 3]
    """
    ordered = np.sort(values)
    return ordered[np.concatenate([[True], ordered[1:] != ordered[:-1]])] if len(ordered) else ordered


@dataclass(frozen=True, slots=True)
class KeyColumns:
    """Operations of many keys, one row each, in the order of their calls.

    kind      READ a · WRITE a · CAS a to b · CAS_FAILED (the state was not a) · APPEND a ·
              REPLACE any state but a by b
    a, b      slots, or for APPEND the code of the appended item
    call      position of the call; all positions of calls and returns are distinct
    ret       position of the return, -1 for an operation that may have taken effect at any time or never
    row       the operation's number in the whole history
    key       index into `keys`; `initial[key]` is the slot of its first value
    """

    key: Slots
    kind: npt.NDArray[np.int8]
    a: Slots
    b: Slots
    call: Ints
    ret: Ints
    row: Ints
    initial: Slots
    slots: int
    keys: tuple[Value, ...]

    def __len__(self) -> int:
        return len(self.call)

    @property
    def positions(self) -> int:
        """One more than the largest position."""
        return int(max(self.call.max(initial=-1), self.ret.max(initial=-1))) + 1

    def only(self, kept: Mask) -> KeyColumns:
        """Return the rows for which `kept` is true."""
        return self if bool(kept.all()) else self.take(np.flatnonzero(kept))

    def take(self, rows: Ints | Slots) -> KeyColumns:
        """Return the given rows, with unchanged slots and keys."""
        per_row = ("key", "kind", "a", "b", "call", "ret", "row")
        return replace(self, **{name: getattr(self, name)[rows] for name in per_row})
