"""Change a history so that the models check what its writes and cas found: such an answer becomes a read."""

from dataclasses import replace
from functools import cached_property

import numpy as np

from capsize.history.assembly.ordering import rearranged
from capsize.history.columns import History
from capsize.history.edits import as_unknown, merged, with_cells
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.operation import FAIL, OK
from capsize.history.previous import Previous
from capsize.history.value_table import NONE


class AnswerEdits:
    """Collects the changes to a history.

    result      the new result of each row
    reads       the rows that become reads of their result
    pending     the rows of `reads` whose write also stays, with an unknown outcome
    """

    def __init__(self, history: History) -> None:
        self.history, self.result = history, history.columns.result.copy()
        self.reads, self.pending = list[int](), list[int]()
        self._failed, self._unknown = list[int](), list[int]()
        self._also_read: dict[int, int] = {}
        """Row of a cas that keeps its answer -> the code of the value that it claims to have found."""
        self._also_exists: list[int] = []

    def restore_outcome(self, rows: list[int], outcome: str) -> None:
        """Give operations the outcome fail or info."""
        (self._failed if outcome == "fail" else self._unknown).extend(rows)

    def answer_cas(self, rows: list[int], swapped: bool, found: Previous | None) -> None:
        """Give some cas their answer, and let the models check what they have `found`."""
        table, value = self.history.table, self.history.columns.value
        self.result[rows] = table.code(swapped)
        if found is None:
            return
        code = table.code(found.value)
        for row in rows:
            pair = table[value.item(row)]
            is_old = isinstance(pair, tuple) and pair[:1] == (found.value,)
            if not found.is_exact:
                if not is_old and self._may_be_absent(row):
                    self._also_exists.append(row)
            elif swapped or is_old:
                self._also_read[row] = code
            else:
                self.result[row] = code
                self.reads.append(row)

    def _may_be_absent(self, row: int) -> bool:
        """Return False if the key of an operation certainly exists, so that no further operation need check that."""
        columns = self.history.columns
        created = self._created.get(columns.key.item(row))
        return created is None or created > columns.call.item(row)

    @cached_property
    def _created(self) -> dict[int, int]:
        """For each key that is never deleted: the position at which a write of it had ended."""
        history, columns = self.history, self.history.columns
        writes = history.has_f(["write", "put"]) & (columns.outcome == OK)
        writes &= ~np.isin(columns.key, columns.key[history.has_f(["delete"])])
        return dict(zip(columns.key[writes][::-1].tolist(), columns.ret[writes][::-1].tolist(), strict=True))

    def applied(self, omitted: Omissions) -> History:
        """Return the changed history, and note the changes."""
        history = self._with_outcomes(self.history.with_columns(result=self.result))
        if not (self.reads or self._also_read or self._also_exists):
            return history
        uses_get = "get" in history.asked or ("read" not in history.asked and "write" not in history.asked)
        word = "get" if uses_get else "read"
        history = replace(history, words=tuple(dict.fromkeys([*history.words, word])))
        as_read = {"f": history.words.index(word), "value": NONE}
        self._note(omitted)
        changed = with_cells(history, self.reads, **as_read)
        if not (self.pending or self._also_read or self._also_exists):
            return changed
        further = with_cells(history, list(self._also_read), result=list(self._also_read.values()), **as_read)
        further = with_cells(further, self._also_exists, value=self._creations())
        rows = [*self.pending, *self._also_read, *self._also_exists]
        both = merged(changed, as_unknown(further, self.pending).take(rows))
        numbered = rearranged(history, both.columns.row)
        return replace(numbered, columns=replace(both.columns, row=numbered.columns.row))

    def _with_outcomes(self, history: History) -> History:
        """Return the history with the restored outcomes. No process goes on after an unknown one."""
        if not (self._failed or self._unknown):
            return history
        fresh = history.columns.process.max() + 1 + np.arange(len(self._unknown))
        history = with_cells(as_unknown(history, self._unknown), self._unknown, process=fresh)
        return with_cells(history, self._failed, outcome=FAIL, result=NONE)

    def _creations(self) -> list[int]:
        """Return the arguments of the cas that fail only if their key exists."""
        table, value = self.history.table, self.history.columns.value
        pairs = (table[value.item(row)] for row in self._also_exists)
        return [table.code((None, pair[-1] if isinstance(pair, tuple) else None)) for pair in pairs]

    def _note(self, omitted: Omissions) -> None:
        if self.reads:
            listed = " and ".join(sorted(self.history.take(self.reads).asked))
            note = f"{len(self.reads):,} {listed} that found no key or another value count as reads of what they found"
            omitted.other.append(f"{note}; {len(self.pending):,} may also have written" if self.pending else note)
        if self._also_read:
            omitted.other.append(f"{len(self._also_read):,} cas also count as reads of the value that they report")
        if self._also_exists:
            omitted.other.append(
                f"{len(self._also_exists):,} cas that found the key also count as failures to create it"
            )
