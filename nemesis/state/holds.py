"""Which fault holds which node, and in which state.

Two kills may want the same node down. The node starts again only when the last of them has released it.
"""

import threading
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from capsize.errors import Declined

HEALING = -2
"""Holds a node while its state is being undone, so that the node is not taken for crashed."""


@dataclass(frozen=True, slots=True)
class StateRules:
    """What a state means for its node, and for other faults."""

    impairs: bool = True
    """The node does not count towards a quorum."""
    disk: bool = False
    """It is a state of the disk. Only one fault at a time may hold a disk."""
    gone: bool = False
    """The process is expected to be gone. If `ends` is also set, the process may instead keep running."""
    ends: bool = False
    """The process runs, but may exit because of the state."""
    alone: bool = False
    """Only one fault at a time may hold a node in this state."""


class Holds:
    """The nodes of one cluster, and the faults that hold them in states. Safe from any thread."""

    def __init__(self, names: Sequence[str], states: Mapping[str, StateRules]) -> None:
        self._lock = threading.RLock()
        self._rules = states
        self._faults: dict[tuple[str, str], set[int]] = {}
        """State and node -> the faults that hold it."""
        self._history: set[tuple[str, int, str]] = set()
        """State, fault and node of every hold so far."""
        self._armed: dict[str, set[int]] = {name: set() for name in names}
        self._claims: dict[int, tuple[str, bool]] = {}
        """For each fault, what it has claimed, and whether it shares that."""

    # -- questions ---------------------------------------------------------------------------------------------
    def held(self, state: str, name: str) -> bool:
        """Return whether a fault holds `name` in `state`, or the state is being undone."""
        with self._lock:
            return bool(self._holders(state, name))

    def wanted(self, state: str, name: str, but: int | None = None) -> bool:
        """Return whether a fault other than `but` holds `name` in `state`, and the state is not being undone."""
        with self._lock:
            return bool(self._holders(state, name) - {HEALING, but})

    def holder(self, state: str, name: str) -> int | None:
        """Return a fault that holds `name` in `state`, if there is one."""
        with self._lock:
            return min(self._holders(state, name) - {HEALING}, default=None)

    def busy_disk(self, name: str) -> str:
        """Return the state in which a fault holds the disk of `name`, or ""."""
        return self._state(name, lambda rules: rules.disk)

    def excused(self, name: str) -> bool:
        """Return whether a fault explains that the process of `name` is gone."""
        return bool(self._state(name, lambda rules: rules.gone))

    def is_stopped_by_fault(self, name: str) -> bool:
        """Return whether a fault has ended the process of `name`, or is about to."""
        return bool(self._state(name, lambda rules: rules.gone and not rules.ends))

    def impaired(self, name: str) -> bool:
        """Return whether a fault keeps `name` from counting towards a quorum."""
        return bool(self._state(name, lambda rules: rules.impairs))

    def may_have_ended(self, name: str) -> bool:
        """Return whether the process of `name` may have exited because of a fault, or at an armed failpoint."""
        with self._lock:
            return bool(self._armed[name]) or bool(self._state(name, lambda rules: rules.gone or rules.ends))

    def may_die(self, name: str) -> bool:
        """Return whether SIGKILL works on `name`: a process that waits for a frozen disk dies only after the thaw."""
        return not self.held("frozen", name)

    def held_by_others(self, name: str, fault: int, *, but: Collection[str] = ()) -> str:
        """Return a state, not in `but`, in which another fault than `fault` keeps `name` from running; or ""."""
        return self._state(name, lambda rules: rules.gone, fault, but)

    def _state(
        self, name: str, matches: Callable[[StateRules], bool], fault: int | None = None, but: Collection[str] = ()
    ) -> str:
        with self._lock:
            states = (state for state, rules in self._rules.items() if matches(rules) and state not in but)
            return next((state for state in states if self._holders(state, name) - {fault}), "")

    def _holders(self, state: str, name: str) -> set[int]:
        return self._faults.setdefault((state, name), set())

    # -- changes -----------------------------------------------------------------------------------------------
    def _add(self, state: str, fault: int, names: Collection[str]) -> None:
        """Let `fault` hold all of these nodes, or raise Declined if another fault forbids it for one of them."""
        rules = self._rules[state]
        with self._lock:
            for name in names:
                others = self._holders(state, name) - {fault}
                if rules.alone and others:
                    raise Declined(f"fault {min(others)} already holds {name} ({state})")
                busy = self._state(name, lambda rules: rules.disk, fault) if rules.disk else ""
                if busy:
                    raise Declined(f"another fault already holds the disk of {name} ({busy})")
            for name in names:
                self._holders(state, name).add(fault)
                self._history.add((state, fault, name))

    def _begin_release(self, state: str, fault: int, names: Iterable[str]) -> list[str]:
        """Release these nodes from `fault`; return those that no other fault holds: undo their state now."""
        free: list[str] = []
        with self._lock:
            for name in names:
                if (state, fault, name) not in self._history:  # the fault was declined: another one may hold the node
                    continue
                faults = self._holders(state, name)
                faults.discard(fault)
                if not faults:
                    faults.add(HEALING)
                    free.append(name)
        return free

    def _kept_down(self, name: str, but: str) -> str:
        """Return another state than `but` that keeps the process of `name` down, or is being undone; or ""."""
        return self._state(name, lambda rules: rules.gone, but=(but,))

    def _leave_to_other(self, state: str, name: str) -> bool:
        """Return whether another state keeps `name` down. Then `state` counts as undone: the other undo starts it."""
        with self._lock:
            if not self._kept_down(name, state):
                return False
            self._holders(state, name).discard(HEALING)
            return True

    def _end_release(self, state: str, fault: int, names: Iterable[str], failed: Collection[str]) -> None:
        """Note that the state was undone; `fault` still holds the nodes where that `failed`."""
        with self._lock:
            for name in names:
                self._holders(state, name).discard(HEALING)
                if name in failed:
                    self._holders(state, name).add(fault)

    def expect(self, fault: int, name: str) -> None:
        """Note that `fault` has armed a failpoint at which `name` will die."""
        with self._lock:
            self._armed[name].add(fault)

    def unexpect(self, fault: int, name: str) -> None:
        """Note that the failpoint is no longer armed."""
        with self._lock:
            self._armed[name].discard(fault)

    def claim(self, fault: int, claim: str, *, is_shared: bool = False) -> bool:
        """Reserve something for a fault; return False if another fault has it, unless both share it."""
        with self._lock:
            for other, (claimed, shares) in self._claims.items():
                if other != fault and claimed == claim and not (is_shared and shares):
                    return False
            self._claims[fault] = claim, is_shared
            return True

    def unclaim(self, fault: int) -> None:
        """Give back what `fault` has claimed."""
        with self._lock:
            self._claims.pop(fault, None)
