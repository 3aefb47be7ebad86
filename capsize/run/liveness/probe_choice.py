"""Which requests a probe sends for a duty, and whether a healthy server could refuse them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from capsize.checker.liveness.duty import Duty
from capsize.checker.liveness.requests import MIN_PROBES
from capsize.cluster.probe_requests import READY_KEY, ProbeRequests
from capsize.history.operation import Invocation
from capsize.run.clients.pool import ClientPool
from capsize.run.liveness.duties import Duties


@dataclass(frozen=True, slots=True)
class ProbeRequest:
    """What one probe sends."""

    op: Invocation
    preparations: Sequence[Invocation] = ()
    is_recorded: bool = False
    """Whether the history needs it as an operation: the load can see its effect."""
    may_be_refused: bool = False
    """Whether the state of its object could explain a failure."""


class ProbeChoice:
    """Chooses for one Raft group, or for the whole cluster. Without `clients` there is no load to take changes from."""

    def __init__(self, requests: ProbeRequests, duties: Duties, clients: ClientPool | None, group: str | None) -> None:
        self.key = READY_KEY if group is None else None
        """The name of the spare object; None as long as none is known in the group."""
        self.is_after_final_reads = False
        """From then on, probes may repeat requests, and the history does not record them."""
        self._requests, self._duties, self._clients, self._group = requests, duties, clients, group
        self._takes_from_load = requests.change(1) is None
        self._load_has_ended = False

    @property
    def has_spare_object(self) -> bool:
        """Whether probes can make changes that the load does not notice."""
        return self.key is not None and not self._takes_from_load

    @property
    def has_change(self) -> bool:
        """Whether probes have any change to send."""
        if not self._takes_from_load or self._clients is None:
            return self.has_spare_object
        return bool(self._duties.dependable_kinds()) and (self.is_after_final_reads or not self._load_has_ended)

    def choose(self, duty: Duty, node: str, attempt: int, number: int) -> ProbeRequest | None:
        """Return the request of one attempt; None if there is none now. `number` is unique."""
        if self.uses_new_keys(duty) and (op := self._for_new_key(node, [str(duty.f)])):
            return ProbeRequest(op)
        if duty.f is not None:
            return self.repetition(duty, attempt)
        if duty.is_read and self._duties.reads.last_request is not None:
            return ProbeRequest(self._duties.reads.last_request)
        if self.key is not None and (op := self._requests.change(number, self.key)):
            return ProbeRequest(op)
        return None if self._clients is None else self._from_load(self._clients, node, attempt)

    def repetition(self, duty: Duty, attempt: int) -> ProbeRequest:
        """Return a request of the duty's kind that has succeeded before. Send it only after the final reads."""
        *preparations, op = self._duties.requests(duty, attempt // 2)
        # Every second attempt finds its key prepared: a rate limit may let only one request through at a time.
        return ProbeRequest(op, preparations if attempt % 2 == 0 else (), may_be_refused=self.uses_new_keys(duty))

    def uses_new_keys(self, duty: Duty) -> bool:
        """Return whether the duty's kind is tried on new keys, because an old one may have a reason to refuse it."""
        has_new_keys = self._clients is not None and self._group is None and self._clients.streams.has_new_keys
        return has_new_keys and self._duties.needs_new_key(duty)

    def _for_new_key(self, node: str, kinds: Sequence[str]) -> Invocation | None:
        if self._clients is None or self._group is not None:  # the group of a new key is not known
            return None
        return self._clients.streams.take_for_new_key(node, kinds)

    def _from_load(self, clients: ClientPool, node: str, attempt: int) -> ProbeRequest | None:
        is_recorded, may_be_refused = not self.is_after_final_reads, not self._requests.answers_refusals
        kinds = self._duties.dependable_kinds()

        def accepts(op: Invocation) -> bool:
            return op.f in kinds and (self._group is None or clients.group_of(op.key) == self._group)

        # Most suspicions end with the first probes, and a search for a new key puts a client ahead of the others.
        needs_proof = may_be_refused and attempt >= MIN_PROBES
        if needs_proof and (op := self._for_new_key(node, self._duties.dependable_kinds(on_new_keys=True))):
            return ProbeRequest(op, is_recorded=is_recorded)
        op = clients.workload.recorded_change() or clients.streams.take(node, accepts)
        if op is None and self.is_after_final_reads:
            op = self._duties.writes.last_request
        if op is None:
            self._load_has_ended = self._group is None
            return None
        return ProbeRequest(op, is_recorded=is_recorded, may_be_refused=may_be_refused)
