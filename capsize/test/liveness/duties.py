"""What the cluster has served during a test, and with which requests capsize asks for each of these duties again.

Duties are each kind of operation, each kind through each node that serves it as a follower, and each key. Trying all
their combinations would take too long, so a combination is a duty only if its last requests failed while its node
served others.
"""

import re
import threading
from collections import Counter, defaultdict
from collections.abc import Container, Sequence
from dataclasses import dataclass, field, replace

from capsize.checker.liveness.duty import BLIND_WRITES, MIN_FAILED, NEED_A_VALUE, OVERWRITES, Duty
from capsize.checker.liveness.tally import Tally
from capsize.checker.spec.timers import WATCH
from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import Invocation, Outcome, Value, freeze, keys_of
from capsize.history.unknown_replies import may_be_answer
from capsize.test.clients.worker import error_text
from capsize.test.liveness.change_kinds import MIN_REFUSALS, ChangeKinds

MAX_KEYS = 1_000
"""Of more keys, the latest are duties."""
MAX_KINDS_ON_KEYS = 500
UNCONDITIONAL = (*BLIND_WRITES, "add", "enqueue", "send", "txn")
"""Changes that no key refuses for good. One key may do so with others: a lock stays held, a queue stays empty."""
_NUMBERED_WORD = re.compile(r"\b\w*\d\w*")
MAX_ERROR_LENGTH = 200


@dataclass(slots=True)
class Failures:
    """The requests for one duty that have failed since its last success."""

    last_ns: int
    errors: Counter[str] = field(default_factory=Counter[str])
    is_beside_service: bool = False
    """Whether a node served other requests between two of them."""


class Duties:
    """Safe from any thread. `reads` change nothing; the first of them is the final read.

    `has_known_model`: a built-in model checks the test, so capsize knows what the operations mean.
    `answers_refusals`: the workload promises that a healthy server answers every request.
    `scripted` are the keys of short-lived objects, which get no duties of their own.
    """

    def __init__(
        self,
        reads: Sequence[str],
        max_pause_ns: int,
        *,
        has_known_model: bool,
        answers_refusals: bool = False,
        scripted: Container[Value] = (),
    ) -> None:
        self.writes, self.reads = Tally(max_pause_ns), Tally(max_pause_ns)
        self._reads, self._has_known_model = reads, has_known_model
        self._answers_refusals = answers_refusals
        self._scripted = scripted
        self._changes = ChangeKinds()
        self._repeatable: set[str] = set()
        """The kinds of which an old request has succeeded again after the final reads."""
        self._lock = threading.Lock()
        self._kinds: dict[str, Tally] = defaultdict(lambda: Tally(max_pause_ns))
        self._first_nodes: dict[str, set[str]] = defaultdict(set)
        """The nodes that served each kind before any request of the test had failed."""
        self._examples: dict[Value, dict[str, Invocation]] = defaultdict(dict)
        """For each key and kind, the last change that succeeded; for an overwrite, else the first that failed."""
        self._read_examples: dict[Value, dict[str, Invocation]] = defaultdict(dict)
        self._served_ns: dict[Duty, int] = {}
        self._failures: dict[Duty, Failures] = {}
        self._repeated: set[str] = set()
        """The kinds that one key has served twice. Of others, a key may take only one."""
        self._passing_errors: dict[str, set[str]] = defaultdict(set)
        """The errors of each kind after which it succeeded again."""

    def tally(self, duty: Duty) -> Tally:
        """Return the tally of all reads or of all writes, whichever the duty belongs to. Transactions are writes."""
        return self.reads if duty.is_read and duty.f != "txn" else self.writes

    def is_read(self, op: Invocation) -> bool:
        """Return whether the request changes nothing."""
        return op.f in self._reads or _only_reads(op)

    def add(
        self,
        op: Invocation,
        node: str,
        outcome: Outcome,
        now_ns: int,
        error: str,
        *,
        not_leader: bool,
        leads: bool = False,
    ) -> None:
        """Count a completed request of the workload; see `Tally.add`."""
        kind, keys = Duty(op.f, is_read=self.is_read(op)), [freeze(key) for key in keys_of(op)]
        duties = [Duty(op.f, at, key, kind.is_read) for key in dict.fromkeys((None, *keys)) for at in (None, node)]
        with self._lock:
            is_watch = self._answers_refusals and op.f == WATCH  # it needs no leader, and no probe may repeat it
            for tally in [self._kinds[op.f]] if is_watch else [self.tally(kind), self._kinds[op.f]]:
                tally.add(node, outcome, now_ns, op, not_leader=not_leader, leads=leads)
            if not kind.is_read:
                self._changes.add(op.f, freeze(op.key), node, outcome)
            if outcome == "ok":
                self._add_success(kind, op, node, keys)
                for duty in duties:
                    self._served_ns[duty] = now_ns
                    self._failures.pop(duty, None)
            elif not not_leader:
                if op.f in OVERWRITES:  # a fault may interrupt the first write of a key, and leave it locked
                    self._examples[keys[0]].setdefault(op.f, op)
                signature = _signature(error)
                for duty in duties:
                    failures = self._failures.setdefault(duty, Failures(now_ns))
                    failures.is_beside_service |= self.tally(kind).served_ns.get(node, 0) > failures.last_ns
                    failures.last_ns = now_ns
                    failures.errors[signature] += 1

    def _add_success(self, kind: Duty, op: Invocation, node: str, keys: Sequence[Value]) -> None:
        for key in keys:
            self._examples_of(kind)[key][op.f] = op
            if op.f not in self._repeated and replace(kind, key=key) in self._served_ns:
                self._repeated.add(op.f)
        if failures := self._failures.get(kind):
            self._passing_errors[op.f].update(failures.errors)
        if not self.writes.failed_ns and not self.reads.failed_ns:
            self._first_nodes[op.f].add(node)

    def note_repeated(self, f: str) -> None:
        """Note that a probe has repeated an old request of this kind with success."""
        self._repeatable.add(f)

    # -- operations that capsize does not know -----------------------------------------------------------------------
    def dependable_kinds(self, *, on_new_keys: bool = False) -> list[str]:
        """Return the kinds of changes that a probe may take from the load."""
        with self._lock:
            kinds = self._changes.kinds.items()
            if self._answers_refusals:
                return [f for f, kind in kinds if kind.longest_streak]
            return [f for f, kind in kinds if (kind.suits_new_keys if on_new_keys else kind.is_dependable)]

    def needs_new_key(self, duty: Duty) -> bool:
        """Return whether only requests for new keys can prove a stall of this duty."""
        if duty.f is None or duty.key is not None or duty.is_read or self._has_known_model:
            return False
        with self._lock:
            kind = self._changes.kinds[duty.f]
            return kind.suits_new_keys and kind.is_never_refused and not self._cannot_be_refused(duty)

    def answers_no_change(self, node: str) -> bool:
        """Return whether the node has left the last request of each of several kinds unanswered."""
        with self._lock:
            return self._changes.answers_none(node)

    def is_refusal(self, f: str, error: BaseException) -> bool:
        """Return whether a failed command may be the application's refusal, which its client should have answered."""
        if not self._answers_refusals or f in self._reads or isinstance(error, NotLeader):
            return False
        with self._lock:
            is_usual = isinstance(error, DefiniteError) and _signature(str(error)) in self._passing_errors[f]
            return may_be_answer(error) or (is_usual and self._changes.kinds[f].refusals > 0)

    def _is_always_answered(self, f: str) -> bool:
        """Return whether the workload promises an answer, and its client has not reported refusals as failures."""
        return self._answers_refusals and self._changes.kinds[f].passed_refusals_of_key < MIN_REFUSALS

    def _never_waits(self, f: str) -> bool:
        """Return whether the load has shown that this kind does not wait for the state of its key, as a lock does."""
        kind = self._changes.kinds[f]
        return not self._has_known_model and kind.follows_itself and kind.is_never_refused

    # -- what is owed ------------------------------------------------------------------------------------------------
    def owed(self, healed_ns: int, *, by_hand: bool) -> list[Duty]:
        """Return the duties, the widest first. `by_hand`: a test chose the requests, and may want them refused."""
        with self._lock:
            duties = [duty for duty in self._served_ns if duty.key is None]
            keys = [key for key in self._examples if key is not None and key not in self._scripted][-MAX_KEYS:]
            for key in keys:
                duties += [Duty(f, key=key) for f in UNCONDITIONAL if f in self._examples[key]][:1]
            duties += self._kinds_on_keys(keys)
            duties += [duty for duty in self._failures if self._is_suspect(duty, healed_ns)][-MAX_KEYS:]
            duties = [duty for duty in dict.fromkeys(duties) if self._is_owed(duty)]
            if by_hand:
                duties = [duty for duty in duties if duty in self._served_ns and self._cannot_be_refused(duty)]
        return sorted(duties, key=lambda duty: (duty.key is not None, duty.node is not None))

    def is_failing(self, duty: Duty, *, has_many_objects: bool) -> bool:
        """Return whether the load has left a sign that this duty is not served.

        A fault lets many single requests fail. One of them counts only for its own key, and only among many objects.
        """
        with self._lock:
            failures = self._failures.get(duty)
        is_of_one_object = has_many_objects and duty.key is not None
        return failures is not None and (failures.is_beside_service or is_of_one_object)

    def _kinds_on_keys(self, keys: Sequence[Value]) -> list[Duty]:
        """Return the workload's own kinds on each key; of too many, a sample from the oldest key to the newest."""
        duties = [
            Duty(f, key=key)
            for key in keys
            for f in self._examples[key]
            if self._is_always_answered(f) or (f not in UNCONDITIONAL and self._never_waits(f))
        ]
        size = min(len(duties), MAX_KINDS_ON_KEYS)
        return [duties[number * len(duties) // size] for number in range(size)]

    def _is_suspect(self, duty: Duty, healed_ns: int) -> bool:
        """Return whether a combination is worth a request, after its last ones have failed."""
        if duty.is_read:  # the final reads have tried them all; a key that no node answers is missing there
            answered_ns = self._served_ns.get(replace(duty, node=None), -1)
            return duty.node is not None and min(self._failures[duty].last_ns, answered_ns) >= healed_ns
        return duty in self._served_ns and self._failures[duty].is_beside_service

    def _is_owed(self, duty: Duty) -> bool:
        f = str(duty.f)
        if duty.node is not None:
            # Followers may forward some kinds, and leave others to the leader.
            followers_serve = self._kinds[f].followers_serve or len(self._first_nodes[f]) > 1
            if not followers_serve or not self.tally(duty).has_served_as_follower(duty.node):
                return False
        if duty.key is None:
            return bool(self._keys(duty))
        return self._cannot_be_refused(duty) or (f in UNCONDITIONAL and f in self._repeated) or self._never_waits(f)

    # -- how to ask for it -------------------------------------------------------------------------------------------
    def requests(self, duty: Duty, number: int) -> list[Invocation]:
        """Return a request for the duty, perhaps after one that prepares its key: a write before a `cas`.

        Each `number` takes another key, if the duty leaves the choice: one bad key is no stall of a whole kind.
        """
        with self._lock:
            keys = self._keys(duty)
            key = keys[-1 - number % len(keys)]
            examples, overwrite = dict(self._examples_of(duty)[key]), self._overwrite(key)
        op = examples.pop(str(duty.f))
        if self._is_prepared(op.f) and overwrite is not None:
            if op.f == "cas" and isinstance(op.value, tuple | list):
                op = replace(op, value=(overwrite.value, op.value[-1]))
            return [overwrite, op]
        if duty.is_read or op.f in UNCONDITIONAL or self._answers_refusals:
            return [op]
        return [*list(examples.values())[:1], op]  # an `acquire` before a `release`, an `enqueue` before a `dequeue`

    def _keys(self, duty: Duty) -> list[Value]:
        """Return the keys on which the duty can be tried; if some can be prepared for it, only those."""
        if duty.key is not None:
            return [duty.key]
        keys = [key for key, examples in self._examples_of(duty).items() if duty.f in examples]
        keys = [key for key in keys if Duty(duty.f, None, key, duty.is_read) in self._served_ns]
        if self._is_prepared(duty.f):
            return [key for key in keys if self._overwrite(key)] or keys
        return keys

    def _examples_of(self, duty: Duty) -> dict[Value, dict[str, Invocation]]:
        return self._read_examples if duty.is_read else self._examples

    def _is_prepared(self, f: str | None) -> bool:
        return self._has_known_model and f in NEED_A_VALUE

    def _overwrite(self, key: Value) -> Invocation | None:
        examples = self._examples.get(key, {})
        return next((op for f, op in examples.items() if f in OVERWRITES and f in self._repeated), None)

    # -- what a failure means ----------------------------------------------------------------------------------------
    def is_certain(self, duty: Duty, error: BaseException | None = None) -> bool:
        """Return whether failed requests prove a stall. A node that never served a key may not hold that key."""
        if duty.f is None:
            return True
        with self._lock:
            is_owed = self._cannot_be_refused(duty) or (error is not None and self._must_be_answered(duty, error))
            return is_owed and (duty.node is None or duty in self._served_ns)

    def is_inferred(self, duty: Duty) -> bool:
        """Return whether only the load, or the name of the operation, says that a request for the duty must succeed."""
        if duty.f is None or duty.is_read or self._has_known_model:
            return False
        with self._lock:
            return not self._is_always_answered(duty.f)

    def _must_be_answered(self, duty: Duty, error: BaseException) -> bool:
        """Return whether a key gave no answer to a kind that other keys have just answered, and that never waits."""
        if duty.key is None or duty.f in UNCONDITIONAL or not isinstance(error, TimeoutError):
            return False
        return duty.f in self._repeatable and self._never_waits(str(duty.f))

    def _cannot_be_refused(self, duty: Duty) -> bool:
        """Return whether the requests for the duty succeed in any state of their key."""
        if self._answers_refusals:
            return self._is_always_answered(str(duty.f))
        if duty.is_read:
            return duty.f in (*self._reads[:1], "txn")
        if self._is_prepared(duty.f):
            return all(map(self._overwrite, self._keys(duty)))
        return duty.f in self._repeated and duty.f in (BLIND_WRITES if self._has_known_model else OVERWRITES)

    def is_honest_no(self, duty: Duty, error: BaseException) -> bool:
        """Return whether a request may have failed for a reason of its own: a held lock, a value that is there already.

        That is assumed unless the workload's last requests failed in the same way. Errors are compared, not read.
        """
        if self._answers_refusals and duty.f == WATCH and (isinstance(error, DefiniteError) or may_be_answer(error)):
            return True  # the server may have compacted the revision of the old request
        with self._lock:
            if self._answers_refusals and duty.f is not None and not duty.is_read and may_be_answer(error):
                signature, errors = _signature(str(error)), self._failures.get(duty, Failures(0)).errors
                return signature in self._passing_errors[duty.f] or errors[signature] < MIN_FAILED
            if duty.f is None or self._cannot_be_refused(duty) or self._must_be_answered(duty, error):
                return False
            errors = self._failures.get(duty, Failures(0)).errors
            if isinstance(error, TimeoutError):  # its text depends on which timer was first
                return errors.total() < MIN_FAILED
            if not isinstance(error, DefiniteError):
                return errors[_signature(error_text(error))] < MIN_FAILED
            if duty.key is not None and duty.f not in UNCONDITIONAL:  # this one key may be sold out
                return True
            signature = _signature(str(error))
            is_usual = duty.f not in UNCONDITIONAL and signature in self._passing_errors[duty.f]
            return is_usual or errors[signature] < MIN_FAILED


def _only_reads(op: Invocation) -> bool:
    """Return whether the operation is a transaction that changes nothing."""
    if op.f != "txn" or not isinstance(op.value, tuple):
        return False
    return all(isinstance(part, tuple) and part[:1] == ("r",) for part in op.value)


def _signature(error: str) -> str:
    """Return an error without the numbers and ids that differ from request to request."""
    return _NUMBERED_WORD.sub("", error[:MAX_ERROR_LENGTH])
