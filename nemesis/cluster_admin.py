"""The nemesis as an operator: it reads the status of the system under test, and uses the adapter's optional hooks.

It works like a human operator: it finds a node that responds, sends the request, and checks the result.
"""

import contextlib
import itertools
import logging
import threading
import time
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping, Sequence

from capsize.checker.cluster.readmission import MIN_REFUSED_S
from capsize.cluster.client import BoundedClient
from capsize.cluster.cluster import READY_PROCESS, Cluster
from capsize.cluster.groups import in_group
from capsize.cluster.link_quality import LinkQuality
from capsize.cluster.node import Command, Node
from capsize.cluster.protocols.http_client import HttpStatusError
from capsize.cluster.system import NodeStatus, System
from capsize.errors import AdapterError, CapsizeError, DefiniteError, in_words
from capsize.nemesis.member_answers import MemberAnswers, is_unreachable
from capsize.nemesis.state.elections import Elections
from capsize.raft.runtime.client import NotDone
from capsize.waiter import Waiter

log = logging.getLogger(__name__)

AGAIN_S = 0.2
"""Wait between two attempts of a refused request: another change may be in progress."""
RECENT_NS = 1_000_000_000
WRITE_S = 3.0
FIRST_WRITE = 10**6
"""The number of its first write, above those of the liveness probes: no two clients may have the same process."""
MIN_TIMEOUT_S = 1.5 * MIN_REFUSED_S
"""A removed member is offered for at least this long at the end of a run, whatever the recovery timeout."""


class MemberRefused(CapsizeError):
    """The leader refused to add a member until the time was over, and for `MIN_REFUSED_S` or longer."""


def is_refusal(error: BaseException | None) -> bool:
    """Return whether the system answered a request, and refused it. A timeout that a server reports is no answer.

    An adapter's error may wrap the answer, as its cause. A DefiniteError that wraps an OSError reached no server.

    >>> is_refusal(HttpStatusError(503, "etcdserver: unhealthy cluster")), is_refusal(TimeoutError())
    (True, False)
    """
    if isinstance(error, HttpStatusError):
        return error.status != 504 and "timed out" not in str(error.body)
    if isinstance(error, DefiniteError | NotDone):
        return not is_unreachable(error)
    return error is not None and is_refusal(error.__cause__)


class ClusterAdmin:
    """Sends requests to one cluster. Safe from any thread; every request has a time limit."""

    def __init__(self, cluster: Cluster, *, timeout_s: float = 30.0, waiter: Waiter | None = None) -> None:
        self._waiter = waiter or Waiter()
        self.timeout_s = max(timeout_s, MIN_TIMEOUT_S)
        """How long the system may refuse a removed member after all faults are healed."""
        self.system = cluster.system
        self.refused_additions: dict[str, str] = {}
        """For each node whose last request to be added was answered with a refusal, that answer."""
        self.unanswered_removals: set[str] = set()
        """Nodes with a removal whose outcome is unknown: it may take effect at any later time."""
        self.member_answers = MemberAnswers()
        self.gives_up: Callable[[], bool] = bool
        """Returns whether no change of members is worth waiting for: the test has failed, or has no leader for good."""
        self.away = frozenset[str]()
        """The nodes in a long outage. They get no requests: one may hang, or claim to lead, for all that time."""
        self.groups = cluster.groups
        self._elections: dict[str | None, Elections] = {}
        self._aimed = threading.local()
        self._cluster = cluster
        self._hooks = cluster.system.capabilities()
        self._lock = threading.Lock()
        self._writes = itertools.count(FIRST_WRITE)
        self._led: dict[str | None, list[str]] = {}
        """The last leaders of each group, the latest last."""

    def has(self, hook: str) -> bool:
        """Return whether the adapter has an optional hook."""
        return hook in self._hooks

    def node(self, name: str) -> Node:
        """Return the node called `name`."""
        return self._cluster.node(name)

    def system_of(self, name: str) -> System:
        """Return the adapter for the hooks of this node; see `Cluster.system_of`."""
        return self._cluster.system_of(self.node(name))

    def forgets(self, names: Iterable[str]) -> str:
        """Return why one of these nodes would lose its state in a restart, as its system documents; or ""."""
        return next(filter(None, (self.system_of(name).forgets(self.node(name)) for name in names)), "")

    # -- status ------------------------------------------------------------------------------------------------
    @property
    def group(self) -> str | None:
        """The Raft group that this thread's questions about leaders and statuses mean. Each fault has its thread."""
        aimed: str | None = getattr(self._aimed, "group", None)
        return aimed or self._cluster.main_group

    def aim_at(self, group: str | None) -> None:
        """Set `group` for this thread; None for the main group."""
        self._aimed.group = group

    @property
    def elections(self) -> Elections:
        """The elections that were seen in `group`."""
        return self._elections.setdefault(self.group, Elections())

    def leader(self, timeout_s: float = 1.0) -> tuple[str | None, int | None]:
        """Return the leader and its term, or (None, None). Waits `timeout_s` for nodes that hang."""
        if "status" not in self._hooks:
            return None, None
        node, term = self._cluster.leader(timeout_s, without=self.away, group=self.group)
        name = node.name if node else None
        self.elections.note(name, term)
        with self._lock:
            led = self._led.get(self.group, [])
            if name is not None and led[-1:] != [name]:
                self._led[self.group] = [*led[-3:], name]
        return name, term

    def old_leader(self, leader: str | None) -> str | None:
        """Return the last leader before `leader`, the current one."""
        with self._lock:
            return next((name for name in reversed(self._led.get(self.group, [])) if name != leader), None)

    def statuses(self, timeout_s: float = 1.0, *, without: Collection[str] = ()) -> Mapping[str, NodeStatus]:
        """Return the status of all nodes that respond in time."""
        statuses = self._cluster.statuses(timeout_s, without=self.away.union(without), group=self.group)
        return {name: status for name, status in statuses.items() if status is not None}

    def recent_statuses(self) -> Mapping[str, NodeStatus]:
        """Return the statuses that the nodes gave within the last second, without asking them."""
        since_ns, polls = time.monotonic_ns() - RECENT_NS, self._cluster.last_polls.copy()
        recent = {name: poll for name, poll in polls.items() if poll.return_ns >= since_ns and name not in self.away}
        statuses = {name: in_group(poll.status, self.group) for name, poll in recent.items()}
        return {name: status for name, status in statuses.items() if status is not None}

    def last_index(self, *, without: Collection[str] = ()) -> Mapping[str, int]:
        """Return a lower bound of each last log index: some systems report only what is committed or applied."""
        ends = {
            name: [status.last_index, status.commit_index, status.applied_index]
            for name, status in self.statuses(without=without).items()
        }
        known = {name: [index for index in indexes if index is not None] for name, indexes in ends.items()}
        return {name: max(indexes) for name, indexes in known.items() if indexes}

    def voters(self) -> tuple[str, ...] | None:
        """Return the voters according to the leader, or None if there is no leader, or the system does not report them.

        Other nodes may lag behind, so they are asked only if the system does not report its leader.
        """
        if "members" not in self._hooks or self.group != self._cluster.main_group:
            return self.groups.voters(self.group) if self.groups.are_named else None
        for through in self._answering():
            if "status" in self._hooks and through.name != self.leader()[0]:
                return None
            if (voters := self._members(through)) is not None:
                return voters
        return None

    def accounts(self) -> Mapping[str, tuple[str, ...]]:
        """Return the voters according to each node that responds. Some nodes may lag behind."""
        named = {node.name: self._members(node) for node in (self._answering() if self.has("members") else ())}
        return {name: voters for name, voters in named.items() if voters is not None}

    def _members(self, through: Node) -> tuple[str, ...] | None:
        try:
            return tuple(self.system_of(through.name).members(through))
        except Exception as error:  # a client call
            log.debug("%s does not list its members: %s", through.name, error)
            return None

    def _answering(self) -> Iterator[Node]:
        """Yield the nodes that may respond, the leader first."""
        leader, _ = self.leader()
        names = sorted(self.statuses(), key=lambda name: name != leader) if "status" in self._hooks else []
        for name in names or [node.name for node in self._cluster.nodes]:
            yield self._cluster.node(name)

    def log_path(self, name: str) -> str:
        """Return the path of the node's log file on the node."""
        node = self.node(name)
        return f"{node.log_dir}/{self._cluster.command(node).log}"

    # -- upgrades ----------------------------------------------------------------------------------------------
    def is_upgraded(self, name: str) -> bool:
        """Return whether `name` has the options of `--then`."""
        return name in self._cluster.upgraded

    def switch(self, name: str, *, upgraded: bool) -> None:
        """Give the stopped node the options of `--then`, or the first ones again."""
        self._cluster.switch(self.node(name), upgraded=upgraded)

    def command(self, name: str) -> Command:
        """Return how `name` starts next time."""
        return self._cluster.command(self.node(name))

    def release(self, name: str) -> str:
        """Return the release that `name` reports, without a leading "v"; "" if it does not."""
        try:
            return (
                self.system_of(name).release(self.node(name)).strip().removeprefix("v") if self.has("release") else ""
            )
        except Exception as error:  # a client call: the node may be starting
            log.debug("%s does not report its release: %s", name, error)
            return ""

    def changes_release(self) -> bool:
        """Return whether an upgraded node must report another release than before."""
        programs = [system.provenance for system in (self.system, self._cluster.then) if system is not None]
        return self.has("release") and len({program.release for program in programs if program} - {None}) == 2

    # -- requests ----------------------------------------------------------------------------------------------
    def remove(self, name: str, *, within_s: float = 5.0) -> None:
        """Remove `name` from the voters, and wait for the reply, which proves that the removal is committed.

        The list of members proves nothing: nodes use a new configuration before it is committed, and it may be rolled
        back. Raises the error of the last attempt.
        """
        self._through_others(name, lambda through: self.remove_through(through, name), lambda: False, within_s)

    def remove_through(self, through: Node, name: str) -> None:
        """Ask one node, once, to remove `name`. Raises what the hook does."""
        try:
            with self.member_answers.request(name, votes=False, via=through.name):
                self.system_of(name).remove_member(through, self.node(name))
        except Exception as error:  # a client call
            if not is_refusal(error):
                self.unanswered_removals.add(name)
            raise

    def add_through(self, through: Node, name: str) -> None:
        """Ask one node, once, to add `name`. Raises what the hook does."""
        with self.member_answers.request(name, votes=True, via=through.name):
            self.system_of(name).add_member(through, self.node(name))

    def committed_voters(self) -> tuple[str, tuple[str, ...]] | None:
        """Commit a write; return the only leader, and the voters that it names then. None if one of these fails."""

        def leaders() -> list[str]:
            return [name for name, status in self.statuses().items() if status.role == "leader"]

        if not (self.has("status") and self.can_write() and self.group == self._cluster.main_group):
            return None
        if len(before := leaders()) != 1:
            return None
        try:
            self.write(before[0])
        except Exception:  # a client call
            return None
        voters = self._members(self.node(before[0]))
        return (before[0], voters) if voters and leaders() == before else None

    def wipe(self, name: str) -> None:
        """Delete the data of a removed node. It stays down until a request to add it is accepted."""
        self._cluster.emptied.add(name)
        self.node(name).wipe()

    def is_emptied(self, name: str) -> bool:
        """Return whether `name` was wiped, and not added again."""
        return name in self._cluster.emptied

    def add(self, name: str, *, within_s: float = 10.0, voting: bool = True) -> None:
        """Add `name` to the cluster, and wait until it votes; without `voting`, only until a request is accepted.

        Raises MemberRefused, or else the error of the last attempt. Only the leader's answers count: other nodes may
        refuse because they know no leader, or are learners. If the system does not report its leader, any node's do.
        """
        refusals: list[tuple[float, Exception]] = []
        """The times and errors of the leader's last answers, as long as all of them were refusals."""

        def votes() -> bool:
            voters = self.voters() if voting else None
            return voters is not None and name in voters

        def ask(through: Node) -> None:
            try:
                self.add_through(through, name)
            except Exception as error:  # a client call
                leader = self.leader()[0] if self.has("status") else through.name
                counts = through.name == leader and through.name != name
                if counts and is_refusal(error):
                    refusals.append((self._waiter.now_s(), error))
                elif counts or leader is None:
                    refusals.clear()
                raise
            refusals.clear()
            if voting and not votes():
                raise CapsizeError(f"{name} is not a voter yet")

        self.refused_additions.pop(name, None)
        try:
            self._through_others(name, ask, votes, within_s)
        except Exception:
            if self._is_over():  # the system did not get its time
                refusals.clear()
            if refusals:
                self.refused_additions[name] = in_words(refusals[-1][1])
            if refusals and refusals[-1][0] - refusals[0][0] >= MIN_REFUSED_S:
                answer = refusals[-1][1]
                wrapped = answer.__cause__ if isinstance(answer, AdapterError) else None
                raise MemberRefused(str(wrapped or answer)) from answer
            raise
        self._cluster.emptied.discard(name)

    def _through_others(
        self, name: str, ask: Callable[[Node], object], done: Callable[[], bool], within_s: float
    ) -> None:
        """Send a request through one node after the other, `name` last, until one succeeds or it is `done`."""
        deadline = self._waiter.now_s() + within_s
        while not done():
            last: Exception | None = None
            for through in sorted(self._answering(), key=lambda node: node.name == name):
                try:
                    ask(through)
                    return
                except Exception as error:  # a client call: another node, or a later attempt, may succeed
                    last = error
                    if self._waiter.now_s() >= deadline or self._is_over():
                        raise
            if self._waiter.now_s() >= deadline or self._is_over():
                raise last or CapsizeError("no node responds")
            self._waiter.sleep(AGAIN_S, "a change of members")

    def _is_over(self) -> bool:
        return self._waiter.is_cancelled or self.gives_up()

    def listed_by(self, name: str, *, only_learners: bool = False) -> tuple[str, ...]:
        """Return the voters and learners according to `name`; none if it does not answer."""
        node, system = self.node(name), self.system_of(name)
        try:
            voters = () if only_learners else system.members(node)
            return (*voters, *(system.learners(node) if self.has("learners") else ()))
        except Exception as error:  # a client call
            log.debug("%s does not list its members: %s", name, error)
            return ()

    # -- recoveries --------------------------------------------------------------------------------------------
    def is_mixed(self) -> bool:
        """Return whether some nodes are upgraded, and others are not."""
        return 0 < len(self._cluster.upgraded) < len(self._cluster.nodes)

    def has_used_disk(self, name: str) -> bool:
        """Return whether a node has written to its data disk since the cluster's first request.

        Earlier writes do not count: a server may put only a lock file there.
        """
        since_s = self._cluster.first_request_s or 0.0
        return self.node(name).disk.was_written(time.monotonic() - since_s)

    def can_write(self) -> bool:
        """Return whether the workload has a spare object."""
        return self._cluster.probe_requests.change(1) is not None

    def write(self, name: str) -> None:
        """Change the workload's spare object through a new client of `name`; raises what the client does."""
        number = next(self._writes)
        change = self._cluster.probe_requests.change(number)
        if change is None:
            raise CapsizeError("the workload has no change that its load would not notice")
        node, serving = self.node(name), self._cluster.client_nodes
        client = self.system.client(node if node in serving else serving[0], READY_PROCESS + number)
        with contextlib.closing(BoundedClient(client, WRITE_S)) as bounded:
            bounded.open()
            bounded.invoke(change)

    def force_alone(self, name: str) -> None:
        """Make the next start of the stopped node a cluster of one."""
        self._forget_past()
        self.system_of(name).force_alone(self.node(name))

    def backup(self, name: str) -> bytes:
        """Take a backup through `name`."""
        return self.system_of(name).backup(self.node(name))

    def restore(self, name: str, backup: bytes) -> None:
        """Give `name` the state of the backup."""
        self._forget_past()
        self.system_of(name).restore(self.node(name), backup)

    def _forget_past(self) -> None:
        self.member_answers.is_over = True
        for elections in list(self._elections.values()):
            elections.forget_terms()

    def allow_start(self, names: Iterable[str]) -> None:
        """Let wiped nodes start, as the founders of a new cluster."""
        self._cluster.emptied.difference_update(names)

    @contextlib.contextmanager
    def without_clients(self) -> Generator[None]:
        """Let the requests of all clients fail in this block; after an error, for good."""
        self._cluster.is_restoring = True
        yield
        self._cluster.is_restoring = False

    def wait_ready(self) -> None:
        """Wait until a new cluster is set up and takes writes; raises AdapterError if it does not."""
        self._cluster.wait_ready()

    # -- further requests --------------------------------------------------------------------------------------
    def snapshot(self, name: str) -> None:
        """Ask `name` to take a snapshot."""
        self.system_of(name).snapshot(self.node(name))

    def shape_messages(self, shapes: Mapping[str, LinkQuality] | None = None) -> Mapping[str, Sequence[int]]:
        """Lose, delay or duplicate messages of some types; return how many were sent and changed, by type."""
        return self.system.shape_messages(shapes)

    def transfer(self, leader: str, to: str) -> None:
        """Ask `leader` to transfer its leadership to `to`."""
        self.system_of(leader).transfer_leadership(self.node(leader), self.node(to))

    def arm(self, name: str, failpoint: str, action: str) -> None:
        """Arm a failpoint on `name`."""
        self.system_of(name).arm(self.node(name), failpoint, action)
