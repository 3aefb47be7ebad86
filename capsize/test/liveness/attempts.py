"""The probes for one duty through one node, in liveness mode and after the last heal alike.

Slow is not stalled, so one probe waits for as long as the limit allows. But a node may lose a request and serve the
next one, so ordinary probes go on while that one waits.
"""

from concurrent.futures import Future
from functools import partial

from capsize.checker.liveness.duty import Duty
from capsize.checker.liveness.limits import ns
from capsize.checker.liveness.requests import MIN_PROBES
from capsize.cluster.client import in_background
from capsize.test.liveness.write_probes import RETRY_S, Failure, Probes


class Attempts:
    """Call `advance` a few times a second, from one thread. Nothing here blocks."""

    def __init__(self, probes: Probes, duty: Duty, node: str, limit_s: float, *, final: bool) -> None:
        self.duty, self.node = duty, node
        self.is_served = False
        self.failure: Failure | None = None
        """Why the last probe failed."""
        self.count = 0
        """The number of probes that have begun."""
        self._probes, self.limit_s, self._final = probes, limit_s, final
        self._failed_ns: list[int] = []
        """When each ordinary probe that failed began."""
        self._doubtful_ns: list[int] = []
        """The same for those whose failure proves nothing."""
        self._next_ns = self._patient_since_ns = 0
        self._patient: Future[None] | None = None
        self._ordinary: Future[None] | None = None

    @property
    def is_asking(self) -> bool:
        """Whether an ordinary probe waits for its answer."""
        return _runs(self._ordinary)

    def advance(self, deadline_ns: int) -> None:
        """Begin the next probe, if one is due."""
        now_ns = self._probes.clock.now_ns()
        if now_ns < self._next_ns or _runs(self._ordinary):
            return
        # The first probes nearly always succeed, and the usual timeout lets them use a running program.
        is_early = self.count < (MIN_PROBES if self._probes.starts_programs else int(self._final))
        if _runs(self._patient) or is_early or (self._patient is not None and now_ns >= deadline_ns):
            self._ordinary = in_background(f"probe-{self.node}", partial(self._probe, self.count, None))
        else:
            self._next_ns, self._patient_since_ns = now_ns + ns(self._probes.timeout_s), now_ns
            self._patient = in_background(f"probe-{self.node}", partial(self._probe, self.count, self.limit_s))
        self.count += 1

    def has_failed(self, deadline_ns: int) -> bool:
        """Return whether several probes have failed, one of them after the deadline, and none can succeed in time."""
        if self._patient is None:
            return False
        if _runs(self._patient) and self._probes.clock.now_ns() < self._patient_since_ns + ns(self.limit_s):
            return False
        if sum(call_ns >= deadline_ns for call_ns in self._doubtful_ns) > MIN_PROBES:  # more would prove no more
            return True
        return len(self._failed_ns) >= MIN_PROBES and max(self._failed_ns) >= deadline_ns

    def _probe(self, attempt: int, patient_s: float | None) -> None:
        clock = self._probes.clock
        call_ns = clock.now_ns()
        failure = self._probes.probe(self.duty, self.node, attempt=attempt, final=self._final, patient_s=patient_s)
        self._next_ns = clock.now_ns() + ns(RETRY_S)
        if failure is None:
            self.is_served = True
            return
        self.failure = failure
        if patient_s is None:
            (self._failed_ns if failure.doubt is None else self._doubtful_ns).append(call_ns)


def _runs(task: Future[None] | None) -> bool:
    return task is not None and not task.done()
