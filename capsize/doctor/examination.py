"""Run all checks on a real session, in an order in which each finds the cluster healthy."""

import secrets
import tempfile
from collections.abc import Callable, Collection, Generator, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from capsize.cluster.backends.backend import Backend
from capsize.cluster.fetch.announce import announced
from capsize.cluster.system import OPTIONAL, System
from capsize.doctor import (
    groups,
    leadership,
    lifecycle,
    links,
    optional_hooks,
    outcomes,
    recovery,
    replies,
    routing,
    sequences,
)
from capsize.doctor.check_result import CheckResult, bad, good, note, skipped
from capsize.doctor.coverage import Coverage, coverage
from capsize.doctor.gains import gains
from capsize.doctor.keys import mixed_up_keys
from capsize.doctor.reading import COMPARE, misread
from capsize.doctor.server_failures import crash, with_crash_first
from capsize.doctor.session import FIXED_KEY, DoctorSession, Settings
from capsize.doctor.workload_session import WorkloadSession
from capsize.errors import CapsizeError, Declined, in_words
from capsize.test.evidence.removal import collect_logs_for_error, remove_cluster
from capsize.test.interrupts import EndedEarly, Interrupted, Interruption, interruptible
from capsize.test.monitors.machine_watch import raise_file_limit
from capsize.test.plan.facts import refused_while_running
from capsize.text.formatting import count
from capsize.workloads import Workload

Check = Callable[[DoctorSession], Iterator[CheckResult]]

CHECKS: Mapping[str, Check] = {
    "model": sequences.model,
    "replies": replies.replies,
    "left-over": lifecycle.left_over,
    "answers": outcomes.answers,
    "lost-answers": outcomes.lost_answers,
    "refused": outcomes.refused,
    "groups": groups.groups,
    "leader": leadership.leader,
    "links": links.links,
    "cache": outcomes.cache,
    "kill": lifecycle.kill,
    "restart": lifecycle.restart,
    "transfer": optional_hooks.transfer,
    "snapshot": optional_hooks.snapshot,
    "failpoints": optional_hooks.failpoints,
    "replica": optional_hooks.replica,
    "dump-log": optional_hooks.dump_log,
    "members": optional_hooks.members,
    "recover-quorum": recovery.recover_quorum,
    "restore": recovery.restore,
    "wipe": lifecycle.wipe,
    "logs": lifecycle.logs,
}
"""The checks of a running session, in their order."""
START, FRESH = "start", "fresh"
"""The first check, which always runs, and the last one, on a second cluster."""
NAMES = (START, *CHECKS, FRESH)
RELAYED = (
    "clients connect through a relay: a client program cannot follow an address that a server advertises, such as a "
    "redirect"
)
LONG_S = 5.0
"""A check that takes longer says what it does."""
GIVES_UP = frozenset({"replies", "kill"})
"""Checks after which the examination ends if they fail: the others need to understand replies and to kill processes."""
STOP_NO_NODE = frozenset({"model", "replies", "answers"})
"""Checks in which a process can end only by itself."""
NEED_NO_WRITES = frozenset({"model", "kill", "transfer", "logs"})
NEED_KEPT_STATE = frozenset({"restart", "snapshot", "dump-log", "recover-quorum"})
"""Checks of what a node still has after its process has ended."""
VERDICTS_REST_ON = frozenset({"answers", "lost-answers", "lost-answer", "timeout", "refused"})
"""A client that would fail one of these checks records a wrong history."""


@dataclass(slots=True)
class Examination:
    """The results of all checks, and what can be tested."""

    results: list[CheckResult] = field(default_factory=list[CheckResult])
    coverage: Coverage | None = None
    """None if the cluster did not start."""
    gains: list[str] = field(default_factory=list[str])
    """What the adapter could add, and what each addition allows."""

    @property
    def healthy(self) -> bool:
        """Whether no check found a mistake of the adapter."""
        return all(result.verdict != "bad" for result in self.results)

    @property
    def unchecked(self) -> list[CheckResult]:
        """The skipped checks that verdicts rest on."""
        return [result for result in self.results if result.verdict == "skipped" and result.check in VERDICTS_REST_ON]


def examine(
    make_system: Callable[[], System],
    make_backend: Callable[[str], Backend],
    *,
    nodes: int = 3,
    timeout_s: float = 3.0,
    only: Collection[str] = (),
    log: Callable[[CheckResult], object] = lambda result: None,
    logs: Path | None = None,
    make_workload: Callable[[], Workload] | None = None,
) -> Examination:
    """Run all checks, or `only` some, and return their results. The cluster is removed afterwards.

    If a check fails, the cluster does not start, or a signal ends the checks, the nodes' logs are kept in `logs`.

    `make_system` is called for each new cluster, `make_backend` with a label for each new set of hosts. After Ctrl-C or
    SIGTERM, the cluster is removed, then EndedEarly is raised.

    With `make_workload`, the checks use the operations of that workload. Otherwise they read and write keys.
    """

    def new_session(backend: Backend) -> DoctorSession:
        settings = Settings(make_system, nodes, timeout_s, Path(store), logs)
        if make_workload is None:
            return DoctorSession(settings, backend)
        return WorkloadSession(settings, backend, make_workload)

    with interruptible() as interruption, tempfile.TemporaryDirectory(prefix="capsize-doctor-") as store:
        try:
            return _examine(new_session, make_backend, nodes, only, log, logs, interruption)
        except Interrupted as interrupted:
            kept = f"; the nodes' logs are in {logs}" if logs and logs.exists() else ""
            raise EndedEarly(f"interrupted by {interrupted.by}; the cluster has been removed{kept}") from None


def _examine(
    new_session: Callable[[Backend], DoctorSession],
    make_backend: Callable[[str], Backend],
    nodes: int,
    only: Collection[str],
    log: Callable[[CheckResult], object],
    logs: Path | None,
    interruption: Interruption,
) -> Examination:
    examination = Examination()

    def report(result: CheckResult) -> None:
        examination.results.append(result)
        log(result)

    @contextmanager
    def on_new_hosts(label: str, check: str) -> Generator[DoctorSession]:
        backend, session = make_backend(label), None
        try:
            with announced(f"{check}: making {count(nodes, 'node')}", word="waiting"):
                session = new_session(backend)
            yield session
        finally:
            with interruption.postponed(), announced("removing the nodes", after_s=LONG_S, word="waiting"):
                if session is not None:
                    session.close()
                for problem in remove_cluster(backend):
                    report(note("clean-up", problem))

    raise_file_limit()
    label = f"doctor-{secrets.token_hex(3)}"
    wanted = [name for name in NAMES[1:] if not only or name in only]
    with (
        on_new_hosts(label, START) as session,
        _logs_kept_if_interrupted(session, logs, interruption),
    ):
        backend = session.cluster.backend
        try:
            with announced(f"{START}: until the cluster accepts a request", word="waiting"):
                session.open()
        except CapsizeError as error:
            why = str(error)
            if why.startswith("--workload: "):  # a Maelstrom program that is no key-value store
                why = f"{why.removeprefix('--workload: ')}. Name a workload that it has with --workload"
            report(with_crash_first(session.cluster, bad(START, why)))
            return examination
        accepted = "a client" if session.cannot("write") else "a request"
        report(good(START, f"{nodes} nodes on {backend.name} accepted {accepted}"))
        for name in tuple(wanted):
            if operation := _lacking_operation(session, name):
                report(skipped(name, f"needs {operation}, which `lacks` names; name your workload with --workload"))
                wanted.remove(name)
        refused = refused_while_running(session.cluster)
        examination.coverage = coverage(replace(session.test.plan.on(backend), refused=refused))
        statuses = filter(None, session.statuses().values())
        examination.gains = gains(session.adapter, backend.capabilities() - refused.keys(), statuses)
        if replies.has_unknown_answers(session):  # every other check would wait for them in vain
            _run_checks(session, [replies.CHECK], report)
            if not examination.healthy:
                return examination
            wanted = [name for name in wanted if name != replies.CHECK]
        compare = COMPARE - (set(OPTIONAL) - session.adapter.capabilities())
        if compare & set(wanted) and (mistake := _misread(session)):
            report(bad("answers", mistake))
            for name in wanted:
                if name in compare and name != "answers":
                    report(skipped(name, "compares values, which your client does not return (see answers)"))
            wanted = [name for name in wanted if name not in compare]
        fit = _run_checks(session, [name for name in wanted if name != FRESH], report)
        if problem := backend.address_problem():
            report(bad("addresses", problem))
        elif backend.relayed:
            report(note("addresses", RELAYED))
        if fit and FRESH in wanted:
            try:
                session.store(FIXED_KEY, session.number())
            except CapsizeError as error:
                report(skipped(FRESH, str(error)))
                wanted.remove(FRESH)
        if logs and not examination.healthy and (kept := collect_logs_for_error(session.cluster, logs)):
            report(note("logs", f"there are problems{kept}"))
        if not fit:
            return examination
    if FRESH in wanted:
        try:
            with on_new_hosts(f"{label}-2", FRESH) as second:
                with announced(f"{FRESH}: a second cluster, which must be empty", word="waiting"):
                    second.open()
                if isinstance(session, WorkloadSession) and isinstance(second, WorkloadSession):
                    second.effects = session.effects
                for result in lifecycle.left_over(second):
                    report(result)
        except Exception as error:  # the adapter may raise anything
            report(bad(FRESH, f"a second cluster did not come up: {in_words(error)}"))
    return examination


@contextmanager
def _logs_kept_if_interrupted(session: DoctorSession, logs: Path | None, interruption: Interruption) -> Generator[None]:
    """A user who ends a check that hangs wants to see why it did."""
    try:
        yield
    except Interrupted:
        if logs:
            with interruption.postponed():
                collect_logs_for_error(session.cluster, logs)
        raise


def _lacking_operation(session: DoctorSession, check: str) -> str | None:
    """Return the operation that a check needs, but the clients do not have."""
    if session.cannot("write") and check not in NEED_NO_WRITES:
        return "write"
    return "read" if session.cannot("read") and check in COMPARE else None


def _misread(session: DoctorSession) -> str:
    try:
        return misread(session) or mixed_up_keys(session)
    except Exception:  # no answer: the checks themselves report it
        return ""


def _run_checks(session: DoctorSession, names: list[str], report: Callable[[CheckResult], None]) -> bool:
    """Run the checks `names`; return False if the cluster is unfit for more."""
    for number, name in enumerate(names):
        verdicts: list[str] = []
        check = (routing.CHECKS if session.adapter.client_routes else CHECKS).get(name, CHECKS[name])
        does = (check.__doc__ or "").partition("\n")[0].rstrip(".")
        try:
            with announced(f"{name}: {does}", after_s=LONG_S, word="waiting"), session.checking():
                if session.why_forgets and name in NEED_KEPT_STATE:
                    raise Declined(f"restarts nodes, but {session.why_forgets}")
                for result in _unless_crashed(session, name, check) if name in STOP_NO_NODE else check(session):
                    verdicts.append(result.verdict)
                    report(with_crash_first(session.cluster, result))
        except Declined as reason:
            report(skipped(name, str(reason)))
        except Exception as error:  # the adapter may raise anything; the other checks go on
            why = error if isinstance(error, CapsizeError) else in_words(error)
            report(with_crash_first(session.cluster, bad(name, f"the check broke: {why}")))
            verdicts.append("bad")
            if not session.is_gone:
                _revive(session)
        if session.is_gone:
            for later in names[number + 1 :]:
                report(skipped(later, f"the cluster did not come up again after the check {name}"))
            return False
        if name in GIVES_UP and "bad" in verdicts:
            return False
    return True


def _unless_crashed(session: DoctorSession, name: str, check: Check) -> list[CheckResult]:
    """Return the results of a check, or instead the server's crash, which would make them misleading."""
    try:
        results = list(check(session))
    except Exception:  # the adapter may raise anything
        if crash(session.cluster) is None:
            raise
        results = []
    if (problem := crash(session.cluster)) is None:
        return results
    _revive(session)
    return [bad(name, f"{problem}. No fault was injected; fix the server, and run the doctor again")]


def _revive(session: DoctorSession) -> None:
    """Try to restart all nodes. If that fails, the cluster `is_gone`."""
    with suppress(Exception):  # the check that broke is reported
        session.cluster.heal()
        session.restart_all()
