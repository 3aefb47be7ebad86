"""Which requests a probe sends for a duty, and whether a healthy server could refuse them."""

from collections import defaultdict, deque
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto

from capsize.checker.liveness.duty import Duty
from capsize.checker.liveness.requests import MIN_PROBES
from capsize.cluster.probe_requests import READY_KEY, ProbeRequests
from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import Invocation
from capsize.history.unknown_replies import may_be_answer
from capsize.test.clients.pool import ClientPool
from capsize.test.liveness.duties import Duties

MAX_REFUSED = 32


class Record(Enum):
    """How the history gets a request of a probe."""

    NOTHING = auto()
    """It reads, or it changes a spare object that no check looks at."""
    OPERATION = auto()
    """Later answers may show its effect, so the checkers need it."""
    LINE = auto()
    """It comes after the last answer that is checked. The checkers may need unique values, so they do not get it."""


@dataclass(frozen=True, slots=True)
class ProbeRequest:
    """What one probe sends."""

    op: Invocation
    record: Record
    preparations: Sequence[Invocation] = ()
    may_be_refused: bool = False
    """Whether the state of its object could explain a failure."""
    is_for_new_key: bool = False
    """Whether it counts as one that cannot be refused, because new keys have always taken its kind."""


class ProbeChoice:
    """Chooses for one Raft group, or for the whole cluster. Without `clients` there is no load to take changes from."""

    def __init__(self, requests: ProbeRequests, duties: Duties, clients: ClientPool | None, group: str | None) -> None:
        self.key = READY_KEY if group is None else None
        """The name of the spare object; None as long as none is known in the group."""
        self.is_healed = False
        """Whether the load has ended, and all faults are healed."""
        self.is_after_last_answer = False
        """Whether no further answer is checked. From then on, probes may send any request of the load again."""
        self._requests, self._duties, self._clients, self._group = requests, duties, clients, group
        self._takes_from_load = requests.change(1) is None
        self._load_has_ended = False
        self._refused: dict[str, deque[Invocation]] = defaultdict(lambda: deque(maxlen=MAX_REFUSED))
        """By node, the last commands that it has refused since it accepted a probe."""
        self._refuses_new_objects: dict[str, bool] = {}
        """By node. A held lock may refuse a second change, and a quota a new object, so probes try both in turn."""

    @property
    def has_spare_object(self) -> bool:
        """Whether probes can make changes that the load does not notice."""
        return self.key is not None and not self._takes_from_load

    @property
    def has_change(self) -> bool:
        """Whether probes have any change to send."""
        if not self._takes_from_load or self._clients is None:
            return self.has_spare_object
        return bool(self._duties.dependable_kinds()) and (self.is_healed or not self._load_has_ended)

    def choose(self, duty: Duty, node: str, attempt: int, number: int) -> ProbeRequest | None:
        """Return the request of one attempt; None if there is none now. `number` is unique."""
        if self.uses_new_keys(duty) and (op := self._for_new_key(node, [str(duty.f)])):
            return ProbeRequest(op, self._record_of_new_request(), is_for_new_key=True)
        if duty.f is not None:
            return self.repetition(duty, attempt)
        if duty.is_read and self._duties.reads.last_request is not None:
            return ProbeRequest(self._duties.reads.last_request, Record.NOTHING)
        if self.key is not None and (op := self._requests.change(number, self.key)):
            if self._refuses_new_objects.get(node):
                op = replace(op, key=self._requests.first_key)
            return ProbeRequest(op, Record.NOTHING)
        return None if self._clients is None else self._from_load(self._clients, node, attempt)

    def note_outcome(self, request: ProbeRequest, node: str, error: BaseException | None) -> None:
        """Remember a command that the state of its object may have refused, so that no probe repeats it."""
        if error is None:
            self._refused.pop(node, None)
        elif request.record is not Record.NOTHING and self._duties.is_refusal(request.op.f, error):
            self._refused[node].append(request.op)
        elif self._is_refused_spare_object(request, error):
            self._refuses_new_objects[node] = request.op.key != self._requests.first_key

    def _is_refused_spare_object(self, request: ProbeRequest, error: BaseException) -> bool:
        if self.key != READY_KEY or not self._requests.answers_refusals or self._requests.first_key is None:
            return False
        if request.record is not Record.NOTHING or self._duties.is_read(request.op) or isinstance(error, NotLeader):
            return False
        return isinstance(error, DefiniteError) or may_be_answer(error)

    def repetition(self, duty: Duty, attempt: int) -> ProbeRequest | None:
        """Return a request of the duty's kind that has succeeded before; None if it would mislead the checkers."""
        *preparations, op = self._duties.requests(duty, attempt // 2)
        if duty.is_read:
            return ProbeRequest(op, Record.NOTHING)
        # Every second attempt finds its key prepared: a rate limit may let only one request through at a time.
        return self._again(op, preparations if attempt % 2 == 0 else (), may_be_refused=self.uses_new_keys(duty))

    def _again(
        self, op: Invocation, preparations: Sequence[Invocation], *, may_be_refused: bool
    ) -> ProbeRequest | None:
        workload = None if self._clients is None else self._clients.workload
        recordable = None if workload is None else workload.recordable_repetition(op)
        if recordable is not None and workload is not None and workload.query_rules:
            return ProbeRequest(recordable, Record.OPERATION, may_be_refused=may_be_refused)
        if not self.is_after_last_answer:
            return None
        return ProbeRequest(recordable or op, Record.LINE, preparations, may_be_refused)

    def _record_of_new_request(self) -> Record:
        return Record.LINE if self.is_after_last_answer else Record.OPERATION

    def uses_new_keys(self, duty: Duty) -> bool:
        """Return whether the duty's kind is tried on new keys, because an old one may have a reason to refuse it."""
        has_new_keys = self._clients is not None and self._group is None and self._clients.streams.has_new_keys
        return has_new_keys and self._duties.needs_new_key(duty)

    def _for_new_key(self, node: str, kinds: Sequence[str]) -> Invocation | None:
        if self._clients is None or self._group is not None:  # the group of a new key is not known
            return None
        return self._clients.streams.take_for_new_key(node, kinds)

    def _from_load(self, clients: ClientPool, node: str, attempt: int) -> ProbeRequest | None:
        may_be_refused = not self._requests.answers_refusals
        kinds = self._duties.dependable_kinds()

        def accepts(op: Invocation) -> bool:
            return op.f in kinds and (self._group is None or clients.group_of(op.key) == self._group)

        if refused := tuple(self._refused.get(node, ())):
            op = clients.streams.take(node, lambda op: op not in refused and accepts(op))
            if op := op or clients.streams.take(node, accepts):  # the state may have changed since
                return ProbeRequest(op, self._record_of_new_request())
        # Most suspicions end with the first probes, and a search for a new key puts a client ahead of the others.
        needs_proof = may_be_refused and attempt >= MIN_PROBES
        if needs_proof and (op := self._for_new_key(node, self._duties.dependable_kinds(on_new_keys=True))):
            return ProbeRequest(op, self._record_of_new_request(), is_for_new_key=True)
        last = self._duties.writes.last_request
        again = self._again(last, (), may_be_refused=may_be_refused) if self.is_healed and last is not None else None
        if again is not None and again.record is Record.OPERATION:  # any other command might wipe what the load left
            return again
        if (op := clients.workload.recorded_change() or clients.streams.take(node, accepts)) is not None:
            return ProbeRequest(op, self._record_of_new_request(), may_be_refused=may_be_refused)
        if again is None:
            self._load_has_ended = self._group is None
        return again
