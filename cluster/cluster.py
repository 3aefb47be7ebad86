"""A running cluster: starts the system on all nodes, finds its leader, heals it and stops it."""

import functools
import logging
import os
import re
import threading
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from concurrent.futures import TimeoutError as FutureTimeout
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from capsize.cluster.agent.no_proxy import no_proxy_for
from capsize.cluster.agent.process_table import boot_id
from capsize.cluster.agent.startable import NOEXEC, is_noexec
from capsize.cluster.backends.backend import Backend
from capsize.cluster.client import BoundedClient, Client, KeepsClients, in_background
from capsize.cluster.failed_start import LONGER_START, FailedTries, StartState, examine_start
from capsize.cluster.first_starts import FirstStarts
from capsize.cluster.groups import KnownGroups, in_group
from capsize.cluster.node import SIGTERM, Command, Node
from capsize.cluster.probe_requests import READY_KEY as READY_KEY
from capsize.cluster.probe_requests import ProbeRequests
from capsize.cluster.protocols.routes import configuring_nodes
from capsize.cluster.roles import client_names, role_names
from capsize.cluster.runs_images import RunsImages, Start, describe_differences
from capsize.cluster.setting_up import ClusterSetUp
from capsize.cluster.system import NodeStatus, System
from capsize.cluster.trace_times import remove_skips
from capsize.cluster.upgrade import Installation, share_state
from capsize.errors import AdapterError, CapsizeError, NotReady, UsageError, in_words
from capsize.history.masked_files import mask_files
from capsize.masking import Reach, masked
from capsize.trace.logs.last_error import from_last_error, last_error
from capsize.waiter import Waiter

log = logging.getLogger(__name__)
READY_PROCESS = 10**9
FOUNDING_S = 30.0
"""How long a single founder may take to accept a write."""
TRY_S = 2.0
"""The timeout of a request that tries whether a node is ready."""
PORTS_S = 5.0
"""How long nodes may take to open their client ports after the first write. A slower start gives them as long again."""
JOIN_S = 15.0
"""How long they may take to report the leader's term. Until then the first node may be a cluster of its own."""
PROCESSES_EVERY = 4
"""While nodes start, their processes are checked only in every fourth poll."""
LAST_GRACE_S = 0.5
"""How long `stop` waits for nodes that have lost their majority."""
LOG_END = 16_384
"""How many bytes at the end of a log are searched for the reason why a process ended."""


@dataclass(frozen=True, slots=True)
class Poll:
    """A node's status, with the times of the request and the answer (`time.monotonic_ns`)."""

    status: NodeStatus
    call_ns: int
    return_ns: int


class Cluster:
    """`system` on the `nodes` that `backend` made. Methods may be called from any thread."""

    def __init__(self, system: System, backend: Backend, nodes: Sequence[Node], then: System | None = None) -> None:
        self.system = system
        self.then = then
        """The adapter with the options of `--then`, prepared like `system`."""
        self.upgraded: set[str] = set()
        """The nodes that belong to `then` now."""
        self.prepared = frozenset[str]()
        """The needs of faults for which the nodes were started."""
        self.last_polls: dict[str, Poll] = {}
        """The latest answer of each node, to any caller of `polls`; none after a request that failed."""
        self.pids: dict[str, int] = {}
        """The process that was last started on each node."""
        self._starting = {node.name: threading.Lock() for node in nodes}
        self.backend = backend
        self.nodes: tuple[Node, ...] = tuple(nodes)
        names = [node.name for node in nodes]
        for name, role in role_names(system.roles, names).items():
            self.node(name).role = role
        self.client_nodes = tuple(map(self.node, client_names(system.roles, names)))
        """The nodes that clients talk to."""
        self.groups = KnownGroups(names)
        self.probe_requests = ProbeRequests(system)
        """A run replaces them by those of its workload, before the start."""
        self.program_timeout_s = 0.0
        """The timeout of the client programs that a run needs later. Its first tries start the same programs."""
        self.emptied: set[str] = set()
        """Removed members whose data was deleted, until they are added again."""
        self.is_restoring = False
        """Whether the nodes run, but do not have the state of a backup yet. The load must not reach them."""
        self._pool = ThreadPoolExecutor(max(1, 4 * len(self.nodes)), thread_name_prefix="cluster")
        self._set_up = ClusterSetUp(system, self.nodes, self.client_nodes)
        self._first_starts = FirstStarts()
        self._was_ready = False
        self.first_request_s: float | None = None
        """When the first request that succeeded was sent, on the monotonic clock."""
        self._polls: dict[str, Future[Poll]] = {}
        self._status_errors: dict[str, Exception] = {}
        """Node -> the error of its last status request, if that failed."""

    def node(self, name: str) -> Node:
        """Return the node called `name`; raises KeyError."""
        for node in self.nodes:
            if node.name == name:
                return node
        raise KeyError(name)

    def system_of(self, node: Node) -> System:
        """Return the adapter for the hooks of this node: that with the options of `--then` if the node is upgraded."""
        return self.then if self.then is not None and node.name in self.upgraded else self.system

    # -- many nodes at once ----------------------------------------------------------------------------------
    def at_once[T](self, action: Callable[[Node], T]) -> dict[str, T | Exception]:
        """Run `action` on all nodes in parallel; return each node's result or error.

        It does not raise the errors: a fault that succeeded on two of three nodes must still be healed on all.
        """
        running = [(node, self._pool.submit(action, node)) for node in self.nodes]
        results: dict[str, T | Exception] = {}
        for node, future in running:
            error = future.exception()
            if error is None:
                results[node.name] = future.result()
            elif isinstance(error, Exception):
                results[node.name] = error
            else:
                raise error
        return results

    def _on_all(self, what: str, action: Callable[[Node], object]) -> None:
        """Run `action` on all nodes in parallel; raise one error that names every node on which it failed."""
        failed = {name: error for name, error in self.at_once(action).items() if isinstance(error, Exception)}
        if not failed:
            return
        for error in failed.values():
            if not isinstance(error, CapsizeError | OSError):
                raise error
        reasons = _merged({name: str(error) for name, error in failed.items()})
        raise AdapterError(f"{self.system.name}: {what} failed on {len(failed)} of {len(self.nodes)} nodes: {reasons}")

    # -- bringing it up --------------------------------------------------------------------------------------
    def prepare(self, needs: frozenset[str]) -> None:
        """Prepare all nodes for faults that need clients shut out, clocks or limits. Call it before `start`.

        Raises Refused with the name of a node that cannot have such a fault.
        """
        wanted = needs & {"clients", "clock", "monotonic", "skip", "pressure"}
        self.prepared = wanted
        if wanted:
            for error in self.at_once(lambda node: node.prepare(wanted)).values():
                if isinstance(error, Exception):
                    raise error

    def start(self) -> None:
        """Install the system on every node, start every node, and begin to set the cluster up."""
        self.system.nodes = self.nodes
        if self.system.same_ports:
            for node in self.nodes:
                node.keep_ports()
        self._exempt_from_proxy()
        if self.then is None:
            self._on_all("install", self._install)
        else:
            self._install_before_upgrade(self.then)
        if isinstance(self.system, RunsImages):
            try:
                with self.system.starting(self._start_node) as start_in_turn:
                    self._start_all(start_in_turn)
            except NotReady:  # it describes the nodes already
                raise
            except AdapterError as error:
                raise AdapterError(f"{error}; {self._processes()}") from error
        else:
            self._start_all(self._start_node)
        self._set_up.begin()

    def _start_node(self, node: Node) -> int:
        pid = self.pids[node.name] = node.start(self._first_starts.next_start(node, self.command(node)))
        return pid

    def _start_all(self, start: Start) -> None:
        if self.system.one_founder:
            self._start_in_order(start)
        else:
            self._on_all("start", start)

    def _exempt_from_proxy(self) -> None:
        """Keep the nodes away from `http_proxy`: for the nodes, for this process, and for programs that it starts."""
        hosts = tuple(host for node in self.nodes for host in (node.name, node.address, node.advertised_host))
        os.environ.update(no_proxy_for(hosts, os.environ))
        for node in self.nodes:
            node.cluster_hosts = hosts

    def _start_in_order(self, start: Start) -> None:
        """Start the first node, and each further one when the one before is a member: a leader adds one at a time."""
        founder = self.nodes[0]
        start(founder)
        for previous, node in pairwise(self.nodes):
            self._wait_for_founder()
            if previous is not founder:
                self._wait_for_clients([previous], time.monotonic() + PORTS_S)
                self._wait_for_joins([previous], time.monotonic() + JOIN_S)
            start(node)

    def _wait_for_founder(self) -> None:
        """Wait until the first node takes a write; raise NotReady if it ends, or does not in time."""
        founder, timeout_s = self.nodes[0], max(FOUNDING_S, self.system.start_timeout_s, 2 * self.system.election_s)
        deadline = time.monotonic() + timeout_s
        while error := self._try_founder(founder, deadline):
            if time.monotonic() >= deadline or not founder.process().alive:
                raise NotReady(
                    f"{self.system.name}: {founder.name} founds the cluster (one_founder), but took no write: "
                    f"{in_words(error)}; {self._processes(LONGER_START)}"
                )
            time.sleep(0.05)

    def _try_founder(self, founder: Node, deadline: float) -> Exception | None:
        """Return why the founder is not ready. If clients do not talk to it, only a status can tell."""
        if founder in self.client_nodes:
            return self._try_write(founder, self.probe_requests.check_ready, deadline)
        if "status" in self.system.capabilities() and self.leader()[0] is None:
            return NotReady("it does not report that it is the leader")
        return None

    def _install(self, node: Node) -> None:
        with configuring_nodes():
            self.system_of(node).install(node)

    def _install_before_upgrade(self, then: System) -> None:
        """Install the system; raise UsageError if `then` would install and start the same on every node."""
        then.nodes = self.nodes
        share_state(self.system, then)
        installed = {node.name: Installation(node) for node in self.nodes}

        def install(node: Node) -> None:
            with installed[node.name].recording():
                self._install(node)

        def is_same(node: Node) -> bool:
            with configuring_nodes():
                return installed[node.name].is_repeated_by(then) and then.command(node) == self.system.command(node)

        self._on_all("install", install)
        if all(map(is_same, self.nodes)):
            raise UsageError(
                "--then: changes neither the files nor the command of any node; "
                "clients keep their options, so give those with --opt"
            )

    def switch(self, node: Node, *, upgraded: bool) -> None:
        """Install the system of `--then` on the stopped node, or the first one again. It holds for all later starts."""
        with self._starting[node.name]:
            node.kill()  # another fault may have started it meanwhile
            (self.upgraded.add if upgraded else self.upgraded.discard)(node.name)
            self._install(node)

    def command(self, node: Node) -> Command:
        """Return how the system starts on the node."""
        with configuring_nodes():
            return self.system_of(node).command(node)

    def wait_ready(
        self, timeout_s: float = 30.0, *, write: Callable[[Client], object] | None = None, waiter: Waiter | None = None
    ) -> float:
        """Wait until there is a leader, a write succeeds, and all nodes take part; return the seconds it took.

        `write` is tried on one node after the other. By default it sends the change or the query of `probe_requests`.
        A system without `status` is ready without a known leader.
        Raises AdapterError with the last problem and the state of every process, also if `waiter` is cancelled.
        """
        began, waiter = time.monotonic(), waiter or Waiter()
        timeout_s = max(timeout_s, self.system.start_timeout_s, 2 * self.system.election_s)
        deadline = began + timeout_s
        has_status = "status" in self.system.capabilities()
        last = "no attempt was made"
        attempt = polls = 0
        tries, connected = FailedTries(), set[int]()

        def send(client: Client) -> None:
            connected.add(attempt)
            (write or self.probe_requests.check_ready)(client)

        while time.monotonic() < deadline:
            if self.backend.failure is not None:
                raise self.backend.failure
            if problem := self._set_up.problem:
                last = problem
            elif has_status and self.leader()[0] is None:
                last = f"no node reports that it is the leader{self._why_no_status()}"
            else:
                node = self.client_nodes[attempt % len(self.client_nodes)]
                attempt += 1
                hurried = deadline - time.monotonic() < TRY_S
                sent_s = time.monotonic()
                error = self._try_write(node, send, deadline)
                if error is None:
                    self.first_request_s = self.first_request_s or sent_s
                    ports_s = max(PORTS_S, time.monotonic() - began)
                    absent = self._wait_for_joins(self.nodes, time.monotonic() + JOIN_S)
                    self._wait_for_clients(self.nodes, min(deadline, time.monotonic() + ports_s))
                    self._wait_for_groups(deadline)
                    self._finish_first_starts(absent)
                    self._note_ready()
                    return time.monotonic() - began
                tries.add(node.name, error, connected=attempt in connected, hurried=hurried)
                last = f"a write was not accepted on {tries.describe()}"
            polls += 1
            if polls % PROCESSES_EVERY == 0:
                self._raise_if_all_dead()
            if not waiter.sleep(0.05, "the first leader"):  # each poll takes CPU time from the nodes
                break
        if problem := self.backend.address_problem():
            last += f" ({problem})"
        raise NotReady(
            f"{self.system.name} was not ready within {timeout_s:g} s: {last}; {self._processes(tries.advice)}"
        )

    def _note_ready(self) -> None:
        """Raise AdapterError if the first start only seems to have worked."""
        if not self._was_ready:
            self._raise_if_all_dead()  # then no fault could reach the server that has answered
            # A copy that exits may lack something that its original has, so this is not reported as a crash.
            if isinstance(self.system, RunsImages) and not all(map(self.system.stays_up, self.nodes)):
                raise AdapterError(f"{self.system.name}: a node ended during the start; {self._processes()}")
        self._was_ready = True
        self.at_once(lambda node: node.note_ready())

    def _finish_first_starts(self, absent: Sequence[Node]) -> None:
        """Take the running nodes of a ready cluster for members, except those in `absent`."""
        for node in self.nodes:
            if self._first_starts.is_unfinished(node) and node not in absent and node.process().alive:
                self._first_starts.finish(node)

    def _wait_for_joins(self, nodes: Sequence[Node], deadline: float) -> list[Node]:
        """Wait until these nodes, if they run, give a status that is not behind the leader's term; return the rest."""
        waiting = list(nodes) if "status" in self.system.capabilities() else []
        while waiting:
            statuses = self.statuses()
            _, term = leading(statuses)
            waiting = [node for node in waiting if not _has_joined(statuses[node.name], term) and node.process().alive]
            if waiting and time.monotonic() >= deadline:
                log.warning("not known to have joined: %s", ", ".join(node.name for node in waiting))
                break
            if waiting:
                time.sleep(0.05)
        return waiting

    def _wait_for_groups(self, deadline: float) -> None:
        """Wait until every named group has a leader; log those that have none in time."""
        while self.groups.are_named:
            answers = [poll.status.groups or {} for poll in self.polls().values() if poll is not None]
            led = {name for groups in answers for name, status in groups.items() if status.role == "leader"}
            waiting = [name for name in self.groups.names if name not in led]
            if not waiting:
                return
            if time.monotonic() >= deadline:
                log.warning("groups without a leader: %s", ", ".join(waiting))
                return
            time.sleep(0.1)

    def _wait_for_clients(self, nodes: Sequence[Node], deadline: float) -> None:
        """Wait until these nodes, if they run, accept a client; log a warning for one that does not in time."""

        def opens(node: Node) -> Exception | None:
            is_awaited = node in nodes and node in self.client_nodes
            while is_awaited and (error := self._try_write(node, lambda client: None, deadline)):
                if time.monotonic() >= deadline or not node.process().alive:
                    return error
                time.sleep(0.05)
            return None

        for name, error in self.at_once(opens).items():
            if error is not None:
                log.warning("%s does not accept clients yet: %s", name, in_words(error))

    def _try_write(self, node: Node, write: Callable[[Client], object], deadline: float) -> Exception | None:
        timeout_s = max(0.1, min(TRY_S, deadline - time.monotonic()))
        made = self.system.client(node, READY_PROCESS)
        client = BoundedClient(made, max(timeout_s, self.program_timeout_s) if made.reuses_program else timeout_s)

        def attempt() -> None:
            client.open()
            write(client)

        try:
            client.within(client.start_s + 2 * client.timeout_s, attempt)
        except AdapterError, UsageError:  # a bug in the adapter, or a wrong option: waiting does not help
            raise
        except Exception as error:  # a client may raise anything: the node is not ready yet
            return error
        finally:
            client.close()
        return None

    def _why_no_status(self) -> str:
        """Return the errors of failed status requests; raises the first AdapterError among them."""
        for error in self._status_errors.values():
            if isinstance(error, AdapterError):
                raise error
        reasons = [f"{name}: {in_words(error)}" for name, error in sorted(self._status_errors.items())]
        return f" ({'; '.join(reasons)})" if reasons else ""

    def _raise_if_all_dead(self) -> None:
        states = self.at_once(lambda node: node.process())
        if all(not isinstance(state, Exception) and not state.alive for state in states.values()):
            advice = f"; {self.system.if_ended}" if self.system.if_ended else ""
            if self.backend.name == "local" and is_noexec(self.nodes[0].install_dir):  # a script may start the server
                advice += f"; no copy of a program can run in {self.nodes[0].install_dir}: {NOEXEC}"
            raise AdapterError(f"{self.system.name}: every node's process has ended; {self._processes()}{advice}")

    def _processes(self, usual_advice: str | None = None) -> str:
        """Describe every node after a failed start, and say what to do."""

        def examine(node: Node) -> StartState:
            return examine_start(node, self._end_of_log(node), owns_host=self.backend.name == "docker")

        results = self.at_once(examine).items()
        states = {name: StartState(str(each)) if isinstance(each, Exception) else each for name, each in results}
        states = dict(sorted(states.items(), key=lambda item: not item[1].has_ended))
        if any(state.has_ended for state in states.values()):  # then neither the client nor a longer wait can help
            usual_advice = None
        texts = [
            text.replace("\0", name) + (f"; the same of {', '.join(others)}" if others else "")
            for text, (name, *others) in _alike({name: state.text for name, state in states.items()}).items()
        ]
        advice = next((state.advice for state in states.values() if state.advice), usual_advice)
        return "; ".join([*texts, advice] if advice else texts) + describe_differences(self.system)

    # -- status and leader -----------------------------------------------------------------------------------
    @property
    def main_group(self) -> str | None:
        """The group that is meant where none is named; None if the system names no groups."""
        names = self.groups.names
        return self.system.main_group if self.system.main_group in names else next(iter(names), None)

    def statuses(
        self, timeout_s: float = 1.0, *, without: Collection[str] = (), group: str | None = None
    ) -> dict[str, NodeStatus | None]:
        """Request the status of all nodes in parallel; None for a node that does not answer within `timeout_s`.

        A node gets no second request before the first has ended, so requests to a frozen node do not pile up.
        The nodes in `without` are left out. Of several groups, the statuses are those in `group`, or in the main one.
        """
        polls = self.polls(timeout_s, without=without)
        group = group or self.main_group
        return {name: None if poll is None else in_group(poll.status, group) for name, poll in polls.items()}

    def polls(self, timeout_s: float = 1.0, *, without: Collection[str] = ()) -> dict[str, Poll | None]:
        """Like `statuses`, with all groups and the time of each request: a frozen node may answer an old one."""
        nodes = [node for node in self.nodes if node.name not in without]
        if "status" not in self.system.capabilities():
            return {node.name: None for node in nodes}

        def ask(node: Node) -> Poll:
            call_ns = time.monotonic_ns()
            poll = Poll(self.system_of(node).status(node), call_ns, time.monotonic_ns())
            self.last_polls[node.name] = poll
            self.groups.hear(node.name, poll.status)
            if poll.status.leader or poll.status.role == "leader":
                self._first_starts.finish(node)
            return poll

        for node in nodes:
            if node.name not in self._polls or self._polls[node.name].done():
                self._polls[node.name] = in_background(f"ask-{node.name}", functools.partial(ask, node))
        deadline = time.monotonic() + timeout_s
        answers: dict[str, Poll | None] = {}
        for node in nodes:
            try:
                answers[node.name] = self._polls[node.name].result(max(0.0, deadline - time.monotonic()))
                self._status_errors.pop(node.name, None)
            except FutureTimeout:
                answers[node.name] = None
                self._status_errors[node.name] = TimeoutError(f"status() did not return within {timeout_s:g} s")
            except Exception as error:  # expected from a node that is down, cut off or frozen
                log.debug("%s: no status: %s", node.name, error)
                self.last_polls.pop(node.name, None)
                answers[node.name] = None
                self._status_errors[node.name] = error
        return answers

    def leader(
        self, timeout_s: float = 1.0, *, without: Collection[str] = (), group: str | None = None
    ) -> tuple[Node | None, int | None]:
        """Return the leader and its term; if several nodes claim to lead, the one with the highest term."""
        name, term = leading(self.statuses(timeout_s, without=without, group=group))
        return (self.node(name) if name is not None else None), term

    def release(self) -> str | None:
        """Return the release that the running servers report, without a leading "v".

        Returns None if the system has no release(), no node answers, or the nodes run different releases.
        """
        if "release" not in self.system.capabilities():
            return None
        answers = self.at_once(lambda node: self.system_of(node).release(node))
        releases = {answer.strip().removeprefix("v") for answer in answers.values() if isinstance(answer, str)} - {""}
        if len(releases) != 1:
            log.warning("the servers do not report one release: %s", answers)
            return None
        return releases.pop()

    def unchecked(self) -> dict[str, str]:
        """Return the adapter's checks that did not run: check -> why. If it cannot tell, that is the result."""
        try:
            return dict(self.system.unchecked())
        except Exception as error:  # the adapter may raise anything; the run is checked all the same
            return {"what the adapter checks itself": in_words(error)}

    # -- one node --------------------------------------------------------------------------------------------
    def restart(self, node: Node) -> int:
        """Start the system on the node again, unless it is running; return its pid.

        A node in `emptied` stays down, and the result is 0: it would start as its old self, without its votes and log.
        """
        if node.name in self.emptied:
            log.info("%s is not started: its data was deleted, and it is not a member again", node.name)
            return 0
        self._set_up.before_restart()
        with self._starting[node.name]:
            return self._start_node(node)

    def crash_output(self, node: Node) -> str:
        """Return the line of the node's log that explains why its process ended; "" if there is none."""
        return last_error(self._end_of_log(node))

    def is_on_this_machine(self, node: Node) -> bool:
        """Return whether the node shares its kernel, and so its memory, with capsize."""
        return node.boot == boot_id()

    def last_lines(self, node: Node) -> str:
        """Return the end of the node's log from that line on, with the stack trace."""
        return from_last_error(self._end_of_log(node))

    def _end_of_log(self, node: Node) -> str:
        try:
            return masked(node.end_of_output(LOG_END), Reach.PROSE)
        except CapsizeError, OSError:
            return ""

    # -- taking it down --------------------------------------------------------------------------------------
    def heal(self) -> Sequence[str]:
        """Undo every fault on every node; return one sentence for each that could not be undone."""
        return self.backend.heal()

    def stop(self, *, grace_s: float | None = None) -> None:
        """Stop the system on all nodes with SIGTERM, and after `grace_s` (`System.stop_grace_s`) with SIGKILL.

        As soon as no majority runs any more, the others get only `LAST_GRACE_S`: a leader would wait in vain for a
        successor.
        """
        grace_s = self.system.stop_grace_s if grace_s is None else grace_s
        deadline = time.monotonic() + grace_s
        ended: list[Node] = []

        def end(node: Node) -> None:
            nonlocal deadline
            if grace_s:
                node.signal(SIGTERM)
                while node.process().alive and time.monotonic() < deadline:
                    time.sleep(0.01)
            node.kill()
            ended.append(node)
            if len(self.nodes) - len(ended) <= len(self.nodes) // 2:
                deadline = min(deadline, time.monotonic() + LAST_GRACE_S)

        for name, error in self.at_once(end).items():
            if isinstance(error, Exception):
                log.warning("%s could not be stopped: %s", name, error)

    def collect(self, folder: Path, *, data: bool = False) -> list[str]:
        """Stop the system, then copy each node's logs and traces to `folder`/NODE/, with `data` also its data.

        Returns one sentence for each node whose files could not be copied.
        """
        self.stop()
        problems: list[str] = []

        def fetch(node: Node) -> None:
            target = folder / node.name
            try:
                node.download(node.log_dir, target)
                if data:
                    node.download(node.data_dir, target / "data")
            finally:
                mask_files(target)
            for name in self.system.traces(node) if node.skips else ():
                remove_skips(target / name, node.skips)

        for name, error in self.at_once(fetch).items():
            if isinstance(error, CapsizeError | OSError):
                problems.append(f"{name}: logs could not be collected: {error}")
            elif isinstance(error, Exception):
                log.error("%s: its logs could not be collected", name, exc_info=error)
                problems.append(f"{name}: logs could not be collected: {in_words(error)}")
        return problems

    def destroy(self) -> Sequence[str]:
        """Remove everything that the backend made; return one sentence for each thing that could not be removed."""
        self._set_up.stop()
        self._pool.shutdown(wait=False, cancel_futures=True)
        for system in (self.system, self.then):
            if isinstance(system, KeepsClients):
                system.close_idle_clients()
        return self.backend.destroy()


def leading(statuses: Mapping[str, NodeStatus | None]) -> tuple[str | None, int | None]:
    """Return the leader's name and term; of several claimed leaders, the one with the highest term."""
    leaders = [
        (status.term if status.term is not None else -1, name)
        for name, status in statuses.items()
        if status is not None and status.role == "leader"
    ]
    if not leaders:
        return None, None
    term, name = max(leaders)
    return name, (term if term >= 0 else None)


def _has_joined(status: NodeStatus | None, leaders_term: int | None) -> bool:
    """Return whether a node has heard of the leader, as far as its status tells."""
    if status is None:
        return False
    return status.leader is not None or status.term is None or status.term >= (leaders_term or 0)


def _alike(texts: Mapping[str, str]) -> dict[str, list[str]]:
    """Group the texts by node, ignoring the nodes' names: they are replaced by a zero byte."""
    alike: dict[str, list[str]] = {}
    for name, text in texts.items():
        alike.setdefault(re.sub(rf"\b{re.escape(name)}\b", "\0", text), []).append(name)
    return alike


def _merged(errors: Mapping[str, str]) -> str:
    """Join the nodes' errors; errors that differ only in the node's name appear once.

    >>> _merged({"n1": "n1: no curl", "n2": "n2: no curl", "n3": "no disk"})
    'n1, n2: no curl; n3: no disk'
    """
    reasons: list[str] = []
    for text, names in _alike(errors).items():
        own = text.removeprefix("\0:").strip().replace("\0", names[0])
        reasons.append(f"{', '.join(names)}: {own}")
    return "; ".join(reasons)
