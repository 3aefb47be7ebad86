"""capsize's own requests, outside the workload, and the measurements that go with them.

A probe goes to one node through a new client, and is recorded as a `write-probe`, `read-probe` or `key-probe` line. A
`vitals` line has the nodes' statuses and the load of their machines. `checker/liveness/` checks them.
"""

import contextlib
import itertools
import logging
import threading
from collections.abc import Callable, Collection, Generator, Sequence
from concurrent.futures import Future, wait
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

from capsize.checker.cluster.trouble import NEW_PROCESS
from capsize.checker.liveness import limits as limits_line
from capsize.checker.liveness import vitals
from capsize.checker.liveness.assumptions import Assumption
from capsize.checker.liveness.duty import Duty
from capsize.checker.liveness.limits import CLAIMS, DEFAULT_START_S, ELECTIONS, Limits, ns
from capsize.checker.liveness.requests import KEY_PROBE, MAY_BE_REFUSED, MIN_PROBES, READ_PROBE, UNSENT, WRITE_PROBE
from capsize.checker.models import MODELS, Model
from capsize.cluster.client import GRACE_S, Client, in_background
from capsize.cluster.cluster import READY_PROCESS, Cluster
from capsize.cluster.groups import in_group
from capsize.cluster.protocols.json_lines import NotKnown, is_answer
from capsize.cluster.system import NodeStatus, System
from capsize.errors import CapsizeError, StoreError
from capsize.history.clock import Clock
from capsize.history.operation import Invocation, Outcome
from capsize.history.recorder import Recorder
from capsize.test.clients.answer import Answer
from capsize.test.clients.client_process import ClientProcesses, SilentProgram
from capsize.test.clients.pool import ClientPool
from capsize.test.clients.worker import MakeClient, Worker, clients_of, is_client_bug
from capsize.test.liveness.deadlines import Deadlines
from capsize.test.liveness.duties import Duties
from capsize.test.liveness.probe_choice import ProbeChoice, ProbeRequest, Record
from capsize.test.liveness.probe_client import ProbeClient
from capsize.waiter import IDLE, Waiter

log = logging.getLogger(__name__)

PROBE_TIMEOUT_S = 2.0
PROMPT_S = 0.5
"""A server that answers sooner has not waited for a commit in vain."""
RETRY_S = 0.4
"""The pause after a failed probe: a new client may be a new process, which takes CPU time from the nodes."""
BURN_S, VITALS_PAUSE_S = 0.3, 1.5
SHOWN = ("role", "term", "leader", "commit_index", "applied_index")
"""The fields of a status in a `vitals` line."""


def declares_election_time(system: System) -> bool:
    """Return whether the adapter itself has set `election_s`."""
    classes = (cls for cls in type(system).__mro__ if cls is not System)
    return any("election_s" in vars(owner) for owner in (system, *classes))


def choose_limits(system: System, recovery_s: float, first_start_s: float) -> Limits:
    """Return the limits of a test. An election that is not declared may take as long as the recovery, or the start."""
    return Limits(
        election_s=system.election_s,
        is_declared=declares_election_time(system) and system.election_s > 0,
        recovery_s=recovery_s,
        unknown_election_s=max(recovery_s, round(first_start_s, 1)),
        start_timeout_s=max(DEFAULT_START_S, system.start_timeout_s or ELECTIONS * recovery_s),
        first_start_s=round(first_start_s, 1),
        rejoin_s=system.rejoin_s,
        claims=frozenset(condition for condition, attribute in CLAIMS.items() if getattr(system, attribute)),
    )


def _roles(cluster: Cluster) -> dict[str, Any]:
    """Return the field of the `liveness` line that has the nodes of each role, if there are roles."""
    roles: dict[str, list[str]] = {}
    for node in cluster.nodes:
        if node.role:
            roles.setdefault(node.role, []).append(node.name)
    return {"roles": roles} if roles else {}


def _log_failure(task: Future[Any]) -> None:
    """Log the error of a background task. No caller reads its result, so only its missing line would show."""
    if error := task.exception():
        log.debug("a probe or a measurement broke", exc_info=error)


def _is_about_node(sent: Answer) -> bool:
    """Return whether a failure has nothing to do with the request: the node was not reached, or does not lead."""
    return sent.asked_ns is None or sent.is_not_leader


def _has_broken(sent: Answer) -> bool:
    return sent.raised is not None and is_client_bug(sent.raised)


def _is_error_reply(sent: Answer) -> bool:
    """Return whether the node refused a request, or answered at once with an error that leaves the outcome unknown."""
    if sent.outcome != "info" or _has_broken(sent) or isinstance(sent.raised, ConnectionError | TimeoutError):
        return sent.is_refused
    return sent.took_s < PROMPT_S


class Failure(NamedTuple):
    """Why a probe failed."""

    error: BaseException
    doubt: str | None
    """Why that proves no stall."""
    is_refusal: bool = False
    """Whether the node answered "no", and capsize has no request that it would have to accept."""


class Probes:
    """Counts the service of one test, and sends its probes. `reads` are the operations that change nothing.

    With a `group`, it does so for that Raft group alone (`group_probes.py`).
    """

    def __init__(
        self,
        cluster: Cluster,
        recorder: Recorder,
        clock: Clock,
        limits: Limits,
        *,
        reads: Sequence[str],
        timeout_s: float,
        model: type[Model[Any]] | None = None,
        group: str | None = None,
        clients: ClientPool | None = None,
        processes: ClientProcesses | None = None,
    ) -> None:
        if clients is not None:
            limits = replace(limits, large_bytes=clients.large_bytes)
        self._processes = processes
        self.group, self.clients = group, clients
        self.cluster, self.clock, self.limits = cluster, clock, limits
        self.nodes = tuple(node.name for node in cluster.nodes)
        self.duties = Duties(
            reads,
            ns(limits.suspect_s),
            scripted=recorder.scripted,
            has_known_model=model in MODELS.values(),
            answers_refusals=cluster.probe_requests.answers_refusals,
        )
        self.choice = ProbeChoice(cluster.probe_requests, self.duties, clients, group)
        self.writes, self.reads = self.duties.writes, self.duties.reads
        self.deadlines = Deadlines(recorder, clock, self.nodes, limits, self.writes, group)
        self._recorder = recorder
        self._read_kinds = reads
        self._load_timeout_s = timeout_s
        self._slowest_s = 0.0
        """The longest time that a probe has needed to succeed after the last heal."""
        self._clients: set[ProbeClient] = set()
        self.numbers = itertools.count(1)
        """The probes of all groups share them: no two clients may have the same process."""
        self._tasks: dict[str, Future[Any]] = {}
        self._recording = threading.Lock()
        self._waiter = Waiter()
        """Is cancelled by `close`."""
        if group is None:
            recorder.listeners.append(self.count)
            recorder.nemesis(limits_line.LINE, limits.to_json() | _roles(cluster))

    @property
    def can_write(self) -> bool:
        """Whether capsize can send changes of its own."""
        return self.choice.has_change

    @property
    def starts_programs(self) -> bool:
        """Whether a probe may have to start a program, which takes CPU time from the nodes."""
        return self.clients is not None and self.clients.starts_programs

    @property
    def nodes_owe(self) -> bool:
        """Whether single nodes can owe service. A node need not serve every group, and a client may choose another."""
        return not self.limits.spans_groups and not self.cluster.system.client_routes

    def statuses(self) -> dict[str, NodeStatus | None]:
        """Poll the nodes; of a group, its voters. A cluster of several groups has no leader or index of its own."""
        if self.limits.spans_groups:
            return {}
        statuses = self.cluster.statuses(group=self.group)
        if self.group is None:
            return statuses
        voters = self.cluster.groups.voters(self.group)
        return {node: None if statuses[node] == NodeStatus(node) else statuses[node] for node in voters}

    def count(self, op: Invocation, node: str, outcome: Outcome, error: str, not_leader: bool) -> None:
        """Count a completed request of the workload."""
        poll = self.cluster.last_polls.get(node)
        status = None if poll is None else in_group(poll.status, self.group)
        leads = status is not None and status.role == "leader"
        self.duties.add(op, node, outcome, self.clock.now_ns(), error, not_leader=not_leader, leads=leads)

    def close(self) -> None:
        """Record nothing more, and disconnect the probes that still wait: they may end after the history is closed."""
        with self._recording:
            self._waiter.cancel()
        clients, self._clients = self._clients, set()
        wait([in_background("probe-close", client.close) for client in list(clients)], GRACE_S)

    def record(self, word: str, value: dict[str, Any]) -> None:
        """Write a line into the history, unless it is closed."""
        with self._recording, contextlib.suppress(StoreError):  # kept in the recorder
            if not self._waiter.is_cancelled:
                self._recorder.nemesis(word, value if self.group is None else {**value, "group": self.group})

    def begin(self, name: str, task: Callable[[], object]) -> None:
        """Run the task in the background, unless the last one of this name is still running."""
        if name not in self._tasks or self._tasks[name].done():
            self._tasks[name] = in_background(f"probe-{name}", task)
            self._tasks[name].add_done_callback(_log_failure)

    # -- requests ----------------------------------------------------------------------------------------------------
    @property
    def timeout_s(self) -> float:
        """How long an ordinary probe waits; longer once the healed cluster has shown that it is slow."""
        timeout_s = self._usual_timeout_s
        while timeout_s < 2 * self._slowest_s:  # in few steps, because each timeout needs its own programs
            timeout_s *= 2
        return timeout_s

    @property
    def _usual_timeout_s(self) -> float:
        """A program is started for one timeout, so only a probe with that of the load can reuse its programs."""
        return self._load_timeout_s if self.starts_programs else max(self._load_timeout_s, PROBE_TIMEOUT_S)

    @contextlib.contextmanager
    def client(self, node: str, timeout_s: float, make: MakeClient | None = None) -> Generator[ProbeClient]:
        """Yield a new client of the node; by default one in this process."""
        make = make or (clients_of(self.cluster) if self.clients is None else self.clients.connect)
        processes = map(READY_PROCESS.__add__, self.numbers)
        worker = Worker.bounded(node, make, timeout_s, processes, reads=self._read_kinds, clock=self.clock)
        client = ProbeClient(worker, make=make, pool=self.clients, record=self.record)
        self._clients.add(client)
        try:
            yield client
        finally:
            self._clients.discard(client)
            client.close()

    def choose(self, duty: Duty, node: str, attempt: int) -> ProbeRequest | None:
        """Return the request for one attempt at a duty; None if the workload has none."""
        try:
            return self.choice.choose(duty, node, attempt, 1 + next(self.numbers))
        except Exception:  # the user's workload may raise anything
            log.exception("the workload gave no request for a probe")
            return None

    def probe(
        self, duty: Duty, node: str, *, attempt: int = 0, final: bool = False, patient_s: float | None = None
    ) -> Failure | None:
        """Ask a node for a duty through a new client, and record that; return None after a success.

        With `patient_s` it waits that long. Ordinary probes run beside it, so a late failure is old news, and dropped.
        """
        call_ns = self.clock.now_ns()
        request = self.choose(duty, node, attempt)
        if request is None or (sent := self._send(request, node, max(self.timeout_s, patient_s or 0.0))) is None:
            return Failure(CapsizeError("the workload has no change to send"), UNSENT)
        self.choice.note_outcome(request, node, sent.raised)
        value: dict[str, Any] = {"node": node, "call_ns": call_ns, "final": final}
        took_s = (self.clock.now_ns() - (sent.asked_ns or call_ns)) / 1e9
        if sent.raised is None:
            if took_s > self._usual_timeout_s:
                value["slow_s"] = round(took_s, 1)
                if final:
                    self._slowest_s = max(self._slowest_s, took_s)
            self._record_probe(duty, sent, value)
            return None
        doubt = self._doubt(request, node, sent)
        is_refusal = doubt == MAY_BE_REFUSED and sent.is_definite and attempt >= MIN_PROBES
        failure = Failure(sent.raised, doubt, is_refusal)
        if doubt is not None:
            value["doubt"] = doubt
        elif (request.is_for_new_key or request.may_be_refused) and not _is_about_node(sent):
            value["assumes"] = Assumption.NEVER_REFUSED.value
        if patient_s is None or took_s < self._usual_timeout_s or sent.is_not_leader:
            self._record_probe(duty, sent, value, is_refusal=is_refusal)
        if isinstance(sent.raised, NotKnown) and took_s >= self._usual_timeout_s / 2:  # the program's own timeout
            return failure._replace(error=TimeoutError(str(sent.raised)))
        return failure

    def _send(
        self, request: ProbeRequest, node: str, timeout_s: float, make: MakeClient | None = None
    ) -> Answer | None:
        with self.client(node, timeout_s, make) as client:
            return client.send(request)

    def try_new_process(self, duty: Duty, nodes: Collection[str], read: Invocation | None = None) -> None:
        """Ask each node once more for what it has not served, through a client that shares no state with earlier ones.

        Call it before a stall counts as proved. If a node serves now, the test's clients may have caused the stall.
        `read` replaces the request of the duty.
        """
        if (processes := self._processes) is None:
            return
        timeout_s = max(self.timeout_s, self.limits.suspect_s)

        spelling = None if self.clients is None else self.clients.workload.spelling

        def make(node: str, process: int) -> Client:
            client = processes.client(node, process)
            return client if spelling is None else spelling.wrap(client, process)

        def ask(node: str) -> Answer | None:
            request = self.choose(duty, node, 0) if read is None else ProbeRequest(read, Record.NOTHING)
            return None if request is None else self._send(request, node, timeout_s, make)

        tasks = {node: in_background(f"new-process-{node}", partial(ask, node)) for node in nodes}
        ended = [sent for task in tasks.values() if (sent := task.result()) is not None]
        value: dict[str, Any] = {"served": [sent.node for sent in ended if sent.outcome == "ok"]}
        value["errors"] = {sent.node: sent.error for sent in ended if sent.outcome != "ok"}
        value["silent"] = [sent.node for sent in ended if isinstance(sent.raised, SilentProgram)]
        value["broke"] = all(map(_has_broken, ended))
        self.record(NEW_PROCESS, value)

    def _doubt(self, request: ProbeRequest, node: str, sent: Answer) -> str | None:
        """Return why a failed probe proves nothing; None if it counts."""
        if sent.asked_ns is None:
            return UNSENT if self.starts_programs and not is_answer(sent.raised) else None
        if not request.may_be_refused or sent.is_not_leader:
            return None
        is_silent = not sent.is_definite and self.duties.answers_no_change(node)
        return None if is_silent else MAY_BE_REFUSED

    def write_beside(self, nodes: Collection[str]) -> None:
        """Begin a write through each node, unless one is under way: it shows whether the cluster serves at all."""

        def write(node: str) -> None:
            if self.probe(Duty(), node) is not None:
                self._waiter.sleep(RETRY_S, IDLE)

        for node in self.limits.with_clients(nodes) or self.limits.with_clients(self.nodes):
            self.begin(f"write-{node}", partial(write, node))

    def _record_probe(self, duty: Duty, sent: Answer, value: dict[str, Any], *, is_refusal: bool = False) -> None:
        node, outcome = sent.node, sent.outcome
        if outcome != "ok":
            value["error"] = sent.error
        if sent.is_definite:
            value["not_leader"] = sent.is_not_leader
        elif _has_broken(sent):
            value["broke"] = True
        if self.limits.large_bytes and sent.op.f not in self._read_kinds and _is_error_reply(sent):
            value["refused"] = True
        value["outcome"] = outcome
        if duty.f is not None:
            self.record(KEY_PROBE, {**value, "duty": duty.to_json()})
            return
        tally = self.duties.tally(duty)
        if outcome != "ok":
            value["served_as_follower"] = self.nodes_owe and tally.has_served_as_follower(node) and not is_refusal
        self.record(READ_PROBE if duty.is_read else WRITE_PROBE, value)
        tally.add(node, outcome, self.clock.now_ns(), None, not_leader=is_refusal or sent.is_not_leader)

    # -- measurements ------------------------------------------------------------------------------------------------
    def measure(self, names: Collection[str]) -> None:
        """Begin to measure in the background, unless that was done a moment ago. `names` are the nodes that matter."""
        self.begin(vitals.LINE, lambda: self._measure(names))

    def _measure(self, names: Collection[str]) -> None:
        """Record the nodes' statuses, which of them are down, and what the slowest machine has left for them."""
        statuses = {
            name: {word: field for word in SHOWN if (field := getattr(status, word)) is not None}
            for name, status in self.statuses().items()
            if status is not None
        }
        states = self.cluster.at_once(lambda node: node.process())
        down = [name for name, state in states.items() if isinstance(state, Exception) or not state.alive]
        value: dict[str, Any] = {"statuses": statuses, "down": down}
        try:
            machines = {node.boot: node for node in map(self.cluster.node, names) if node.name not in down}
            shares = [node.agent.limits.burn(BURN_S) for node in machines.values()]
            fsyncs = [node.agent.disk.probe(wait_s=2 * vitals.SLOW_FSYNC_S).elapsed_ms for node in machines.values()]
            if held := sum(self.cluster.node(name).held_connections() for name in names):
                value["held_connections"] = held
            if machines:
                value |= {"cpus": round(min(shares), 3), "fsync_s": round(max(fsyncs) / 1000, 3)}
        except CapsizeError as error:  # without these figures, a stall proves nothing
            log.debug("the machine was not measured: %s", error)
        self.record(vitals.LINE, value)
        self._waiter.sleep(VITALS_PAUSE_S, IDLE)
