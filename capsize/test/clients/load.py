"""The load of a test: a thread for each client, which asks the workload's requests at random intervals.

A client that exceeds every timeout is abandoned together with its thread, and a new thread continues for it.
"""

import contextlib
import itertools
import logging
import math
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Sequence

from capsize.checker.liveness.tally import Tally
from capsize.cluster.client import GRACE_S
from capsize.errors import CapsizeError, StoreError, in_words
from capsize.history.clock import Clock
from capsize.history.operation import Invocation, Outcome, Value
from capsize.history.recorder import Recorder
from capsize.supervisor import SupervisedThread
from capsize.test.clients.final_reads import FinalReads
from capsize.test.clients.pace import Pace
from capsize.test.clients.silent_groups import SilentGroups
from capsize.test.clients.worker import MakeClient, Worker, close_clients
from capsize.waiter import IDLE, Waiter
from capsize.workloads import Workload

log = logging.getLogger(__name__)

POLL_S = 0.2
FAILING_FROM = 2
"""A client counts as without service after this many requests in a row that did not succeed."""
FOLLOWER_PAUSE_S = 0.6
"""A client whose node only says `not_leader` pauses this long, while another node serves."""
PASSING_S, QUIET_PASSING_S = 0.04, 0.4
"""The pause between the requests that a paused load lets pass, and after that long without any command."""
LEADER_SILENT_NS = 120_000_000
"""After this time without an answer, any node may be the next leader."""
REPEAT_EVERY = 3
"""If the server recognises request ids, one in this many requests is sent again after an unknown outcome."""
GroupOf = Callable[[Value], str | None]


def client_settings(
    workload: Workload, nodes: Sequence[str], timeout_s: float, election_s: float
) -> list[tuple[str, float]]:
    """Return the node and the timeout of each client of a load."""
    return [
        (nodes[thread % len(nodes)], timeout_s + election_s if workload.is_patient(thread) else timeout_s)
        for thread in range(workload.threads)
    ]


class Load:
    """All client threads of a workload. Call `start`, `stop`, `read_finally`, `close`, in this order.

    `requests` are each thread's iterators of an earlier load, to continue them: no value is written twice.
    `election_s`: how much longer than `timeout_s` the workload's patient clients wait for an answer.
    `group_of` returns the Raft group of a key, if that is known; None for a system with one group.
    `may_repeat` returns whether a command may be sent again now; None if the server knows no request ids.
    """

    def __init__(
        self,
        workload: Workload,
        nodes: Sequence[str],
        *,
        make: MakeClient,
        recorder: Recorder,
        clock: Clock,
        rate: float,
        timeout_s: float,
        processes: Iterator[int],
        requests: Sequence[Iterator[Invocation]] = (),
        election_s: float = 0.0,
        group_of: GroupOf | None = None,
        waiter: Waiter | None = None,
        may_repeat: Callable[[], bool] | None = None,
    ) -> None:
        self._may_repeat = may_repeat
        self._served_ns = 0
        """When a node last answered a kind of request that another node has refused as a follower."""
        self._leaders_kinds: set[str] = set()
        self._group_of = group_of
        self._silent = {node: SilentGroups(workload.threads // len(nodes)) for node in nodes}
        self.workload = workload
        self.nodes = tuple(nodes)
        self._clock = clock
        self._waiter = (waiter or Waiter()).detached()
        """Is cancelled when the load ends."""
        self._workers = [
            Worker(
                node,
                processes=processes,
                make=make,
                recorder=recorder,
                reads=workload.reads,
                clock=clock,
                timeout_s=own_timeout_s,
            )
            for node, own_timeout_s in client_settings(workload, nodes, timeout_s, election_s)
        ]
        self._requests = requests or [workload.load_requests(thread) for thread in range(workload.threads)]
        self._pace = Pace(workload.seed, workload.threads, rate, clock.now_ns())
        self._running: dict[int, SupervisedThread] = {}
        self._timeout_s = timeout_s
        self._read_tallies = {f: Tally(max_pause_ns=0) for f in workload.reads}
        """By operation type, because followers may serve only some reads."""
        self._passing: Collection[str] | None = None
        """While the load is paused, the kinds of requests that it still sends."""
        self._command_ns = 0
        """When a command of any client last had, or may have had, an effect."""
        recorder.listeners.append(self._note_command)
        self.has_written = False
        """Whether a write has been acknowledged."""
        self.failure: Exception | None = None
        """Set if the workload or a client's thread broke."""

    def _note_command(self, op: Invocation, node: str, outcome: Outcome, error: str, not_leader: bool) -> None:
        if outcome != "fail" and op.f not in self.workload.reads:
            self._command_ns = self._clock.now_ns()

    def _has_recent_command(self) -> bool:
        return self._clock.now_ns() - self._command_ns < QUIET_PASSING_S * 1e9

    @property
    def _join_s(self) -> float:
        """The longest time that an operation may still take."""
        return max(worker.extra_s for worker in self._workers) + 2 * self._timeout_s + 2 * GRACE_S

    def start(self, *, one_per_node: bool = False) -> None:
        """Start the client threads. With `one_per_node`, the others wait until the load is resumed or must watch."""
        self._launch_first(len(self.nodes) if one_per_node else len(self._workers))
        SupervisedThread("load", self._replace_stuck).start()

    @property
    def workers(self) -> Sequence[Worker]:
        """The clients, by their threads. Others may use them after `stop`."""
        return self._workers

    def _replace_stuck(self) -> None:
        """Abandon clients that do not return, and start new threads for them."""
        for _ in self._waiter.ticks(POLL_S):
            for thread, worker in enumerate(self._workers):
                if worker.abandon_if_stuck():
                    log.info("client %d on %s did not come back: abandoned", thread, worker.node)
                    self._launch(thread)

    def pause(self, passing: Collection[str] = ()) -> None:
        """Start no operations until `resume`. The clients that only read still send the kinds in `passing`.

        A client that has just acquired something still releases it, here and after `end`. See `Workload.acquiring`.
        """
        self._passing = passing
        if passing:
            self._launch_first(len(self._workers))

    def resume(self) -> None:
        """Continue after `pause`."""
        self._passing = None
        self._launch_first(len(self._workers))
        self._waiter.wake()

    def end(self) -> None:
        """Start no more operations; returns at once."""
        self._waiter.cancel()

    def stop(self) -> None:
        """Start no more operations, and wait until each is completed or abandoned."""
        self.end()
        waiter, running, join_s = self._waiter.detached(), dict(self._running), self._join_s
        waiter.join(running.values(), self._timeout_s, "open requests")
        for number, worker in enumerate(self._workers):
            if worker.timeout_s > self._timeout_s and worker.abandon():  # no fault is left that delays answers
                running.pop(number, None)
        waiter.join(running.values(), join_s - self._timeout_s, "open requests")
        self._running.clear()
        for worker in self._workers:
            worker.timeout_s = self._timeout_s
            worker.take_back()

    def read_finally(
        self,
        keys: Iterable[Value],
        *,
        timeout_s: float,
        waiter: Waiter,
        on_poll: Callable[[str], object] = lambda missing: None,
        patient: bool = True,
        first_within_s: float = 0.0,
        dead: Callable[[], Iterable[str]] = tuple,
    ) -> int:
        """Read every key on every node until it answers, for at most `timeout_s`; return the number of missing answers.

        `on_poll` is called a few times a second with what is still missing, such as "12 answers from n2".

        Without `patient`, a node that refuses one read which another node answers is asked no further.
        The first answer may take `first_within_s`, if that is longer; `timeout_s` then counts from it.
        `dead` returns the nodes that cannot answer any more; their reads end at once, and count as missing.
        """
        requests = self.workload.final_reads(keys)
        reads = FinalReads(
            requests,
            self._workers,
            self._clock,
            waiter,
            timeout_s=timeout_s,
            first_within_s=first_within_s,
            one_refusal=not patient,
            in_turns=self._group_of is not None,
            leader_reads=[f for f, tally in self._read_tallies.items() if tally.only_leaders_serve],
        )
        without_worker = [node for node in self.nodes if all(worker.node != node for worker in self._workers)]
        missing = reads.run(self._join_s, on_poll, dead)
        close_clients(self._workers)  # so that the probes can use their programs
        return missing + len(requests) * len(without_worker)

    def close(self) -> None:
        """Disconnect every client. A client that does not return in time is left behind."""
        self.end()
        close_clients(self._workers)

    def _launch_first(self, count: int) -> None:
        for number in range(min(count, len(self._workers))):
            if number not in self._running and not self._waiter.is_cancelled:
                self._launch(number)

    def _launch(self, number: int) -> None:
        arguments = (number, self._workers[number].epoch)
        thread = SupervisedThread(f"client-{number}", self._run_client, *arguments)
        self._running[number] = thread
        thread.start()

    def _route(self, worker: Worker, request: Invocation) -> tuple[str, bool] | None:
        """Return where a request goes, if there are several groups. A key of an unknown group stands for that group."""
        if self._group_of is None or request.key is None:
            return None
        return self._group_of(request.key) or repr(request.key), request.f in worker.reads

    @contextlib.contextmanager
    def _guarding_workload(self) -> Generator[None]:
        try:
            yield
        except Exception as error:  # the user's workload may raise anything; the runner then ends the test
            log.exception("the workload %s broke", self.workload.name)
            self.failure = CapsizeError(f"the workload {self.workload.name} broke: {in_words(error)}")

    def _run_client(self, number: int, epoch: int) -> None:
        try:
            self._ask(number, epoch)
        except Exception as error:  # a bug of capsize; without its clients, the run would test less than it says
            self.failure = error

    @property
    def _is_alone(self) -> bool:
        """Whether each node has only one client."""
        return self.workload.clients_per_node == 1

    def _is_leader_silent(self) -> bool:
        return self._clock.now_ns() - self._served_ns > LEADER_SILENT_NS

    def _repeats_now(self) -> bool:
        is_running = self._passing is None and not self._waiter.is_cancelled
        return is_running and self._may_repeat is not None and self._may_repeat()

    def _ask(self, number: int, epoch: int) -> None:
        worker, requests = self._workers[number], self._requests[number]
        failures, turns = 0, itertools.cycle(range(REPEAT_EVERY))
        must_release = is_follower = False
        while worker.epoch == epoch:
            if failures >= FAILING_FROM and is_follower and self._group_of is None:
                self._waiter.until(self._is_leader_silent, FOLLOWER_PAUSE_S, IDLE)
            if self._passing is not None and not must_release:
                is_watcher = bool(self._passing) and (self.workload.only_reads(number) or self._is_alone)
                if not is_watcher:  # so that the scenarios can use its program
                    worker.close()
                pause_s = PASSING_S if self._has_recent_command() else QUIET_PASSING_S
                self._waiter.until(lambda: self._passing is None, pause_s if is_watcher else math.inf, IDLE, every_s=1)
            missed = self._pace.skip(number) if failures else 0
            now_ns = self._clock.now_ns()
            if failures >= FAILING_FROM:
                due_ns = self._pace.retry_ns(number, now_ns, worker.open_ns)
            else:
                due_ns = self._pace.next_ns(number, now_ns)
            if due_ns > now_ns:
                self._waiter.sleep((due_ns - now_ns) / 1e9, IDLE)
            if self._waiter.is_cancelled and not must_release:
                return
            request = None
            with self._guarding_workload():
                request = next(itertools.islice(requests, missed, None), None)
            if request is None:
                return
            if (passing := self._passing) is not None and request.f not in passing and not must_release:
                continue
            route, call_ns = self._route(worker, request), self._clock.now_ns()
            if route is not None and not self._silent[worker.node].admit(number, route) and not must_release:
                continue
            is_repeatable = self._may_repeat is not None and next(turns) == 0
            try:
                answer = worker.perform(request, epoch=epoch, may_repeat=self._repeats_now if is_repeatable else None)
            except StoreError:  # the recorder keeps it, and the runner ends the test
                return
            if route is not None:
                is_ok = answer is not None and answer.outcome == "ok"
                self._silent[worker.node].note(number, route, self._clock.now_ns() - call_ns, is_ok=is_ok)
            if answer is None:
                return
            outcome, is_follower = answer.outcome, answer.is_not_leader
            with self._guarding_workload():
                self.workload.on_answer(number, request, outcome, answer.result)
            if tally := self._read_tallies.get(request.f):
                tally.add(worker.node, outcome, call_ns, None, not_leader=False)
            if is_follower:
                self._leaders_kinds.add(request.f)
            elif outcome == "ok" and request.f in self._leaders_kinds:
                self._served_ns = self._clock.now_ns()
            failures = 0 if outcome == "ok" else failures + 1
            must_release = not must_release and outcome == "ok" and request.f in self.workload.acquiring
            if outcome == "ok" and request.f not in worker.reads:
                self.has_written = True
