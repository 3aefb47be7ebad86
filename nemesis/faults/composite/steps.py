"""The operations that the function of a composite fault can use.

Unlike the steps of a scenario, these steps are neither recorded nor probed, so one follows the other without delay. The
function calls `confirm` once, when the fault is in place. After the function has returned, the nemesis heals whatever
is still in effect.
"""

from collections.abc import Callable, Collection, Iterable, Sequence

from capsize.checker.cluster.probe_text import BYPASSED, in_a_sentence
from capsize.cluster.link_quality import LinkQuality
from capsize.cluster.node import Node
from capsize.errors import Declined
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Plan, Probe, Wait
from capsize.nemesis.faults.partition import link_probe
from capsize.nemesis.faults.process import stop_gracefully
from capsize.nemesis.state.connectivity import Cuts
from capsize.waiter import POLL_S

Confirm = Callable[[Errors, Callable[[], Probe]], Wait]
"""Records the injection with its errors, and then the probe."""


class FaultSteps:
    """The steps of one composite fault.

    Each step returns its errors. An error before `confirm` means that the fault has not landed. `has_died` means that
    the target has already died at a failpoint. The plan is then empty until `confirm`, so the steps before it have no
    targets and no planned links.
    """

    def __init__(
        self,
        fault: Fault,
        number: int,
        plan: Plan,
        active: ActiveFaults,
        confirm: Confirm,
        begin_heal: Callable[[], object],
        *,
        has_died: bool = False,
    ) -> None:
        self.number, self.active = number, active
        self.plan = Plan(()) if has_died else plan
        self._fault, self._whole_plan, self._confirm, self._begin_heal = fault, plan, confirm, begin_heal
        self._errors: Errors = {}
        self._wait: Wait | None = None

    # -- nodes -------------------------------------------------------------------------------------------------------
    @property
    def targets(self) -> tuple[str, ...]:
        """The nodes that the fault hits."""
        return self.plan.targets

    def others(self, *names: str) -> list[str]:
        """Return all nodes except the targets and `names`."""
        return [name for name in self.active.names if name not in (*self.targets, *names)]

    def killable(self, without: Collection[str] = ()) -> list[str]:
        """Return the targets on which SIGKILL works now, because no other fault pauses their disks."""
        return [name for name in self.targets if name not in without and self.active.may_die(name)]

    def has(self, hook: str) -> bool:
        """Return whether the adapter has an optional hook."""
        return self.active.asks and self.active.admin.has(hook)

    @property
    def election_s(self) -> float:
        """How long an election of the system may take."""
        return self.active.admin.system.election_s if self.active.asks else 0.0

    def leader(self) -> str | None:
        """Return the node that leads now."""
        return self.active.admin.leader()[0]

    # -- the fault's phases ------------------------------------------------------------------------------------------
    def inject(self) -> Errors:
        """Inject the plain fault that this one is built on."""
        return self._noting(self._fault.inject(self.number, self.plan, self.active))

    def confirm(self, further: Callable[[], Probe] = lambda: Probe(True, {})) -> None:
        """Record the fault as injected, run the probe of the plain fault, and then run the probe `further`."""
        self.plan = self._whole_plan
        self._wait = self._confirm(dict(self._errors), lambda: self._fault.probe(self.plan, self.active) & further())

    def ends_within(self, seconds: float | None) -> bool:
        """Wait for the planned end of the fault, for at most `seconds`; return whether it has come."""
        assert self._wait is not None, "the time of a fault begins with `confirm`"
        return self._wait(seconds)

    def await_end(self) -> None:
        """Wait for the planned end of the fault."""
        self.ends_within(None)

    def await_heal(self) -> None:
        """Wait until the fault may heal, which liveness mode can delay. The following steps are part of the heal."""
        self.await_end()
        self._begin_heal()

    # -- waiting, even beyond the planned end ------------------------------------------------------------------------
    def now_s(self) -> float:
        """Return the time of the clock that the waits follow."""
        return self.active.waiter.now_s()

    def sleep(self, seconds: float) -> None:
        """Wait."""
        self.active.waiter.sleep(seconds, f"the fault {self._fault.word}")

    def until[T](
        self, condition: Callable[[], T], within_s: float, reason: str, *, every_s: float = POLL_S
    ) -> T | None:
        """Return the first true result of `condition`; None if there was none in time."""
        return self.active.waiter.result_of(condition, within_s, reason, every_s=every_s)

    # -- links -------------------------------------------------------------------------------------------------------
    def cut(self, cuts: Cuts, *, sever: bool = False) -> Errors:
        """Cut exactly these links. `sever` also ends the connections over them."""
        return self._noting(self.active.links.cut(self.number, cuts, sever=sever))

    def leave_behind(self, seconds: float) -> bool:
        """Cut the planned links for `seconds`, so that nodes miss entries; return False at once if a link stays open.

        The cut ends the connections, so no data waits in them. It is probed meanwhile. Raises Declined if the servers
        bypass it.
        """
        if not self.plan.cuts:
            return False
        self.cut(self.plan.cuts, sever=True)
        end_s = self.now_s() + seconds
        probe = link_probe(self.plan, self.active, expected=True)
        if BYPASSED in probe.seen:
            raise Declined(in_a_sentence(probe.seen))
        if probe.holds:
            self.sleep(end_s - self.now_s())
        else:
            self._noting(dict.fromkeys(probe.seen["still_open"], "its links were not cut"))
        return probe.holds

    def reset(self, links: Cuts) -> Errors:
        """Close the connections over `links`, and restore the links that were cut, in one step."""
        return self._noting(self.active.links.reset(self.number, links))

    def delay(self, senders: Collection[str], ms: float) -> Errors:
        """Delay the messages of exactly these nodes."""
        late = LinkQuality(delay_ms=ms)
        shapes = {name: {sender: late for sender in senders if sender != name} for name in self.active.names}
        return self._noting(self.active.links.shape(self.number, {to: links for to, links in shapes.items() if links}))

    def reconnect(self) -> Errors:
        """End the fault's cuts and delays."""
        return self._noting(self.active.links.heal(self.number))

    # -- processes ---------------------------------------------------------------------------------------------------
    def kill(self, names: Iterable[str], how: Callable[[Node], object] | None = None) -> Errors:
        """Kill these nodes in parallel. `how` replaces the immediate SIGKILL."""
        return self._noting(self.active.hold("down", self.number, names, how))

    def stop(self, names: Sequence[str], grace_s: float) -> Errors:
        """Stop these nodes with SIGTERM, and with SIGKILL after `grace_s`."""
        return self._noting(stop_gracefully(self.number, names, self.active, grace_s))

    def start(self, names: Iterable[str]) -> Errors:
        """Start these nodes, unless another fault keeps them down. The fault no longer holds them."""
        return self._noting(self.active.release("down", self.number, names))

    def start_for_next_kill(self) -> Errors:
        """Start the targets. The fault still holds them, so they do not count towards a quorum."""
        return self._noting(self.active.bounce(self.number, self.targets))

    def pause(self) -> Errors:
        """Pause the targets with SIGSTOP."""
        return self._noting(self.active.hold("paused", self.number, self.targets))

    def resume(self) -> Errors:
        """Let the paused targets go on."""
        return self._noting(self.active.release("paused", self.number, self.targets))

    def _noting(self, errors: Errors) -> Errors:
        self._errors |= errors
        return errors
