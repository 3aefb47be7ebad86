"""Choose an engine for each key: each of the fast engines gets the keys that the ones before it left undecided."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import numpy as np

from capsize.checker.budget import STEPS_DEFAULT, Budget
from capsize.checker.linearizability.automaton import Automaton, register_automaton, string_automaton
from capsize.checker.linearizability.chains import unchain
from capsize.checker.linearizability.depth_first import find_orders
from capsize.checker.linearizability.encoding import KINDS, by_key, encode, slotted
from capsize.checker.linearizability.frontier import COMPILE_FROM, check_frontier
from capsize.checker.linearizability.general import decide_general
from capsize.checker.linearizability.jit.compiled import compilation_allowed, in_threads
from capsize.checker.linearizability.kernels.unique import ILLEGAL, UNPLACED, VALID
from capsize.checker.linearizability.key_columns import REPLACE, WRITE, Ints, KeyColumns, Mask
from capsize.checker.linearizability.one_by_one import GENERAL, HARD_KEYS, REGISTERS, KeyOutcome, check_apart
from capsize.checker.linearizability.outcome import Illegal, Legal, Outcome
from capsize.checker.linearizability.unique import check_unique
from capsize.checker.models import Model
from capsize.history.assembly.ordering import own_order
from capsize.history.columns import History
from capsize.machine import usable_cores

STEPS_AFTER_ILLEGAL = 400_000
"""The step limit for each remaining key once another key is known to be illegal."""

UNIQUE, FRONTIER = "unique-values", "frontier"

BYTES_FIRST_TRY = 120
"""Memory of the first try per operation."""
PREFIXES_FIRST_TRY = 1 << 24
"""If the strings of all keys together have more prefixes, the keys are searched one by one."""


def check_keys(
    history: History,
    model: Model[Any],
    budget: Budget,
    *,
    progress: Callable[[int, int], None] | None = None,
) -> list[KeyOutcome]:
    """Check every key with the fastest engine that applies, several keys in parallel if there are cores."""
    encoded = None
    if type(model) in REGISTERS:
        encoded = encode(history, model.init())
        slow = _with_unknown_operations(history) if encoded is None else np.zeros(0, dtype=bool)
        if bool(slow.any()) and not bool(slow.all()):  # a counter in a map must not slow down the other keys
            return [
                outcome
                for part in (history.take(~slow), history.take(slow))
                for outcome in check_keys(part, model, budget, progress=progress)
            ]
    if encoded is None:
        return check_apart(history, model, budget, progress)
    return _Keys(history, model, *encoded).decide(budget, progress or (lambda done, total: None))


def _with_unknown_operations(history: History) -> Mask:
    """Return the mask of operations on keys with an operation type that the fast engines do not know."""
    known = np.array([f in KINDS for f in history.words], dtype=bool)
    keys = history.columns.key
    return np.isin(keys, keys[~known[history.columns.f]])


class _Keys:
    """The keys of a history of registers or maps, by number, and the outcomes so far.

    appends     the mask of the keys with an append
    in_slots    the operations that the linear engine has seen
    settled     for the keys that it could not order, a stricter history that is quicker to search (`_settled`)
    """

    def __init__(self, history: History, model: Model[Any], columns: KeyColumns, appends: Mask) -> None:
        self.history, self.model, self.columns, self.appends = history, model, columns, appends
        self.in_slots = self.settled = columns.take(np.empty(0, dtype=np.int64))
        self.unplaced = np.zeros(len(appends), dtype=bool)
        self.outcomes: dict[int, KeyOutcome] = {}

    def decide(self, budget: Budget, progress: Callable[[int, int], None]) -> list[KeyOutcome]:
        """Return the outcome of every key."""
        total = len(self.columns.keys)
        self._check_unique()
        if len(self.outcomes) < total:
            self._first_try(budget)
        if self.outcomes:
            progress(len(self.outcomes), total)
        if len(self.outcomes) < total:
            for number, outcome in self._search(budget):
                self.outcomes[number] = outcome
                progress(len(self.outcomes), total)
        if self.history.tied:
            self._keep_own_order(budget)
        return [self.outcomes[number] for number in range(total)]

    def _note(self, number: int, engine: str, outcome: Outcome) -> None:
        self.outcomes.setdefault(number, KeyOutcome(self.columns.keys[number], engine, outcome))

    def _undecided(self) -> Mask:
        undecided = np.ones(len(self.appends), dtype=bool)
        undecided[list(self.outcomes)] = False
        return undecided

    def _check_unique(self) -> None:
        """Decide the keys whose values each have one writer."""
        columns, possible = self.columns, ~self.appends
        if bool(self.appends.any()):
            chained = unchain(columns, self.appends, self.history.table)
            for number, reads in chained.disagreeing.items():
                self._note(number, UNIQUE, Illegal("two-predecessors", tuple(columns.row[list(reads)].tolist())))
            possible |= chained.done
            if not bool(possible.any()):
                return
            columns = chained.columns.only(possible[columns.key])
        self.in_slots = slotted(columns)
        # Without their condition, replacements are writes: then only a contradiction proves something.
        replaces, relaxed = self.in_slots.kind == REPLACE, self.in_slots
        exact = np.ones(len(possible), dtype=bool)
        if bool(replaces.any()):
            exact[relaxed.key[replaces]] = False
            kind, written = np.where(replaces, np.int8(WRITE), relaxed.kind), np.where(replaces, relaxed.b, relaxed.a)
            relaxed = replace(relaxed, kind=kind, a=written)
        answer = check_unique(relaxed)
        for number in np.flatnonzero(possible).tolist():
            if answer.status[number] == VALID and exact[number]:
                self._note(number, UNIQUE, Legal())
            elif answer.status[number] == ILLEGAL:
                self._note(number, UNIQUE, answer.contradictions[number])
        self.unplaced = possible & exact & (np.array(answer.status) == UNPLACED)
        if bool(self.unplaced.any()):
            self.settled = _settled(self.in_slots, answer.seen_until, self.unplaced)

    def _first_try(self, budget: Budget) -> None:
        """Decide the keys for which a quick search finds an order, or that observed an impossible string."""

        def try_keys(automaton: Automaton, keys: Mask) -> None:
            if bool(keys.any()) and len(automaton.columns) * BYTES_FIRST_TRY <= budget.bytes_or_all:
                tried = find_orders(automaton, keys, steps=budget.steps_or_all)
                for number in np.flatnonzero(tried.found).tolist():
                    self._note(number, FRONTIER, Legal(None, int(tried.steps[number]), tried.bytes))

        table, undecided = self.history.table, self._undecided()
        registers, strings = undecided & ~self.appends & ~self.unplaced, undecided & self.appends
        for columns, keys in ((self.settled, self.unplaced), (self.in_slots, registers)):
            if bool(keys.any()):
                try_keys(register_automaton(columns, table), keys)
        if bool(strings.any()):
            columns = self.columns.only(strings[self.columns.key])
            if automaton := string_automaton(columns, self.model.init(), table, PREFIXES_FIRST_TRY):
                for number, row in automaton.impossible.items():
                    self._note(number, FRONTIER, Illegal("never-written", (row,)))
                try_keys(automaton, strings & self._undecided())

    def _search(self, budget: Budget) -> Iterator[tuple[int, KeyOutcome]]:
        """Yield the outcome of each undecided key, from a search of its own. Long keys run in threads."""
        columns, table, left = self.columns, self.history.table, np.flatnonzero(self._undecided()).tolist()
        order, start = by_key(columns)

        def automaton_of(number: int) -> Automaton | None:
            part = columns.take(order[start[number] : start[number + 1]])
            if self.appends[number]:
                return string_automaton(part, self.model.init(), table)
            return register_automaton(part, table)

        automata = {number: automaton_of(number) for number in left}
        impossible = any(automaton and automaton.impossible for automaton in automata.values())
        if impossible or any(isinstance(item.outcome, Illegal) for item in self.outcomes.values()):
            # The verdict is certain, so hard keys among the others get a smaller budget.
            budget = replace(budget, steps=min(budget.steps_or_all, STEPS_AFTER_ILLEGAL))
        elif budget.steps == STEPS_DEFAULT and len(left) > HARD_KEYS:
            # With the default budget, many hard keys cost no more than a few.
            budget = replace(budget, steps=STEPS_DEFAULT * HARD_KEYS // len(left))
        threads = usable_cores() if len(columns) >= COMPILE_FROM * len(left) and compilation_allowed() else 1
        outcomes = in_threads(lambda number: self._search_key(number, automata[number], budget), left, threads)
        yield from zip(left, outcomes, strict=True)

    def _search_key(self, number: int, automaton: Automaton | None, budget: Budget) -> KeyOutcome:
        key = self.columns.keys[number]
        if automaton is None:  # it appends something other than strings
            return KeyOutcome(key, GENERAL, decide_general(self.history.only(key), self.model, budget))
        if automaton.impossible:
            return KeyOutcome(key, FRONTIER, Illegal("never-written", (automaton.impossible[number],)))
        if self.unplaced[number]:
            settled = register_automaton(self.settled.only(self.settled.key == number), self.history.table)
            if isinstance(outcome := check_frontier(settled, budget, legal_only=True), Legal):
                return KeyOutcome(key, FRONTIER, outcome)
        return KeyOutcome(key, FRONTIER, check_frontier(automaton, budget))

    def _keep_own_order(self, budget: Budget) -> None:
        """Check legal keys again on which operations of one process seem to overlap: the general engine orders them."""
        history = self.history
        ordered = own_order(history.columns)
        suspects = set(history.columns.key[[*ordered, *ordered.values()]].tolist()) if ordered else set[int]()
        for number, key in enumerate(self.columns.keys):
            if history.table.find(key) in suspects and isinstance(self.outcomes[number].outcome, Legal):
                part = history.only(key)
                if own_order(part.columns):
                    self.outcomes[number] = KeyOutcome(key, GENERAL, decide_general(part, self.model, budget))


def _settled(columns: KeyColumns, seen_until: Ints, keys: Mask) -> KeyColumns:
    """Return the operations of `keys` that took effect, with a return position for each one that never returned.

    With unique values, a pending operation whose value was observed must take effect before the observing operation
    returns; it gets a return just before that. Unobserved pending operations are left out. A legal order of the result
    is legal for the whole key, but other orders may exist.
    """
    pending = columns.ret < 0
    until = np.where(pending, seen_until, columns.ret)
    kept = np.flatnonzero(keys[columns.key] & (until >= 0))
    rest = columns.take(kept)
    order = np.argsort(np.concatenate([2 * rest.call, 2 * until[kept] - pending[kept]]), kind="stable")
    position = np.empty(len(order), dtype=np.int64)
    position[order] = np.arange(len(order))
    return replace(rest, call=position[: len(kept)], ret=position[len(kept) :])
