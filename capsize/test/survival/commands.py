"""The commands that the idle cluster gets: new ones for used objects, and the old ones again for a clone."""

import itertools
from collections.abc import Sequence
from typing import Any

from capsize.checker.survival.observations import Mismatch
from capsize.history.clock import Clock
from capsize.history.operation import Invocation, Operation, Value, thaw
from capsize.test.survival.recorded import RecordedRequests
from capsize.waiter import Waiter
from capsize.workloads.framework.spec_workload import SpecWorkload

MAX_OBJECTS, FURTHER_COMMANDS, FURTHER_S = 4, 48, 2.0
"""Further commands go to this many objects, and end after this number or this time."""
MAX_REPEATED = 100
"""A server with one state gets only its latest commands again."""
MAX_CLONES_S = 30.0
"""No further clone is begun after this time."""
SLACK_S = 2.0
"""A clone is watched this much longer than its original had lived."""


class Commands:
    """A command without an answer ends each series: every further one could wait for its timeout, too."""

    def __init__(self, workload: SpecWorkload, requests: RecordedRequests, clock: Clock, waiter: Waiter) -> None:
        self._workload, self._requests, self._clock, self._waiter = workload, requests, clock, waiter

    def send_further(self, keys: Sequence[Value]) -> list[Value]:
        """Send new commands to the first few of these objects, in turns; return their keys."""
        chosen, until_ns = list(keys[:MAX_OBJECTS]), self._clock.now_ns() + FURTHER_S * 1e9
        for key in itertools.islice(itertools.cycle(chosen), FURTHER_COMMANDS):
            op = self._workload.next_command(key)
            if op is not None and self._requests.command(op)[0] == "info":
                break
            if self._clock.now_ns() > until_ns or self._waiter.is_cancelled:
                break
        return chosen

    def build_clones(self, changes: Sequence[Mismatch], most: int | None) -> list[dict[str, Any]]:
        """Build clones of the changed objects, the youngest first; return those that got all their commands."""
        history, until_ns = self._requests.history(), self._clock.now_ns() + MAX_CLONES_S * 1e9
        changed_ns = {change.query.key: _first_seen_ns(change) for change in changes}
        commands = {
            key: [op for op in history.only(key) if op.f not in self._workload.reads and op.call_ns < time_ns]
            for key, time_ns in changed_ns.items()
        }
        ages_s = {key: (changed_ns[key] - own[0].call_ns) / 1e9 for key, own in commands.items() if own}
        clones: list[dict[str, Any]] = []
        for key in sorted(ages_s, key=ages_s.__getitem__)[:most]:
            done = sorted((op for op in commands[key] if op.outcome == "ok"), key=lambda op: op.return_ns or 0)
            clone = key if self._workload.definition.one_state else self._workload.new_object()
            if self._clock.now_ns() > until_ns or not self._repeat(
                done[-MAX_REPEATED:] if clone == key else done, clone
            ):
                break
            clones.append({"of": thaw(key), "key": thaw(clone), "watch_s": round(ages_s[key] + SLACK_S, 1)})
        return clones

    def _repeat(self, commands: Sequence[Operation], key: Value) -> bool:
        """Send commands to an object, with the ids that the server chooses this time; return whether all arrived."""
        earlier: list[tuple[str, Any, Any]] = []
        for old in commands:
            op = Invocation(old.f, old.key, old.value)
            new = self._workload.renamed(op, key, earlier)
            if new is None and old.key != key:  # only a lost answer had its id
                continue
            outcome, result = self._requests.command(self._workload.recordable_repetition(new or op) or op)
            if outcome != "ok" or self._waiter.is_cancelled:
                return False
            earlier.append((old.f, old.result, result))
        return True


def _first_seen_ns(change: Mismatch) -> int:
    """Return the time of the first round in which the query had its changed answer."""
    node, stage = change.right_nodes[0], change.stage
    final = stage.last.answer(change.query, node)
    return next(heard.time_ns for heard in stage.rounds if heard.answer(change.query, node) == final)
