"""The operations of registers as the checker of sequential consistency sees them, and its budget."""

from collections.abc import Generator, Iterable
from contextlib import contextmanager
from dataclasses import dataclass
from typing import NamedTuple

from capsize.checker.explain.effects import READS
from capsize.history.columns import History
from capsize.history.operation import FAIL, OK, Value
from capsize.history.previous import previous_of
from capsize.history.value_table import NONE

OPERATIONS = READS | {"write", "put", "cas", "delete"}
NO = -1
"""In place of a value that an operation does not need, or does not write."""
NEVER = 1 << 62
UNSEEN = -2
"""An initial value that no operation mentions."""


class OutOfBudget(Exception):
    """The steps or the bytes ran out; the message says which."""


@dataclass(slots=True)
class Steps:
    """Counts steps against a `limit`; `bytes` limits the states that a search remembers."""

    limit: int
    bytes: int
    used: int = 0

    def take(self, steps: int) -> None:
        """Count steps. Raises OutOfBudget."""
        self.used += steps
        if self.used > self.limit:
            raise OutOfBudget("steps")

    def keep(self, size: int) -> None:
        """Raise OutOfBudget if `size` bytes are too many."""
        if size > self.bytes:
            raise OutOfBudget("bytes")

    @contextmanager
    def at_most(self, steps: int) -> Generator[None]:
        """Allow only this many more steps in this block."""
        limit, self.limit = self.limit, min(self.limit, self.used + steps)
        try:
            yield
        finally:
            self.limit = limit


class Access(NamedTuple):
    """One operation. Keys and values are codes.

    needs       the value that its key must have; for a cas that was answered false, `avoids` is one it must not have
    writes      the value that it leaves
    certain     it was answered; else it may not have happened
    call, end   the positions of its events; the end is NEVER without an answer
    """

    row: int
    process: int
    key: int
    needs: int
    avoids: int
    writes: int
    certain: bool
    call: int
    end: int


class Accesses:
    """The operations that may have happened, in the order of their calls.

    `programs` has the numbers of each process's operations, `writers` those that may write a (key, value).
    """

    def __init__(self, accesses: Iterable[Access], initial: int) -> None:
        self.all, self.initial = list(accesses), initial
        programs: dict[int, list[int]] = {}
        self.writers: dict[tuple[int, int], list[int]] = {}
        for number, access in enumerate(self.all):
            programs.setdefault(access.process, []).append(number)
            if access.writes != NO:
                self.writers.setdefault((access.key, access.writes), []).append(number)
        self.programs = list(programs.values())

    @classmethod
    def of(cls, history: History, initial: Value) -> Accesses:
        """Return the accesses of a history, without unanswered ones that cannot explain any answer."""
        columns, table = history.columns, history.table
        pairs, false = table.pairs().tolist() if "cas" in history.asked else [], table.find(False)
        named = (columns.process, columns.f, columns.key, columns.value, columns.result, columns.outcome)
        rows = zip(*(column.tolist() for column in (*named, columns.call, columns.ret)), strict=True)
        accesses: list[Access] = []
        for row, (process, f, key, value, result, outcome, call, ret) in enumerate(rows):
            word, needs, avoids, writes = history.words[f], NO, NO, NO
            if outcome == FAIL or (word in READS and outcome != OK):
                continue
            if word in READS:
                needs = result
            elif word != "cas":
                writes = NONE if word == "delete" else value
                previous = previous_of(table[result]) if outcome == OK else None
                if previous is not None and previous.is_exact:
                    needs = table.code(previous.value)
                elif previous is not None:
                    avoids = NONE
            elif outcome == OK and result == false:
                avoids = pairs[value][0]
            else:
                needs, writes = pairs[value]
            accesses.append(
                Access(row, process, key, needs, avoids, writes, outcome == OK, call, ret if outcome == OK else NEVER)
            )
        needed = {(access.key, access.needs) for access in accesses}
        avoided = {access.key for access in accesses if access.avoids != NO}
        useful = (each for each in accesses if each.certain or (each.key, each.writes) in needed or each.key in avoided)
        code = table.find(initial)
        return cls(useful, UNSEEN if code is None else code)

    def unwritten(self) -> int | None:
        """Return the first answered operation that needs a value which nothing can have written."""
        for number, access in enumerate(self.all):
            if (
                access.certain
                and access.needs not in (NO, self.initial)
                and (access.key, access.needs) not in self.writers
            ):
                return number
        return None
