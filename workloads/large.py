"""Registers with values of up to 50 KB, each written a few times: for large requests, snapshots and compactions.

The history has a number for each value. What the system stores is a long text.
"""

from capsize.history.operation import Value
from capsize.workloads.framework.spelling import Form, NewValue, Spelling
from capsize.workloads.register import Registers

SIZES = {64: 50_000, 8: 5_000, 1: 500}
"""Every 64th value has 50,000 characters, of the others every 8th 5,000, and the rest 500."""


class LargeRegisters(Registers):
    """register with more keys, and values of up to 50 KB; linearizability"""

    name = "large"
    ops_per_key = 60

    def __init__(self, seed: int, threads: int) -> None:
        super().__init__(seed, threads)
        self.largest_keys: set[Value] = set()
        """These get only the longest texts."""
        self.spelling = Spelling(self.reads)
        self.spelling.value_choosers.append(self._form_of)

    def _form_of(self, new: NewValue) -> Form | None:
        if isinstance(new.value, str):
            return None
        sizes = (size for every, size in SIZES.items() if new.value % every == 0 or new.key in self.largest_keys)
        return Form("padded", next(sizes))
