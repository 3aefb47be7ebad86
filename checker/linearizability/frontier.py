"""Check one key with repeated values by a frontier of configurations (see `kernels.frontier`)."""

from dataclasses import dataclass, replace
from typing import Any

import numpy as np

from capsize.checker.budget import Budget
from capsize.checker.linearizability.automaton import Automaton
from capsize.checker.linearizability.jit.compiled import compilation_allowed, sealed, worth_compiling
from capsize.checker.linearizability.kernels import frontier as kernel
from capsize.checker.linearizability.key_columns import CAS, CAS_FAILED, READ, REPLACE, Ints, distinct
from capsize.checker.linearizability.outcome import LAST_SHOWN, Exhausted, Illegal, Legal, Outcome

COMPILE_FROM = 2_000
UNCOMPILED_STEPS = 20_000
"""Steps in plain Python after which a hard key starts again with compiled code."""
COMPILING_TAKES = 10
"""The factor by which plain Python gets more steps if the compiled code is not stored yet."""
RELAXED_STEPS = 128
"""Steps per event for a relaxed run: it either ends soon or proves nothing."""
BRIEF_STEPS = 2_000
"""Steps for an exact search before the beams. If it ends so soon, no beam need run into the same dead end."""


@dataclass(frozen=True, slots=True)
class Search:
    """One kind of search: a beam that keeps `beam` configurations (0: all), shallow, thrifty or relaxed.

    After a dead end, a beam starts again `back` checkpoints earlier.
    """

    name: str
    beam: int = 0
    shallow: bool = False
    thrifty: bool = False
    relaxed: bool = False
    back: int = 0


EXACT = Search("exact")
RELAXED = Search("relaxed", relaxed=True)
BEAMS = (
    Search("beam 4, shallow", 4, shallow=True, thrifty=True),
    Search("beam 4", 4, thrifty=True, back=1),
    Search("beam 16", 16, thrifty=True, back=1),
    Search("beam 16, spending", 16, back=2),
    Search("beam 128", 128, thrifty=True, back=2),
    Search("beam 128, spending", 128, back=8),
    Search("beam 512", 512, thrifty=True, back=32),
    Search("beam 1024, spending", 1024, back=64),
)
"""From narrow to wide. After a dead end the search goes back a little and continues with the next beam."""


def wide_beams(least: int) -> tuple[Search, ...]:
    """Return beams for crowded keys: narrower ones use up operations that never returned, and miss them much later."""
    return (
        Search(f"beam {least}", least, thrifty=True),
        Search(f"beam {4 * least}", 4 * least, thrifty=True, back=1),
        Search(f"beam {least}, spending", least, back=2),
        Search(f"beam {4 * least}, spending", 4 * least, back=4),
        Search(f"beam {16 * least}", 16 * least, thrifty=True, back=8),
        Search(f"beam {16 * least}, spending", 16 * least, back=16),
    )


NARROW_STEPS, WIDE_STEPS = 64, 256
"""Steps per event that narrow and wide beams may take before the next ones begin anew."""
CHECKPOINT_EVENTS = 64
CHECKPOINTS_KEPT = 256
ROWS_OF_A_BEAM = 24
"""A beam needs room for this many times its width."""
ROOM_AT_FIRST = 1 << 9
"""Room for this many configurations of a search that keeps all; it grows as far as the budget allows."""


def check_frontier(
    automaton: Automaton, budget: Budget, *, compiled: bool | None = None, legal_only: bool = False
) -> Outcome:
    """Decide one key: first brief searches for a quick "illegal", then beams for "legal", then an exact search.

    With `legal_only` only the beams run, and the outcome is never Illegal.
    """
    if compiled is None:
        compiled = worth_compiling(kernel.ADVANCE, len(automaton.columns), COMPILE_FROM)
    if compiled or not compilation_allowed():
        return Frontier(automaton, budget, compiled=compiled).decide(legal_only)
    for max_steps in (UNCOMPILED_STEPS, UNCOMPILED_STEPS * COMPILING_TAKES):
        limited = replace(budget, steps=min(budget.steps_or_all, max_steps))
        outcome = Frontier(automaton, limited, compiled=False).decide(legal_only)
        if not _lacked_steps(outcome) or budget.steps_or_all <= UNCOMPILED_STEPS:
            return outcome
        if kernel.ADVANCE.is_stored:  # asked only now, because it takes longer than most searches
            break
    # Too hard for plain Python: start again with compiled code. Beams that came to a dead end would do so again.
    return Frontier(automaton, budget, compiled=True).decide(legal_only)


def _lacked_steps(outcome: Outcome) -> bool:
    return isinstance(outcome, Exhausted) and outcome.what == "steps"


class Frontier:
    """The prepared events of one key, ready for searches of several kinds. `steps` counts those of all searches."""

    def __init__(self, automaton: Automaton, budget: Budget, *, compiled: bool) -> None:
        self.automaton, self.budget, self.compiled = automaton, budget, compiled
        self.steps = 0
        self.steps_max = budget.steps_or_all
        columns = automaton.columns
        kind, a, b, ret = columns.kind, columns.a, columns.b, columns.ret
        returned = np.flatnonzero(ret >= 0)
        positions = np.concatenate([columns.call, ret[returned]])
        order = np.argsort(positions, kind="stable")
        self.positions = positions[order]
        self.events = sealed(np.concatenate([np.arange(len(columns)) * 2, returned * 2 + 1])[order])
        self.open_after = np.cumsum(np.where(self.events & 1 == 1, -1, ret[self.events >> 1] >= 0))
        self.words = -(-int(self.open_after.max(initial=1)) // kernel.WORD)

        updates = np.flatnonzero((kind != READ) & (kind != CAS_FAILED))
        scale = int(max(a.max(initial=0), b.max(initial=0))) + 1
        # Pending classes are tried in this order, and those that lead to UNSEEN go last.
        target = np.where((kind == CAS) | (kind == REPLACE), (b - 1) % scale, 0)
        identity = (kind.astype(np.int64) * scale + (a - 1) % scale) * scale + target
        group = np.full(len(columns), -1, dtype=np.int32)
        _, first, group[updates] = np.unique(identity[updates], return_index=True, return_inverse=True)
        example, of_class = updates[first], distinct(group[ret < 0])
        pending_class = np.full(len(example), -1, dtype=np.int32)
        pending_class[of_class] = np.arange(len(of_class))
        self.groups = kernel.Groups(
            sealed(kind[example]), sealed(a[example]), sealed(b[example]), sealed(pending_class), sealed(of_class)
        )
        self.ops = kernel.Operations(sealed(kind), sealed(a), sealed(ret), sealed(group), np.zeros_like(group))
        self.width = kernel.DONE + 2 * self.words + len(of_class)
        self.row_bytes = self.width * 8 * 3 + 60

    def decide(self, legal_only: bool) -> Outcome:
        """Run a relaxed and a brief exact search, then the beams, then the exact search, until one gives an answer."""
        whole = self.budget.steps_or_all

        def allow(steps_per_event: int) -> None:
            self.steps_max = min(whole, self.steps + steps_per_event * (len(self.events) + 64))

        if not legal_only:
            allow(RELAXED_STEPS)
            if illegal := self.refute():
                return illegal
            self.steps_max = min(whole // 4, self.steps + BRIEF_STEPS)
            if not isinstance(brief := self.search_exactly(), Exhausted):
                return brief
        allow(NARROW_STEPS)
        outcome = narrow = self.widening(BEAMS)
        for least in (64, 256):
            if isinstance(outcome, Exhausted):
                allow(WIDE_STEPS)
                outcome = self.widening(wide_beams(least))
        self.steps_max = whole
        if isinstance(outcome, Exhausted) and _lacked_steps(narrow) and self.steps < whole:
            outcome = self.widening(BEAMS)
        if isinstance(outcome, Exhausted) and not legal_only:
            return self.search_exactly() if self.steps < whole else replace(outcome, what="steps")
        return outcome

    def refute(self) -> Illegal | None:
        """Run a relaxed search, which can only prove the key illegal."""
        walk = Walk(self, RELAXED)
        outcome = self._outcome(walk, walk.advance(len(self.events)))
        return outcome if isinstance(outcome, Illegal) else None

    def search_exactly(self) -> Outcome:
        """Run a search that keeps all configurations."""
        walk = Walk(self, EXACT)
        return self._outcome(walk, walk.advance(len(self.events)))

    def widening(self, searches: tuple[Search, ...]) -> Outcome:
        """Run a beam over all events; at a dead end go back to a checkpoint and widen, past it narrow again."""
        end = len(self.events)
        walk = Walk(self, searches[0])
        checkpoints = [walk.checkpoint()]
        status, level, dead_at = kernel.RUNNING, 0, -1
        while walk.event < end:
            status = walk.advance(min(walk.event + CHECKPOINT_EVENTS, end))
            if status == kernel.RUNNING:
                checkpoints.append(walk.checkpoint())
                if len(checkpoints) > CHECKPOINTS_KEPT:
                    # Drop every second one of the older half; a wide beam may have to start far back.
                    del checkpoints[1 : CHECKPOINTS_KEPT // 2 : 2]
                if level and walk.event > dead_at + 2 * CHECKPOINT_EVENTS:
                    level = 0
                    walk.use(searches[0])
                continue
            if status != kernel.DEAD_END:
                break
            level = level + 1 if walk.event <= dead_at else max(level, 1)
            dead_at = max(dead_at, walk.event)
            if level == len(searches):
                break
            del checkpoints[max(len(checkpoints) - searches[level].back, 1) :]
            walk.restore(checkpoints[-1], searches[level])
        return self._outcome(walk, status)

    def open_before(self, event: int) -> list[int]:
        """Return the operations that are open just before `event`, without those that never return."""
        columns, position = self.automaton.columns, self.positions[event]
        operations: list[int] = np.flatnonzero((columns.call < position) & (columns.ret >= position)).tolist()
        return operations

    def _outcome(self, walk: Walk, status: int) -> Outcome:
        if status == kernel.RUNNING:
            return Legal(None, self.steps, walk.bytes)
        automaton, columns, still = self.automaton, self.automaton.columns, self.open_before(walk.event)
        quiet = np.flatnonzero(self.open_after[: walk.event] == 0)
        window = (int(self.positions[quiet[-1] + 1]) if len(quiet) else 0, int(self.positions[walk.event]))
        if status != kernel.DEAD_END or walk.search.beam:  # a beam also skips what rarely helps
            pending = int(np.count_nonzero((columns.call < window[1]) & (columns.ret < 0)))
            hint = f"unique values, fewer clients per key{', fewer timeouts' if pending else ''} or a larger budget"
            what = "steps" if status == kernel.OUT_OF_STEPS else "bytes"
            return Exhausted(what, window, len(still), pending, hint, self.steps, walk.bytes)
        rows = {op: int(columns.row[op]) for op in still}
        last: list[dict[str, Any]] = []
        slots = {op: divmod(int(self.ops.slot[op]), kernel.WORD) for op in still}
        for configuration in walk.configurations()[:LAST_SHOWN].tolist():
            state = configuration[0]
            done = [op for op, (word, bit) in slots.items() if configuration[kernel.DONE + word] >> bit & 1]
            refused = [{"row": rows[op], "why": automaton.why(op, state)} for op in still if op not in done]
            last.append({"state": automaton.describe(state), "done": [rows[op] for op in done], "refused": refused})
        at = rows[int(self.events[walk.event]) >> 1]
        reason = {"at": at, "window": list(window), "mode": walk.search.name, "last": last}
        return Illegal("no-configuration", tuple(dict.fromkeys([at, *rows.values()])), reason, self.steps, walk.bytes)


class Walk:
    """One pass over the events of a `Frontier`, which can return to a checkpoint."""

    def __init__(self, run: Frontier, search: Search) -> None:
        self.run = run
        columns, words = run.automaton.columns, run.words
        self.head = np.zeros(kernel.HEAD_SIZE, dtype=np.int64)
        self.head[kernel.COUNT] = 1
        self.frontier = np.zeros(run.width, dtype=np.int64)
        self.frontier[0] = columns.initial[columns.key[0]]
        called, by_return = np.zeros(len(run.groups.of_class), dtype=np.int64), np.zeros(words * kernel.WORD, np.int32)
        self.sets, self.sets_by_state = np.zeros((4, words), np.int64), np.zeros((2, columns.slots * words), np.int64)
        self.now = kernel.Open(called, by_return, *self.sets, *self.sets_by_state)
        self.marks = kernel.Marks(
            tried=np.zeros(2 * len(run.groups.kind), dtype=np.int64),
            aimed=np.zeros(columns.slots, dtype=np.int64),
            bucket=np.zeros(columns.slots + 1, dtype=np.int32),
            bucket_epoch=np.zeros(columns.slots, dtype=np.int64),
            link=None,
            gone=None,
        )
        self.bytes = 0
        self.steps_before, self.steps_max = run.steps, max(run.steps_max - run.steps, 1)
        self.use(search)

    @property
    def event(self) -> int:
        """The next event."""
        return int(self.head[kernel.EVENT])

    def configurations(self) -> Ints:
        """Return the frontier, one configuration in each row."""
        return self.frontier.reshape(-1, self.run.width)[: self.head[kernel.COUNT]]

    def use(self, search: Search) -> None:
        """Continue with another kind of search. A narrower beam drops configurations only at its next selection."""
        affordable = self.run.budget.bytes_or_all // (ROWS_OF_A_BEAM * self.run.row_bytes)
        # For a key of a few operations, the empty rows of a wide beam would cost far more than the search.
        widest = max(min(affordable, len(self.run.events) ** 2), 16)
        self.search = search = replace(search, beam=widest) if search.beam > widest else search
        count = int(self.head[kernel.COUNT])
        if search.beam:
            self._make_room(
                max(5 * search.beam, count + 4 * search.beam) + 8, ROWS_OF_A_BEAM * search.beam + count + 64
            )
        else:
            self._make_room(max(ROOM_AT_FIRST, count), max(ROOM_AT_FIRST, count))

    def advance(self, until: int) -> int:
        """Continue up to the event `until` and return the kernel's status."""
        run, search = self.run, self.search
        rules = kernel.Rules(
            run.words, run.width, search.beam, search.shallow, search.thrifty, search.relaxed, self.steps_max
        )
        room_max = max(run.budget.bytes_or_all // run.row_bytes, 16)
        while True:
            status: int = kernel.ADVANCE(
                run.compiled,
                run.events,
                until,
                self.head,
                self.frontier,
                self.survivors,
                self.queue,
                run.ops,
                run.groups,
                run.automaton.appends,
                self.now,
                self.marks,
                rules,
            )
            run.steps = self.steps_before + int(self.head[kernel.STEPS])
            if status != kernel.OUT_OF_ROOM or self.room >= room_max:
                return status
            room = min(8 * self.room, room_max)
            self._make_room(room, room)

    def checkpoint(self) -> list[np.ndarray]:
        """Return the situation between two events, for `restore`."""
        return [part.copy() for part in (self.configurations().reshape(-1), *self._situation())]

    def restore(self, checkpoint: list[np.ndarray], search: Search) -> None:
        """Return to `checkpoint` and continue with `search`. The steps spent so far still count."""
        self.frontier, *situation = checkpoint
        for part, kept in zip(self._situation(), situation, strict=True):
            part[:] = kept
        self.use(search)
        ops = self.run.ops
        self.sets_by_state[:] = 0
        for op in self.run.open_before(self.event):
            if ops.kind[op] in (READ, CAS_FAILED):
                sets = self.now.reads_of if ops.kind[op] == READ else self.now.fails_in
                word, bit = divmod(int(ops.slot[op]), kernel.WORD)
                sets[int(ops.a[op]) * self.run.words + word] |= 1 << bit

    def _situation(self) -> tuple[np.ndarray, ...]:
        """Return what a checkpoint keeps beside the frontier. The sets by state are large, so they are built anew."""
        return self.head[: kernel.STEPS], self.now.called, self.now.by_return, self.sets

    def _make_room(self, room: int, work_room: int) -> None:
        width, kept = self.run.width, self.configurations().reshape(-1)

        def row_set(rows: int, spare: int) -> kernel.RowSet:
            capacity = 1 << (2 * rows).bit_length()
            table, epochs = np.zeros(capacity, dtype=np.int32), np.zeros(capacity, dtype=np.int64)
            return kernel.RowSet(np.zeros((rows + spare) * width, dtype=np.int64), table, epochs)

        self.room, self.bytes = room, max(self.bytes, self.run.row_bytes * room)
        self.frontier = np.zeros((room + 1) * width, dtype=np.int64)
        self.frontier[: len(kept)] = kept
        self.survivors, self.queue = row_set(room, 1), row_set(work_room, 2)
        self.marks = self.marks._replace(link=np.zeros(room + 1, dtype=np.int64), gone=np.zeros(room + 1, np.int8))
