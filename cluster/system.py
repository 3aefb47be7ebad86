"""The base class of adapters: an adapter tells capsize how to install, start and use one system.

Write `name`, `install`, `command` and `client`. All other hooks are optional: `capabilities` finds those that a class
has. `choice` and `number` read options.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, cast

from capsize.cluster.client import Client
from capsize.cluster.hook_table import HOOK_TABLE
from capsize.cluster.known_bugs import KnownBug
from capsize.cluster.link_quality import LinkQuality
from capsize.cluster.node import Command, Node
from capsize.cluster.roles import Role, are_roles
from capsize.config import DEFAULT_FAULTS, FaultProfile
from capsize.errors import UsageError

if TYPE_CHECKING:
    from capsize.cluster.fetch.sources import Program

MAP_WORKLOADS = ("register", "large", "kv", "append", "counter", "set", "lock")
"""Built-in workloads that any map can run, and that do not rely on a timeout."""
LIBFAKETIME = "libfaketime"
"""In `refuses`: the server ignores that library. It gets no `time-rate`, and other clock faults only from the vDSO."""
NO_CLOCK_IN_GO: Mapping[str, str] = {
    LIBFAKETIME: "its server is a Go program, which reads the clock without the C library, and so without libfaketime"
}
"""The result of `refuses` for a server that is written in Go."""


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """A node's own view of its state (evidence level L1); None for what the system does not report."""

    node: str
    role: str | None = None
    """leader, follower, candidate …"""
    term: int | None = None
    vote: str | None = None
    leader: str | None = None
    commit_index: int | None = None
    applied_index: int | None = None
    last_index: int | None = None
    base_index: int | None = None
    """The last log index that a snapshot has replaced."""
    term_lags: bool = False
    """Whether `term` comes from the last applied entry, so that a new leader may still report an old term."""
    wrong: str = ""
    """A promise that the adapter saw the system break since the last status, as `name-of-the-anomaly: sentence`."""
    observations: tuple[Mapping[str, Any], ...] = ()
    """The latest things that the adapter's own monitors saw through this node, as JSON objects with a `kind`.

    The history records each one once, and `checker/cluster/observations.py` checks them."""
    groups: Mapping[str, GroupStatus] | None = None
    """For a system with several Raft groups: the status of each replica on this node, by the name of its group.

    It replaces the role, term and indexes above. A node outside every group gives {}."""


@dataclass(frozen=True, slots=True)
class GroupStatus(NodeStatus):
    """A node's view of one of its Raft groups (docs/reference/hooks.md)."""

    voters: Sequence[str] = ()
    """The names of the voting nodes. If no node names them, all nodes that report the group vote."""
    needs: Sequence[str] = ()
    """The other groups that must have a quorum before this one owes service, such as that of the metadata."""


@dataclass(frozen=True, slots=True)
class Library:
    """The Raft library of a system, for the simulator (docs/how-to/simulate-a-library.md)."""

    core: str
    """The command that starts its driver."""
    settings: Mapping[str, str] = field(default_factory=dict[str, str])
    """Settings of the driver, where the system uses the library in one way only. Unknown ones are ignored."""


@dataclass(frozen=True, slots=True)
class RareState:
    """A state that many runs never reach, with a pattern that detects it and settings that cause it."""

    seen: str
    """A regular expression: it matches in a node's log or trace, or in the history, if the run reached the state."""
    options: Mapping[str, str] = field(default_factory=dict[str, str])
    faults: tuple[str, ...] = ()
    """Faults that reach it; () if any load does."""
    workload: str = ""
    """The only workload that reaches it; "" for any."""


class System(ABC):
    """One system under test. Run a subclass with `--system module:Class`, or install it in `capsize.systems`."""

    name: str = ""
    options: dict[str, str] = {}  # noqa: RUF012 (name -> one-line description; shown by `capsize list systems`)
    drawn: Mapping[str, Sequence[str]] = {}
    """Option -> values that hunts choose, the default first. The system must keep its promises with each of them."""
    states: Mapping[str, RareState] = {}
    """States that many runs never reach, by the note for a run that missed one: "no follower installed a snapshot".

    Faults are also injected when a node's log shows such a state. The rarest comes first.
    """
    moments: Sequence[str] = ()
    """Regular expressions for log lines of further moments that trigger faults, such as the end of an election."""
    start_timeout_s: float = 0.0
    """How long the cluster may take to start on a busy machine; it has at least 30 s, and two `election_s`.

    A restarted node has as long. 0: three times `--recovery-timeout`.
    """
    rejoin_s: float = 0.0
    """How long a node may need to take part again after a fault, such as until the halves of a split cluster merge."""
    stop_grace_s: float = 3.0
    """How long a server may take to end after SIGTERM, at the end of a run.

    0: it is killed at once, because its logs and data are complete at any time.
    """
    election_s: float = 3.0
    """How long an election may take. A leader that is cut off stays so until another one leads, but not longer.

    If the adapter sets it, a majority that works must serve after three such times, but has at least 5 s. If not, it
    has three times `--recovery-timeout` (docs/explanation/verdicts.md).
    0: the fault lasts for its random duration, with or without a new leader, and stalls under faults are not checked.
    """
    survives_partial_partitions: bool = False
    """Whether a connected majority serves although another node reaches only some of its nodes.

    See docs/explanation/verdicts.md.
    """
    survives_stalled_disks: bool = False
    """Whether a majority with working disks serves although another node's disk hangs, even the leader's."""
    moves_votes: bool = False
    """Whether it gives the vote of one node to another by itself, as go-dqlite does when a voter is lost.

    Its nodes must still agree on the voters in the end, and have as many as at the start.
    """
    client_routes: bool = False
    """Whether the client library chooses the node for each request itself, as the libraries of sharded stores do.

    The node of an operation is then only the one that its client was given, and capsize blames no node for an answer.
    """
    main_group: str = ""
    """Of several Raft groups, the one that `members`, `snapshot` and the other hooks mean; "" for the first by name."""
    lacks: frozenset[str] = frozenset()
    """Operations that its clients do not support. `register` works without "cas"; other workloads may be refused."""
    has: frozenset[str] = frozenset()
    """Further operations that its own clients support, for workloads such as `broadcast` and `kafka`.

    "create": a `cas` that expects None writes only if the key does not exist. `register` then sends such requests.
    """
    isolation: str = ""
    """The isolation level that its transactions promise; "" if it has no transactions.

    See docs/reference/transactions.md.
    """
    lock_lease_s: float = 0.0
    """The lease of the locks of its own clients: some clients of the workload `lock` then keep one for longer.

    They send `acquire` with a number of seconds as the value (docs/reference/workloads.md). 0: its locks have no lease.
    """
    time_may_jump: bool = False
    """Whether nothing in its tests relies on a timeout that outlasts the run.

    Hunts then skip time, and also shift the wall clocks of Go and static programs (docs/reference/faults.md).
    """
    durable: bool = False
    """Whether an acknowledged write is on the disks of a majority, by its own promise (docs/explanation/disks.md)."""
    deduplicates_requests: bool = False
    """Whether it applies a command only once, if that arrives several times with the same `request_id`.

    Commands then carry an id, and capsize sends some of them again (docs/reference/client-protocol.md).
    """
    restores_online: bool = False
    """Whether `restore` needs a running cluster. capsize then starts an empty one, and calls it for its leader only."""
    downgrades: str = ""
    """When an upgraded node may go back to the options that it started with (the fault `downgrade`).

    "always"; "series": if the first two numbers of `version` stay; "settings": if `version` stays; "": never.
    """
    election_log: str = ""
    """The name of the node's log, if etcd's Raft library writes its lines there: then its elections are checked.

    The server must have one Raft group only.
    """
    revisions: bool = False
    """Whether each answer about a key names in `meta["revision"]` its last change, by a number that only grows.

    Answers must then be up to date, also those to reads.
    """
    synced_files: Mapping[str, str] = {}
    """Patterns of files that the system must sync before it goes on -> what they hold, such as "its term and vote".

    Paths are relative to the data disk, such as `data/…`. `*` matches any text, also with slashes
    (docs/explanation/disks.md).
    """
    alarms: Mapping[str, str] = {}
    """Regular expressions for log lines with which a node reports that its own data is wrong -> what they say.

    For instance {"checksum mismatch": "an entry of its log is damaged"}. A sound system never logs them.
    """
    known_bugs: Sequence[KnownBug] = ()
    """Bugs that its releases are known to have. An anomaly that matches one says so.

    See docs/how-to/ignore-known-bugs.md.
    """
    libraries: Mapping[str, str] = {}
    """The Raft libraries that it embeds -> their versions, such as {"github.com/hashicorp/raft": "1.7.3"}.

    Their known bugs then apply. capsize reads this from Go programs by itself, unless they are in an image.
    """
    one_founder: bool = False
    """Whether the first node founds the cluster alone. The others then start one by one, once it takes writes."""
    first_node: int = 1
    """The number of its first node: 1 gives n1, n2 …"""
    node_names: tuple[str, ...] = ()
    """The names of its nodes, if they are not numbered: those of the containers that are copied."""
    only_on: str = ""
    """The only backend on which it runs; "" for any."""
    node_count: int = 0
    """The only possible number of nodes; 0 for any."""
    roles: Mapping[str, Role] = {}
    """Its kinds of nodes, such as controllers and brokers. Nodes get them in this order; they set `node_count`."""
    workloads: tuple[str, ...] = ()
    """The workloads of a hunt, unless `--workload` names one; () for all that its clients support.

    Its clients have the operations of these workloads, whether `has` names them or not.
    """
    unfair: Mapping[str, str] = {}
    """What a fault does or needs, or a way to shape links -> why such faults only run if `--faults` names them.

    For instance {"restarts": "it keeps its state in memory"}.
    """
    same_ports: bool = False
    """Whether its servers can advertise another host than the one on which they listen, but no other port.

    On the local backend, `node.reach(port, frm=…)` then has the port of `node.listen`, on `node.advertised_host`.
    """
    direct_ports: tuple[str, ...] = ()
    """Ports at which nodes reach each other without the local backend's proxy (UDP). Link faults leave them open."""
    image: str = ""
    """The Docker image of the nodes, made from capsize's own; "" for that one. `prepare` may set it.

    In a TOML file it may be any image.
    """
    container: Mapping[str, Any] = {}
    """Additional `HostConfig` arguments (docker-py) for its containers; `prepare` may set them."""
    provenance = cast("Program | None", None)  # not annotated: those attributes are keys of a TOML file
    """The tested program and its source, for run.json; `prepare` may set it."""
    planned_hooks = frozenset[str]()  # not annotated either
    """The optional hooks that the run's faults will call, so that `prepare` can fetch what only they need."""
    default_faults: Sequence[tuple[str, ...]] | FaultProfile = DEFAULT_FAULTS
    """The faults of a run without `--faults`: from each group, the first one that is possible.

    A `FaultProfile` also says how to schedule them.
    """
    if_ended: str = ""
    """Advice for the user if every process ends before the cluster is ready."""
    left_out: Mapping[str, str] = {}
    """Optional hook -> why this adapter does not have it; shown when a fault or a check needs it."""

    def __init_subclass__(cls, **arguments: Any) -> None:
        super().__init_subclass__(**arguments)
        if are_roles(cls.roles) and cls.roles:  # the loader explains a wrong value
            cls.node_count = sum(role.count for role in cls.roles.values())

    def __init__(self, **options: Any) -> None:
        self.chosen = options

    def prepare(self) -> None:
        """Download or build on this machine what `install` will upload. Called once, before there are nodes.

        Raise AdapterError with one line if that fails.
        """
        return

    @abstractmethod
    def install(self, node: Node) -> None:
        """Upload the system's files and configuration to `node`. Called once for each node.

        An upgrade calls it again, with the options of `--then`, on the stopped node: it must leave the data alone.
        """

    @abstractmethod
    def command(self, node: Node) -> Command:
        """Return the command that starts the system on `node`."""

    @abstractmethod
    def client(self, node: Node, process: int) -> Client:
        """Return a new client for `node`, not opened yet. `process` is the number of its logical process."""

    nodes: tuple[Node, ...] = ()
    """All nodes of the cluster, in order; set before `install`."""

    # -- optional ------------------------------------------------------------------------------------------------
    def set_up_cluster(self, node: Node) -> None:
        """Make one cluster of the empty, running nodes; `node` is the first one that clients talk to.

        Called after the first start, and whenever all nodes start without data. If it raises, capsize calls it again.
        """
        raise NotImplementedError

    def status(self, node: Node) -> NodeStatus:
        """Request the current status of `node`; raise any exception if it does not answer."""
        raise NotImplementedError

    def group_of(self, node: Node, key: Any) -> str | None:
        """Return the name of the Raft group that holds `key` now, or would hold it; None if that is unknown.

        `node` has just given a status. capsize asks again while a key is in use, so keys may move.
        """
        raise NotImplementedError

    def release(self, node: Node) -> str:
        """Ask the running server of `node` for its release, such as "3.6.17"; raise anything if it does not answer."""
        raise NotImplementedError

    def unchecked(self) -> Mapping[str, str]:
        """Return the adapter's own checks that did not run: what they check -> why not. Called at the end of a run.

        For instance {"that leases last": "no node granted a lease"}. The verdict has a note for each.
        """
        return {}

    def traces(self, node: Node) -> tuple[str, ...]:
        """Return the names of event traces in the node's log directory (evidence level L3)."""
        return ()

    def refuses(self, backend: str) -> Mapping[str, str]:
        """Return capabilities of `backend` that do not work with this system: capability -> why.

        For instance {"network": "…"} if its nodes cannot connect through the local backend's proxy.
        """
        return {}

    def _workloads_without_timeouts(self) -> Collection[str]:
        """Return the built-in workloads for which a built-in system has `time_may_jump`, unlike its subclasses."""
        return ()

    def forgets(self, node: Node) -> str:
        """Return why a restart of `node` would lose its state now, as documented; "" if it would not.

        capsize then skips faults that restart nodes, even if `--faults` names them.
        """
        return ""

    def own_client(self, workload: str, node: Node, process: int) -> Client | None:
        """Return a client with native operations for this workload, not opened yet; None to use `client`.

        By default, capsize builds sets, queues and locks from `read` and `cas` (docs/reference/workloads.md).
        The client must also answer the workload's probes, which are writes by default.
        """
        return None

    def transfer_leadership(self, leader: Node, to: Node) -> None:
        """Ask `leader` to hand over leadership to `to`; do not wait for the result."""
        raise NotImplementedError

    def members(self, node: Node) -> tuple[str, ...]:
        """Return the names of the voting members, as `node` knows them."""
        raise NotImplementedError

    def learners(self, node: Node) -> tuple[str, ...]:
        """Return the names of the members without a vote, as `node` knows them."""
        raise NotImplementedError

    def add_member(self, through: Node, node: Node) -> None:
        """Ask the running node `through` to add `node` as a voter; must end in time.

        `node` is running, or capsize starts it afterwards. It keeps its data directory.
        Raise DefiniteError only if the change can never take effect.
        """
        raise NotImplementedError

    def remove_member(self, through: Node, node: Node) -> None:
        """Ask the running node `through` to remove `node` from the voters; must end in time.

        Return only after the removal is committed: the nemesis may delete `node`'s data next.
        Raise DefiniteError only if the change can never take effect.
        """
        raise NotImplementedError

    def snapshot(self, node: Node) -> None:
        """Ask `node` to take a snapshot and truncate its log now."""
        raise NotImplementedError

    def force_alone(self, node: Node) -> None:
        """Make the next start of the stopped `node`, and only that one, a cluster of one member with its data.

        The other nodes are lost for good. capsize removes those that `node` still lists, and adds them again, empty.
        Without `add_member` it only starts them: they must then join by themselves, and not found another cluster.
        """
        raise NotImplementedError

    def backup(self, node: Node) -> bytes:
        """Take a backup through the running `node`, and return it; raise anything if that fails.

        It must hold every write that was acknowledged before the call. capsize asks the leader, if it knows one.
        """
        raise NotImplementedError

    def restore(self, node: Node, backup: bytes) -> None:
        """Make `node` a member of a new cluster of all nodes, with the state that `backup` holds.

        Called for every node, while all are stopped and have no data; but see `restores_online`.
        """
        raise NotImplementedError

    def shape_messages(self, shapes: Mapping[str, LinkQuality] | None = None) -> Mapping[str, Sequence[int]]:
        """Lose, delay or duplicate messages of exactly these types on every link; None changes nothing.

        Return, for each type, how many messages were sent since the last change, and how many of them were affected.
        """
        raise NotImplementedError

    def failpoints(self) -> Mapping[str, str]:
        """Return the points in the code at which a node can crash or pause: name -> one line of description."""
        raise NotImplementedError

    def arm(self, node: Node, failpoint: str, action: str) -> None:
        """Make `node` do `action` ("crash", "pause", …) when it next reaches `failpoint`; "off" undoes it."""
        raise NotImplementedError

    def replica(self, node: Node, at: int | None) -> tuple[int, str]:
        """Return the last log index that `node` has applied, and a digest of its state at that index.

        capsize calls it for all nodes after the run: replicas with the same index must have the same digest. `at` is
        the index of another node; a system that keeps old states should answer for that index.
        """
        raise NotImplementedError

    def dump_log(self, node: Node) -> tuple[Mapping[str, Any], ...]:
        """Return the log entries of the stopped node, oldest first, as `{"index", "term", …}` (evidence level L2)."""
        raise NotImplementedError

    def library(self) -> Library:
        """Return the driver of the system's Raft library, to simulate it alone; build it if necessary.

        It must have the version that the tested server uses. Options in `drawn` do not change it. Raise AdapterError
        with one line if it is unavailable.
        """
        raise NotImplementedError

    def has_own_client(self, workload: str) -> bool:
        """Return whether `own_client` has a client for this workload; True if that depends on the node."""
        no_node: Any = None
        try:
            return self.own_client(workload, no_node, 0) is not None
        except Exception:  # it needs a real node
            return True

    def capabilities(self) -> frozenset[str]:
        """Return the optional hooks this adapter overrides, by name."""
        return frozenset(name for name in OPTIONAL if getattr(type(self), name) is not getattr(System, name))


OPTIONAL = tuple(name for name, row in HOOK_TABLE.items() if row.capability)
"""The optional hooks, in the order they are listed."""


def why_without(system: System, hooks: Iterable[str]) -> str:
    """Return the adapter's reasons for not having these hooks; "" if it gives none."""
    return "; ".join(dict.fromkeys(system.left_out[hook] for hook in hooks if hook in system.left_out))


def open_ports(system: System, backend: str) -> str:
    """Return a warning that link faults miss some ports of the system; "" if they reach all."""
    if backend != "local" or not system.direct_ports:
        return ""
    ports = ", ".join(system.direct_ports)
    return f"link faults leave {ports} connected: local has no proxy for UDP; docker and ssh cut every port"


def clients_have(system: System, operation: str) -> bool:
    """Return whether `has` names the operation; False if a subclass has replaced `client`, but not `has`."""
    for cls in type(system).__mro__:
        if "has" in vars(cls) or "client" in vars(cls):
            return "has" in vars(cls) and operation in system.has
    return False


def library_arguments(name: str, system: System) -> tuple[str, ...]:
    """Return the arguments of `capsize simulate` for the library of the system called `name` on the command line.

    Settings that hunts choose do not change the library, so they are left out.
    """
    chosen = [f"{option}={value}" for option, value in sorted(system.chosen.items()) if option not in system.drawn]
    return ("--system", name, *(word for pair in chosen for word in ("--opt", pair)))


def choice(options: Mapping[str, Any], name: str, among: Sequence[str]) -> str:
    """Return the value of an option (`--opt name=value`), which must be one of `among`; the first is the default.

    >>> choice({"reads": "stale"}, "reads", ("linearizable", "serializable"))
    Traceback (most recent call last):
    capsize.errors.UsageError: --opt reads: 'stale' is not possible; expected linearizable or serializable
    """
    value = str(options.get(name, among[0]))
    if value not in among:
        *others, last = among
        expected = f"{', '.join(others)} or {last}" if others else last
        raise UsageError(f"--opt {name}: {value!r} is not possible; expected {expected}")
    return value


def number(options: Mapping[str, Any], name: str, default: int, *, least: int, most: int) -> int:
    """Return the value of an option as an integer from `least` to `most`.

    >>> number({"heartbeat_ms": "50"}, "heartbeat_ms", 100, least=1, most=10_000)
    50
    """
    value = options.get(name, default)
    try:
        whole = int(value)
    except TypeError, ValueError:
        raise UsageError(f"--opt {name}: {value!r} is not a whole number; expected {least} to {most}") from None
    if not least <= whole <= most:
        raise UsageError(f"--opt {name}: {whole} is out of range; expected {least} to {most}")
    return whole
