"""Run all checks on a real cluster, in an order in which each finds the cluster healthy."""

import secrets
from collections.abc import Callable, Collection, Generator, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from capsize.cluster.backends.backend import Backend
from capsize.cluster.fetch.announce import announced
from capsize.cluster.system import OPTIONAL, System
from capsize.doctor import (
    groups,
    leadership,
    lifecycle,
    optional_hooks,
    outcomes,
    recovery,
    replies,
    routing,
    sequences,
)
from capsize.doctor.check_result import CheckResult, bad, good, note, skipped
from capsize.doctor.coverage import Coverage, coverage
from capsize.doctor.examined_cluster import FIXED_KEY, ExaminedCluster, with_identified_commands
from capsize.doctor.gains import gains
from capsize.doctor.keys import mixed_up_keys
from capsize.doctor.reading import COMPARE, misread
from capsize.doctor.server_failures import crash, with_crash_first
from capsize.doctor.workload_cluster import WorkloadCluster
from capsize.errors import CapsizeError, Declined, in_words
from capsize.run.evidence.removal import collect_logs_for_error, remove_cluster
from capsize.run.interrupts import EndedEarly, Interrupted, Interruption, interruptible
from capsize.run.monitors.machine_watch import raise_file_limit
from capsize.run.plan.requirements import refused_while_running
from capsize.text.formatting import count
from capsize.workloads import Workload

Check = Callable[[ExaminedCluster], Iterator[CheckResult]]

CHECKS: Mapping[str, Check] = {
    "model": sequences.model,
    "replies": replies.replies,
    "left-over": lifecycle.left_over,
    "answers": outcomes.answers,
    "lost-answers": outcomes.lost_answers,
    "refused": outcomes.refused,
    "groups": groups.groups,
    "leader": leadership.leader,
    "links": leadership.links,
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
"""The checks of a running cluster, in their order."""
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

    def make_cluster(backend: Backend) -> ExaminedCluster:
        if make_workload is None:
            return ExaminedCluster(lambda: with_identified_commands(make_system()), backend, nodes, timeout_s=timeout_s)
        return WorkloadCluster(make_system, backend, nodes, timeout_s=timeout_s, make_workload=make_workload)

    with interruptible() as interruption:
        try:
            return _examine(make_cluster, make_backend, nodes, only, log, logs, interruption)
        except Interrupted as interrupted:
            kept = f"; the nodes' logs are in {logs}" if logs and logs.exists() else ""
            raise EndedEarly(f"interrupted by {interrupted.by}; the cluster has been removed{kept}") from None


def _examine(
    make_cluster: Callable[[Backend], ExaminedCluster],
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
    def new_hosts(label: str) -> Generator[Backend]:
        backend = make_backend(label)
        try:
            yield backend
        finally:
            with interruption.postponed(), announced("removing the nodes", after_s=LONG_S, word="waiting"):
                for problem in remove_cluster(backend):
                    report(note("clean-up", problem))

    raise_file_limit()
    label = f"doctor-{secrets.token_hex(3)}"
    wanted = [name for name in NAMES[1:] if not only or name in only]
    with new_hosts(label) as backend, ExitStack() as stack:
        with announced(f"{START}: making {count(nodes, 'node')}", word="waiting"):
            cluster = make_cluster(backend)
        stack.enter_context(_logs_kept_if_interrupted(cluster, logs, interruption))
        try:
            with announced(f"{START}: until the cluster accepts a request", word="waiting"):
                cluster.bring_up()
        except CapsizeError as error:
            why = str(error)
            if why.startswith("--workload: "):  # a Maelstrom program that is no key-value store
                why = f"{why.removeprefix('--workload: ')}. Name a workload that it has with --workload"
            why += collect_logs_for_error(cluster, logs) if logs else ""
            report(with_crash_first(cluster, bad(START, why)))
            return examination
        accepted = "a client" if cluster.lacks("write") else "a request"
        report(good(START, f"{nodes} nodes on {backend.name} accepted {accepted}"))
        for name in tuple(wanted):
            if operation := _lacking_operation(cluster, name):
                report(skipped(name, f"needs {operation}, which `lacks` names; name your workload with --workload"))
                wanted.remove(name)
        refused = refused_while_running(cluster)
        examination.coverage = coverage(cluster.system, backend, refused)
        statuses = filter(None, cluster.statuses().values())
        examination.gains = gains(cluster.system, backend.capabilities() - refused.keys(), statuses)
        if cluster.has_unknown_answers():  # every other check would wait for them in vain
            _run_checks(cluster, [replies.CHECK], report)
            if not examination.healthy:
                return examination
            wanted = [name for name in wanted if name != replies.CHECK]
        compare = COMPARE - (set(OPTIONAL) - cluster.system.capabilities())
        if compare & set(wanted) and (mistake := _misread(cluster)):
            report(bad("answers", mistake))
            for name in wanted:
                if name in compare and name != "answers":
                    report(skipped(name, "compares values, which your client does not return (see answers)"))
            wanted = [name for name in wanted if name not in compare]
        fit = _run_checks(cluster, [name for name in wanted if name != FRESH], report)
        if problem := backend.address_problem():
            report(bad("addresses", problem))
        elif backend.relayed:
            report(note("addresses", RELAYED))
        if fit and FRESH in wanted:
            try:
                cluster.store(FIXED_KEY, cluster.number())
            except CapsizeError as error:
                report(skipped(FRESH, str(error)))
                wanted.remove(FRESH)
        if logs and not examination.healthy and (kept := collect_logs_for_error(cluster, logs)):
            report(note("logs", f"there are problems{kept}"))
        if not fit:
            return examination
    if FRESH in wanted:
        with new_hosts(f"{label}-2") as backend:  # a second cluster must have no data of the first
            try:
                with announced(f"{FRESH}: a second cluster, which must be empty", word="waiting"):
                    second = make_cluster(backend)
                    second.bring_up()
                if isinstance(cluster, WorkloadCluster) and isinstance(second, WorkloadCluster):
                    second.effects = cluster.effects
                for result in lifecycle.left_over(second):
                    report(result)
            except Exception as error:  # the adapter may raise anything
                report(bad(FRESH, f"a second cluster did not come up: {in_words(error)}"))
    return examination


@contextmanager
def _logs_kept_if_interrupted(
    cluster: ExaminedCluster, logs: Path | None, interruption: Interruption
) -> Generator[None]:
    """A user who ends a check that hangs wants to see why it did."""
    try:
        yield
    except Interrupted:
        if logs:
            with interruption.postponed():
                collect_logs_for_error(cluster, logs)
        raise


def _lacking_operation(cluster: ExaminedCluster, check: str) -> str | None:
    """Return the operation that a check needs, but the clients do not have."""
    if cluster.lacks("write") and check not in NEED_NO_WRITES:
        return "write"
    return "read" if cluster.lacks("read") and check in COMPARE else None


def _misread(cluster: ExaminedCluster) -> str:
    try:
        return misread(cluster) or mixed_up_keys(cluster)
    except Exception:  # no answer: the checks themselves report it
        return ""


def _run_checks(cluster: ExaminedCluster, names: list[str], report: Callable[[CheckResult], None]) -> bool:
    """Run the checks `names`; return False if the cluster is unfit for more."""
    for number, name in enumerate(names):
        cluster.ask_forgets()
        if cluster.why_forgets and name in NEED_KEPT_STATE:
            report(skipped(name, f"restarts nodes, but {cluster.why_forgets}"))
            continue
        verdicts: list[str] = []
        check = (routing.CHECKS if cluster.system.client_routes else CHECKS).get(name, CHECKS[name])
        does = (check.__doc__ or "").partition("\n")[0].rstrip(".")
        try:
            with announced(f"{name}: {does}", after_s=LONG_S, word="waiting"):
                for result in _unless_crashed(cluster, name, check) if name in STOP_NO_NODE else check(cluster):
                    verdicts.append(result.verdict)
                    report(with_crash_first(cluster, result))
        except Declined as reason:
            report(skipped(name, str(reason)))
        except Exception as error:  # the adapter may raise anything; the other checks go on
            why = error if isinstance(error, CapsizeError) else in_words(error)
            report(with_crash_first(cluster, bad(name, f"the check broke: {why}")))
            verdicts.append("bad")
            if not cluster.is_gone:
                _revive(cluster)
        if cluster.is_gone:
            for later in names[number + 1 :]:
                report(skipped(later, f"the cluster did not come up again after the check {name}"))
            return False
        if name in GIVES_UP and "bad" in verdicts:
            return False
    return True


def _unless_crashed(cluster: ExaminedCluster, name: str, check: Check) -> list[CheckResult]:
    """Return the results of a check, or instead the server's crash, which would make them misleading."""
    try:
        results = list(check(cluster))
    except Exception:  # the adapter may raise anything
        if crash(cluster) is None:
            raise
        results = []
    if (problem := crash(cluster)) is None:
        return results
    _revive(cluster)
    return [bad(name, f"{problem}. No fault was injected; fix the server, and run the doctor again")]


def _revive(cluster: ExaminedCluster) -> None:
    """Try to restart all nodes. If that fails, the cluster `is_gone`."""
    with suppress(Exception):  # the check that broke is reported
        cluster.heal()
        cluster.restart_all()
