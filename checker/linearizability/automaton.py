"""Number the distinguishable states of keys, for the searches.

Each observed value of a register is a state; all other values share one state. With appends to strings, each prefix of
an observed string that the written items can produce is a state; all other strings share one state.
"""

from collections.abc import Callable
from dataclasses import dataclass, field, replace

import numpy as np
import numpy.typing as npt

from capsize.checker.linearizability.jit.compiled import sealed, worth_compiling
from capsize.checker.linearizability.kernels import strings as kernel
from capsize.checker.linearizability.key_columns import APPEND, CAS, CAS_FAILED, REPLACE, WRITE, KeyColumns, Slots
from capsize.checker.linearizability.states import ABSENT, UNSEEN, Appends
from capsize.checker.linearizability.strings import COMPILE_FROM, Texts, hash_table, texts_of, values_of
from capsize.checker.models.model import plain
from capsize.history.operation import Value
from capsize.history.value_table import NONE, ValueTable

ROOM_AT_FIRST = 1 << 20
"""Room for this many prefixes of strings, and as many edges; it grows if they need more."""
BYTES_PER_OPERATION = 8
"""This many bytes of strings count as one operation in deciding whether compiled code is worth loading."""
ROLE = np.array([2, 1, 2, 2, 0, 1], dtype=np.int64)
"""Per kind of operation, what its `a` is: 0 an appended item, 1 a whole value, 2 a value observed."""
NO_APPENDS = Appends._make(sealed(np.empty(0, dtype=np.int32)) for _ in Appends._fields)


@dataclass(frozen=True, slots=True)
class Automaton:
    """Operations over numbered states.

    columns       `a`, `b` and `initial` are states, and `slots` is their number; `a` of an APPEND stays a code
    value_of      the value of a state other than UNSEEN
    impossible    per key, the first operation that observed a string which no writes and appends produce
    """

    columns: KeyColumns
    value_of: Callable[[int], Value]
    appends: Appends = NO_APPENDS
    impossible: dict[int, int] = field(default_factory=dict[int, int])

    def describe(self, state: int) -> str:
        """Return `state` as text."""
        return "a value that was never observed" if state == UNSEEN else plain(self.value_of(state))

    def why(self, operation: int, state: int) -> str:
        """Return what `operation` needs, or that it is possible in `state`."""
        kind, wanted = int(self.columns.kind[operation]), int(self.columns.a[operation])
        if kind == CAS_FAILED or (kind == REPLACE and wanted == state):
            return f"needs any value but {self.describe(wanted)}"
        if kind in (WRITE, APPEND, REPLACE) or wanted == state:
            return "possible, but no order continues from there"
        return f"needs {self.describe(wanted)}; the value was {self.describe(state)}"


def register_automaton(columns: KeyColumns, table: ValueTable) -> Automaton:
    """Number the observed values of registers (no APPEND). Only codes of `table` can be described, not slots."""
    is_observed = np.zeros(columns.slots, dtype=bool)
    is_observed[columns.a[columns.kind != WRITE]] = True
    observed = np.flatnonzero(is_observed)
    state_of = np.zeros(columns.slots, dtype=np.int32)
    state_of[observed] = np.arange(1, len(observed) + 1, dtype=np.int32)
    return Automaton(_over_states(columns, state_of, len(observed) + 1), lambda state: table[int(observed[state - 1])])


def string_automaton(columns: KeyColumns, first: Value, table: ValueTable, room_max: int = 1 << 62) -> Automaton | None:
    """Number the prefixes of the observed strings of keys that start as `first`.

    None if a value is not a string, or if there are more than `room_max` prefixes or edges.
    Cost: linear in the total length of the distinct observed strings, times the number of item lengths.
    """
    kind, start = columns.kind, int(columns.initial[0])

    def value(code: int) -> Value:
        return first if code == start else table[code]

    roles = np.zeros((3, columns.slots), dtype=bool)
    roles.reshape(-1)[ROLE[kind] * columns.slots + columns.a] = True
    is_item, is_root, _ = roles
    is_root[columns.b[(kind == CAS) | (kind == REPLACE)]] = is_root[start] = True
    absent = [code for code in {NONE, start} if value(code) is None]
    if bool(is_item[absent].any()):
        return None
    can_be_absent = bool(is_root[absent].any())
    roles[:, absent] = False
    codes = np.flatnonzero(roles.any(axis=0))
    values = values_of(codes[codes < len(table)], table)
    texts = texts_of(values if len(values) == len(codes) else [*values, first])
    if texts is None or bool(is_item[codes[texts.begin == texts.finish]].any()):
        return None
    grown = _grow(texts, codes.astype(np.int32), roles[:, codes], can_be_absent, len(columns), room_max)
    if grown is None:
        return None
    state_of = np.zeros(columns.slots, dtype=np.int32)
    state_of[codes], appends = grown
    state_of[absent] = ABSENT if can_be_absent else UNSEEN

    def value_of(state: int) -> Value:
        items: list[str] = []
        while (edge := int(appends.first_in[state])) >= 0:
            items.append(str(value(int(appends.item[edge]))))
            state = int(appends.origin[edge])
        root = None if state == ABSENT else value(int(np.argmax(is_root & (state_of == state))))
        return "".join([str(root or ""), *reversed(items)]) if items else root

    numbered = _over_states(columns, state_of, len(appends.parent))
    numbered = replace(numbered, a=np.where(kind == APPEND, columns.a, numbered.a))
    nowhere = (numbered.a == UNSEEN) & (kind != APPEND) & (kind != WRITE)
    if not bool(nowhere.any()):
        return Automaton(numbered, value_of, appends)
    # A pending cas or a failed cas that expects an impossible value constrains nothing.
    hopeless = np.flatnonzero(nowhere & (columns.ret >= 0) & (kind != CAS_FAILED))[::-1]
    impossible = dict(zip(columns.key[hopeless].tolist(), columns.row[hopeless].tolist(), strict=True))
    return Automaton(numbered.only(~nowhere), value_of, appends, impossible)


def _over_states(columns: KeyColumns, state_of: Slots, states: int) -> KeyColumns:
    a, b, initial = state_of[columns.a], state_of[columns.b], state_of[columns.initial]
    return replace(columns, a=a, b=b, initial=initial, slots=states)


def _grow(
    texts: Texts, codes: Slots, roles: npt.NDArray[np.bool_], can_be_absent: bool, operations: int, room_max: int
) -> tuple[Slots, Appends] | None:
    """Return the state of each text, and the edges between states; None if they need more than `room_max`."""
    is_item, is_root, is_observed = np.ascontiguousarray(roles, dtype=np.int8)
    strings = kernel.Strings(
        sealed(texts.text), texts.begin, texts.finish, codes, sealed(is_item), sealed(is_root), sealed(is_observed)
    )
    length = texts.finish - texts.begin
    sizes = np.flatnonzero(np.bincount(length[is_item == 1]))
    size = max(operations, len(texts.text) // BYTES_PER_OPERATION)
    compiled = worth_compiling(kernel.GROW_STATES, size, COMPILE_FROM)
    room = min(len(texts.text) + 4, ROOM_AT_FIRST)
    while room <= room_max:
        trie = kernel.Trie(
            table=hash_table(room - 1),
            step=np.zeros(room, dtype=np.int64),
            state=np.zeros(room, dtype=np.int32),
            done=np.zeros(room, dtype=np.int8),
            path=np.zeros(int(length.max(initial=0)) + 1, dtype=np.int32),
            last=np.zeros(len(texts), dtype=np.int32),
        )
        per_state, per_edge = np.full((3, room + 2), -1, dtype=np.int32), np.empty((5, room), dtype=np.int32)
        appends = Appends(*per_state, *per_edge)
        edges: int = kernel.GROW_STATES(compiled, strings, can_be_absent, hash_table(len(texts)), sizes, trie, appends)
        if edges >= 0:
            states = max(int(trie.state.max()), ABSENT) + 1
            used = Appends._make(sealed(row.copy()) for row in (*per_state[:, :states], *per_edge[:, :edges]))
            return np.maximum(trie.state[trie.last], UNSEEN), used
        room *= 4
    return None
