"""Search for one order of all operations, depth first, remembering the states that lead nowhere.

A state is how far each process has come, and the value of each key. Two rules keep the search small:
an operation that writes nothing runs as soon as it can, and no write may destroy a value that an answer still needs.
"""

from collections import Counter
from collections.abc import Mapping, Sequence

from capsize.checker.sequential.accesses import NEVER, NO, Accesses, Steps

STATE_BYTES = 150
"""A remembered state takes this many bytes, and 8 for each process and key."""


def find_dead_end(
    accesses: Accesses,
    steps: Steps,
    before: Mapping[int, Sequence[int]] | None = None,
    *,
    prune: bool = True,
    timely: bool = False,
) -> tuple[int, ...] | None:
    """Return None if an order exists; else the longest beginning that the search found. Raises OutOfBudget.

    `before` has operations that must precede others. Without `prune`, the search goes on until an answer is wrong.
    With `timely`, no write precedes an operation that ended before its call, as in a system with one log of writes
    whose reads may lag. Wrong choices then show soon, but a dead end proves nothing.
    """
    return _Search(accesses, steps, before or {}, prune=prune, timely=timely).run()


class _Search:
    def __init__(
        self, accesses: Accesses, steps: Steps, before: Mapping[int, Sequence[int]], *, prune: bool, timely: bool
    ) -> None:
        self.all, self.programs = accesses.all, accesses.programs
        self.steps, self.before, self.prune, self.timely = steps, before, prune, timely
        self.slot = {key: slot for slot, key in enumerate(dict.fromkeys(each.key for each in self.all))}
        self.memory = [accesses.initial] * len(self.slot)
        self.position = [0] * len(self.programs)
        self.unfinished = set(range(len(self.programs)))
        self.done = [False] * len(self.all)
        self.left = sum(each.certain for each in self.all)
        self.readers = Counter((each.key, each.needs) for each in self.all if each.certain)
        self.writers = Counter({pair: len(numbers) for pair, numbers in accesses.writers.items()})
        """Both count the operations that have not run yet."""
        self.trail: list[tuple[int, int]] = []
        """For each operation that ran: its program, and the value of its key before."""

    def run(self) -> tuple[int, ...] | None:
        failed: set[tuple[int, ...]] = set()
        width = len(self.position) + len(self.memory)
        longest: tuple[int, ...] = ()
        stack = [(self._choices(), len(self.trail))]
        while self.left:
            choices, depth = stack[-1]
            if choices:
                self._apply(choices.pop())
                following = self._choices()
                if failed and self._state(width) in failed:
                    self._undo(depth)
                else:
                    stack.append((following, len(self.trail)))
                continue
            if not self.prune and depth > len(longest):
                longest = self._order()
            stack.pop()
            if not stack:
                return longest
            failed.add(self._state(width))
            self.steps.keep(len(failed) * (STATE_BYTES + 8 * width))
            self._undo(stack[-1][1])
        return None

    def _state(self, width: int) -> tuple[int, ...]:
        self.steps.take(1 + width // 100)
        return (*self.position, *self.memory)

    def _order(self) -> tuple[int, ...]:
        programs = [iter(program) for program in self.programs]
        return tuple(next(programs[program]) for program, _ in self.trail)

    def _choices(self) -> list[int]:
        """Run all that writes nothing; return the programs whose next operation can write, the likeliest last."""
        while True:
            self.steps.take(1 + len(self.unfinished) // 4)
            ready: list[tuple[int, int, int]] = []
            depth = len(self.trail)
            for program in list(self.unfinished):
                while program in self.unfinished and self._can_run(
                    number := self.programs[program][self.position[program]]
                ):
                    if self.all[number].writes != NO:
                        ready.append((self.all[number].end, self.all[number].call, program))
                        break
                    self._apply(program)
            if len(self.trail) == depth:  # else a write may have waited for these reads
                latest = self._first_end() if self.timely else NEVER
                return [program for _, call, program in sorted(ready, reverse=True) if call < latest]

    def _first_end(self) -> int:
        """Return the earliest end of the operations that have not run."""
        waiting = (self.programs[program][self.position[program]] for program in self.unfinished)
        return min((self.all[number].end for number in waiting), default=NEVER)

    def _can_run(self, number: int) -> bool:
        _, _, key, needs, avoids, writes, certain, _, _ = self.all[number]
        held = self.memory[self.slot[key]]
        if needs not in (NO, held) or avoids == held:
            return False
        destroys = self.prune and writes not in (NO, held) and not self.writers[key, held]
        if destroys and self.readers[key, held] > (certain and needs == held):
            return False
        return all(self.done[other] for other in self.before.get(number, ()))

    def _apply(self, program: int) -> None:
        self.steps.take(1)
        number = self.programs[program][self.position[program]]
        access = self.all[number]
        slot = self.slot[access.key]
        self.trail.append((program, self.memory[slot]))
        if access.writes != NO:
            self.memory[slot] = access.writes
        self._count(number, -1)
        self.position[program] += 1
        if self.position[program] == len(self.programs[program]):
            self.unfinished.remove(program)

    def _undo(self, depth: int) -> None:
        while len(self.trail) > depth:
            program, held = self.trail.pop()
            self.position[program] -= 1
            self.unfinished.add(program)
            number = self.programs[program][self.position[program]]
            self.memory[self.slot[self.all[number].key]] = held
            self._count(number, 1)

    def _count(self, number: int, change: int) -> None:
        access = self.all[number]
        self.done[number] = change < 0
        self.writers[access.key, access.writes] += change
        if access.certain:
            self.left += change
            self.readers[access.key, access.needs] += change
