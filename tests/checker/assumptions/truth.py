"""What really happened in a simulated run of the reference Raft, to compare explanations with.

The state machines are watched from inside: each answer gets the requests that its state machine had executed, also
through snapshots. The assumptions see none of this, and no trace either.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any
from unittest.mock import patch

from capsize.checker.assumptions.fit import Attempt, Fit
from capsize.checker.assumptions.table import try_assumptions
from capsize.checker.budget import Budget
from capsize.checker.explain.effects import asked, observed
from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import KeyValue
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Verdict
from capsize.raft.applying import Applying
from capsize.raft.state_machine import StateMachine
from capsize.run.testbeds.simulated import simulated_testbed
from capsize.simulator.batch import SideBySide
from capsize.simulator.clients import Clients
from capsize.simulator.drivers.reference import ReferenceRaft

Executed = tuple[tuple[str, bool], ...]
"""The requests on one key in the order of their execution, each with whether it wrote."""


@dataclass
class Seen:
    """What the spies have recorded, by the id of a request."""

    states: dict[str, tuple[dict[str, Executed], dict[str, Any]]] = field(default_factory=dict[str, Any])
    ids: dict[tuple[int, int, str, str], str] = field(default_factory=dict[Any, str])
    snapshots: dict[str, dict[str, Executed]] = field(default_factory=dict[str, Any])
    last: dict[str, Executed] = field(default_factory=dict[str, Executed])
    """The state that acknowledged the last write of the run."""
    keys_of_nodes: dict[str, set[str]] = field(default_factory=dict[str, set[str]])
    held: dict[str, set[str]] = field(default_factory=dict[str, set[str]])
    """The keys that ever had a value on the node whose state gave the answer, also before its restarts."""


@contextmanager
def _watched(seen: Seen) -> Iterator[None]:
    def executed(machine: Any) -> dict[str, Executed]:
        return vars(machine).setdefault("executed", {})

    def apply(real: Any, machine: Any, entry: Any) -> Any:
        machine.request = entry.client
        return real(machine, entry)

    def execute(real: Any, machine: Any, f: str, key: Any, value: Any) -> Any:
        result = real(machine, f, key, value)
        wrote = result.outcome == "ok" and result.value is not False
        executed(machine)[key] = (*executed(machine).get(key, ()), (getattr(machine, "request", ""), wrote))
        return result

    def dump(real: Any, machine: Any) -> Any:
        state = real(machine)
        for name in _names_of(state):
            seen.snapshots[name] = dict(executed(machine))
        return state

    def load(real: Any, machine: Any, state: Any) -> None:
        known = (seen.snapshots[name] for name in _names_of(state) if name in seen.snapshots)
        machine.executed = dict(next(known, {}))
        real(machine, state)

    def apply_entry(real: Any, core: Any, entry: Any) -> None:
        real(core, entry)
        seen.keys_of_nodes[core.name] = {*seen.keys_of_nodes.get(core.name, ()), *core.machine.values}

    def answer(real: Any, core: Any, origin: Any, rid: str, outcome: str, *rest: Any) -> None:
        if outcome == "ok":
            seen.last = dict(executed(core.machine))
            seen.states[rid.split("/")[0]] = seen.last, dict(core.machine.values)
            seen.held[rid.split("/")[0]] = seen.keys_of_nodes.get(core.name, set())
        real(core, origin, rid, outcome, *rest)

    def reply(real: Any, core: Any, rid: str, outcome: str, *rest: Any, **named: Any) -> None:
        if outcome == "ok":
            seen.states.setdefault(rid.split("/")[0], (dict(executed(core.machine)), dict(core.machine.values)))
            seen.held.setdefault(rid.split("/")[0], seen.keys_of_nodes.get(core.name, set()))
        real(core, rid, outcome, *rest, **named)

    def end(real: Any, clients: Any, request: Any, *rest: Any, **named: Any) -> None:
        seen.ids[request.process, request.call_us * 1000, request.f, request.key] = request.id
        real(clients, request, *rest, **named)

    def spying(spy: Any, real: Any) -> Any:
        return lambda *arguments, **named: spy(real, *arguments, **named)

    spies = {StateMachine: (apply, execute, dump, load), Applying: (apply_entry, answer, reply), Clients: (end,)}
    with ExitStack() as stack:
        for owner, functions in spies.items():
            for spy in functions:
                stack.enter_context(patch.object(owner, spy.__name__, spying(spy, getattr(owner, spy.__name__))))
        yield


def _names_of(state: Any) -> list[str]:
    """Return what identifies a snapshot; by its values alone if a mutant has dropped the sessions."""
    values = json.dumps(state["values"], sort_keys=True)
    return [values + json.dumps([session[0] for session in state["sessions"]]), values]


@dataclass
class Truth:
    """A history that is not linearizable. `executed` and `values` are the state behind each answer, by its row."""

    history: History
    verdict: Verdict
    ids: list[str]
    executed: dict[int, Executed]
    values: dict[int, str]
    last: dict[str, Executed]
    held: frozenset[int] = frozenset()
    """The answers from a node on which their key once had a value."""

    def __reduce__(self) -> Any:
        stored = (
            list(self.history),
            self.history.faults,
            self.verdict,
            self.ids,
            self.executed,
            self.values,
            self.last,
            self.held,
        )
        return _restored, stored

    def attempt(self) -> Attempt:
        return try_assumptions(self.history, KeyValue(), self.verdict)

    def grade(self) -> tuple[str, str]:
        """Return how the cause on the first screen agrees with what happened, and the first assumption."""
        attempt = self.attempt()
        if not attempt.fits:
            return "none fits", "-"
        if attempt.cause is None:
            return "none stands out", attempt.names[0]
        return "right" if self.confirms(attempt.cause) else "wrong", attempt.names[0]

    def confirms(self, fit: Fit) -> bool:
        """Return whether what `fit` assumes has happened, to the very operations or nodes that it names."""
        rows = list(fit.operations)
        if fit.assumption == "own-states":  # each node, on the very key of its first own answer
            pairs = zip(fit.nodes, rows, strict=True)
            return all(self._differ(replace(fit, nodes=(node,)), self.history[row].key) for node, row in pairs)
        if fit.assumption in ("own-state", "two-groups", "wrong-node"):
            return any(self._differ(fit, key) for key in self._keys)
        if fit.returns and not fit.unique:
            return any(self._is_old(row) for row in self._rows(*self._keys))
        happened = {
            "applied-twice": self._is_twice,
            "failed-but-applied": self._wrote,
            "never-applied": self._is_lost,
            "state-went-back": self._is_lost,
            "keys-went-back": self._is_lost,
            "values-vanished": self._had_vanished,
        }.get(fit.assumption, self._is_old)
        if fit.unique:
            return all(map(happened, rows))
        return all(any(map(happened, self._rows(key))) for key in {self.history[row].key for row in rows})

    @cached_property
    def _keys(self) -> set[Any]:
        return {anomaly.key for anomaly in self.verdict.anomalies}

    def _rows(self, *keys: Any) -> list[int]:
        return [row for key in keys for row in self.history.only(key).columns.row.tolist()]

    def _states(self, row: int) -> list[Executed]:
        return [self.executed[other] for other in self._rows(self.history[row].key) if other in self.executed]

    def _is_twice(self, row: int) -> bool:
        return any(Counter(id for id, _ in state)[self.ids[row]] > 1 for state in self._states(row))

    def _wrote(self, row: int) -> bool:
        return any((self.ids[row], True) in state for state in self._states(row))

    def _is_lost(self, row: int) -> bool:
        """Return whether an acknowledged write is missing in the state at the end, or in that of the last answer."""
        op = self.history[row]
        if op.outcome != "ok" or op.f == "read" or op.result is False:
            return False
        final = self.last.get(str(op.key), ())
        last = self.executed[max(other for other in self._rows(op.key) if other in self.executed)]
        return any(
            (self.ids[row], True) not in state for state in (final, last) if state is final or not _begins(state, final)
        )

    def _had_vanished(self, row: int) -> bool:
        """Return whether an operation found its key empty, although its node had a value that no request removed."""
        op = self.history[row]
        before = [id for id, wrote in self.executed.get(row, ()) if wrote and id != self.ids[row]]
        had_value = asked(self.history[self.ids.index(before[-1])]) != (None,) if before else row in self.held
        if not had_value:
            return False
        if op.f == "read" or op.result is False:
            return self.values[row] == "null"
        return op.result == op.value if op.f == "incr" else observed(op) == (None,)

    def _is_old(self, row: int) -> bool:
        """Return whether the state behind an answer lacked a write that an earlier answer had behind it."""
        op = self.history[row]
        earlier = [other for other in self._rows(op.key) if (self.history[other].return_ns or op.call_ns) < op.call_ns]
        writes = [other for other in earlier if other in self.executed and self.history[other].f != "read"]
        known = {(self.ids[other], self.history[other].result is not False) for other in writes}
        known |= {each for other in earlier for each in self.executed.get(other, ())}
        return row in self.executed and not known <= set(self.executed[row])

    def _lacks_kept_write(self, row: int) -> bool:
        """Return whether the state behind an answer had passed a write without it, which the state at the end has."""
        op = self.history[row]
        lacking = {id for id, wrote in set(self.last.get(str(op.key), ())) - set(self.executed[row]) if wrote}
        writes = [self.history[other] for other in self._rows(op.key) if self.ids[other] in lacking]
        return any(write.outcome == "ok" and write.meta["log_index"] <= op.meta["log_index"] for write in writes)

    def _differ(self, fit: Fit, key: Any) -> bool:
        """Return whether the nodes had another state than the others: not just an older one of the same course."""
        rows = [row for row in self._rows(key) if row in self.executed]
        own = [row for row in rows if self.history[row].meta.get("served_by") in fit.nodes or fit.as_leader]
        if any(map(self._lacks_kept_write, own)):  # no other node may have been asked about this key
            return True
        return any(
            self._is_old(one)
            or self._is_old(other)
            or not (
                _begins(self.executed[one], self.executed[other]) or _begins(self.executed[other], self.executed[one])
            )
            or (self.executed[one] == self.executed[other] and self.values[one] != self.values[other])
            for one in own
            for other in rows
            if fit.as_leader or other not in own
        )


def _restored(operations: list[Operation], faults: Any, *rest: Any) -> Truth:
    return Truth(replace(History.of(operations), faults=faults), *rest)


def _begins(start: Executed, whole: Executed) -> bool:
    return whole[: len(start)] == start


def invalid_run(mutant: str, seed: int) -> Truth | None:
    """Simulate a mutant; None if its history is linearizable."""
    testbed, seen = simulated_testbed("raft", fixed={"mutant": mutant}), Seen()
    with _watched(seen):
        (run,) = SideBySide(ReferenceRaft).execute([testbed.start(testbed.generate(seed))])
    history = run.history()
    verdict = check_linearizable(history, KeyValue(), budget=Budget(steps=30_000))
    if verdict.valid is not False:
        return None
    ids = [seen.ids[op.process, op.call_ns, op.f, str(op.key)] for op in history]
    answered = {row: (op, *seen.states[ids[row]]) for row, op in enumerate(history) if op.outcome == "ok"}
    executed = {row: state.get(str(op.key), ()) for row, (op, state, _) in answered.items()}
    values = {row: json.dumps(values.get(json.dumps(op.key))) for row, (op, _, values) in answered.items()}
    held = frozenset(row for row, (op, _, _) in answered.items() if json.dumps(op.key) in seen.held[ids[row]])
    return Truth(history, verdict, ids, executed, values, seen.last, held)
