"""The cases of a class, and the scripts with which each case meets each event."""

import threading
from collections import Counter
from collections.abc import Hashable
from dataclasses import replace

from capsize.checker.cases.dry_run import DryRun, Position
from capsize.checker.cases.script import MAX_WAIT_S, Action, AwaitTimer, Event, Script, Send
from capsize.checker.cases.search import Search
from capsize.checker.cases.tracing import Case, ready_to_trace
from capsize.checker.spec.definition import Definition
from capsize.checker.spec.rehearsal import rehearse
from capsize.checker.spec.timers import Delay
from capsize.class_loader.scope import once_per_call

MAX_SCRIPTS = 12
"""For one case, from different states."""
MAX_PAIR_TRIES = 4
"""How often two cases are tried, with different states and arguments, to see whether their order matters."""
PAIR_BUDGET = 1_000_000
"""In the units of `Machine.cost`. After it, only cases that have no rival yet are tried."""
VISIBILITY_BUDGET = 200_000

_exploring = threading.RLock()
"""A scenario fills its objects in several threads, and each would repeat the search."""


class Exploration:
    """The cases of a class, by names such as "renew#2", and their scripts."""

    def __init__(self, definition: Definition, skipped: frozenset[str]) -> None:
        self._dry_run = DryRun(definition, skipped)
        search = Search(self._dry_run)
        search.run()
        self.names = _name_cases(search.cases, list(definition.methods))
        self.timer_setups: dict[tuple[str, Delay], tuple[Action, ...]] = {}
        """For each timer, by its method and its length, the shortest actions that start it.

        If possible, they also make it visible: a lease may need a key before a query shows its end.
        """
        self._singles: list[Script] = []
        self._pairs: list[Script] = []
        self._deadlines: dict[Hashable, Script] = {}
        self._counts, self._pair_tries, self._has_rival = Counter[Case](), Counter[Hashable](), set[Case]()
        self._pair_limit = self._dry_run.cost + PAIR_BUDGET
        for position in sorted(search.states, key=lambda position: len(position.actions)):
            successors = search.states[position]
            for after in {each.variant: each for each in successors}.values():
                self._add_scripts(position, after)
                if after.cases[-1].changes:
                    self._add_pairs(position, after, successors)
        for position, action in search.last_places:
            self._add_pair(position, action, action)
        self._make_timers_visible([after for successors in search.states.values() for after in successors])

    def _make_timers_visible(self, positions: list[Position]) -> None:
        limit, invisible = self._dry_run.cost + VISIBILITY_BUDGET, set(self.timer_setups)
        changed = (position for position in positions if position.cases[-1].changes)
        for position in sorted(changed, key=lambda each: (each.waited_s, len(each.actions), len(each.timers))):
            for index, timer in enumerate(position.timers):
                kind = timer.method, timer.delay
                if kind in invisible and self._dry_run.cost < limit and self._dry_run.shows_timer(position, index):
                    invisible.remove(kind)
                    self.timer_setups[kind] = position.actions

    def scripts(self, event: Event) -> dict[str, Script]:
        """Return the scripts for an event by names such as "renew#2.1", each case's shortest first."""
        scripts = {Event.RESTART: self._singles, Event.COLLISION: self._pairs, Event.DEADLINE: self._deadlines.values()}
        numbers = Counter[Case]()
        named: dict[str, Script] = {}
        for script in sorted(scripts[event], key=lambda script: len(script.setup)):
            numbers[script.case] += 1
            named[f"{self.names[script.case]}.{numbers[script.case]}"] = script
        return named

    def _script(self, position: Position, case: Case, action: Action) -> Script:
        is_empty = position.state.snapshot == self._dry_run.start.state.snapshot
        return Script(
            case, position.actions, action, timer=position.next_timer, is_emptied=is_empty and bool(position.actions)
        )

    def _add_scripts(self, position: Position, after: Position) -> None:
        script = self._script(position, after.cases[-1], after.actions[-1])
        for timer in after.timers:
            self.timer_setups.setdefault((timer.method, timer.delay), after.actions)
        if self._counts[script.case] < MAX_SCRIPTS:
            self._counts[script.case] += 1
            self._singles.append(script)
        if script.timer is not None and script.timer.seconds <= MAX_WAIT_S and isinstance(script.action, Send):
            self._deadlines.setdefault((after.variant, script.timer), script)
        if isinstance(script.action, AwaitTimer) and self._counts[script.case] < MAX_SCRIPTS:  # and just after it
            for following in self._dry_run.successors(after):
                if isinstance(action := following.actions[-1], Send) and following.cases[-1] in self.names:
                    late = self._script(position, following.cases[-1], action)
                    self._deadlines.setdefault((following.variant, script.timer), late)

    def _add_pairs(self, position: Position, first: Position, successors: list[Position]) -> None:
        """Add the requests that give another answer, or lead to another state, if `first` comes before them."""
        for second in successors:
            pair = first.variant, second.cases[-1], position.next_timer
            is_wanted = self._dry_run.cost < self._pair_limit or second.cases[-1] not in self._has_rival
            if is_wanted and self._pair_tries[pair] < MAX_PAIR_TRIES:
                is_found = self._add_pair(position, first.actions[-1], second.actions[-1])
                self._pair_tries[pair] += MAX_PAIR_TRIES // 2 if is_found else 1

    def _add_pair(self, position: Position, rival: Action, action: Action) -> bool:
        """Add a script for the cases of `action` before and after its rival; return whether their order matters."""
        if not isinstance(rival, Send) or not isinstance(action, Send):
            return False
        play = self._dry_run.play
        of_rival = self._dry_run.arguments(position, rival)
        of_action = self._dry_run.arguments(position, action, is_repeated=action.arguments is rival.arguments)
        rival_first, action_first = play(position, rival, of_rival), play(position, action, of_action)
        if rival_first is None or action_first is None:
            return False
        action_last, rival_last = play(rival_first, action, of_action), play(action_first, rival, of_rival)
        if action_last is None or rival_last is None:
            return False
        is_decisive = action_first.answer != action_last.answer
        may_be_lost = action_last.state != rival_first.state  # two increments commute, but a race may lose one
        if not is_decisive and not may_be_lost and action_last.state == rival_last.state:
            return False
        for case in dict.fromkeys([action_first.cases[-1], action_last.cases[-1]]):
            if case in self.names:
                self._has_rival.add(case)
                self._pairs.append(replace(self._script(position, case, action), rival=rival, is_decisive=is_decisive))
        return True


def _name_cases(cases: set[Case], methods: list[str]) -> dict[Case, str]:
    """Number the cases of each method in the order of their lines. Timers come last."""

    def order(case: Case) -> tuple[object, ...]:
        place = len(methods) if case.is_timer else methods.index(case.method)
        return place, case.method, sorted(case.lines), case.changes

    names: dict[Case, str] = {}
    numbers = Counter[str]()
    for case in sorted(cases, key=order):
        numbers[case.method] += 1
        names[case] = f"{case.method}#{numbers[case.method]}"
    return names


def explore(definition: Definition, skipped: frozenset[str] = frozenset()) -> Exploration:
    """Return the cases and scripts of a class, without the operations in `skipped`. Raises SpecError."""
    with _exploring:
        return once_per_call(_explore, (definition, skipped))


def _explore(given: tuple[Definition, frozenset[str]]) -> Exploration:
    definition, skipped = given
    with rehearse(definition).shared.watched(), ready_to_trace():
        return Exploration(definition, skipped)
