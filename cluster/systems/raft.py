"""The adapter for capsize's own reference Raft (`raft/`). It shows what a system built for testing can offer.

`install` uploads the source, `command` runs it with the node's Python, and `ReferenceClient` sends the operations.
Beyond that, the server has event traces, membership changes, snapshots on request, failpoints, two disk formats to
upgrade between, backups and forced recovery.
"""

import itertools
import json
import time
import zlib
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import capsize.raft
from capsize.cluster.client import Client
from capsize.cluster.node import Command, Node
from capsize.cluster.system import NodeStatus, RareState, System, choice, number
from capsize.config import parse_options
from capsize.errors import AdapterError, DefiniteError, UsageError, no_such
from capsize.history.operation import Invocation, Reply, freeze, thaw
from capsize.raft import quirks
from capsize.raft.runtime.client import NotDone, RaftClient, Unknown
from capsize.raft.runtime.recovery import FORCE_ALONE, RESTORE

TRACE = "trace.jsonl"
CATCH_UP_S = 3.0
FIRST_ELECTION_MS = 250
"""Servers on one busy machine need up to 200 ms to reach each other."""
ELECTION_ROUNDS = 5
"""An election may take this many election timeouts."""
BOOTS_PER_INCARNATION = 10_000
"""More than the boots of a node between two wipes. A wiped node counts on from here, so it reuses no message id."""

ACTIONS = {"crash": "kill", "pause": "stop", "error": "error", "off": ""}
"""Action at a failpoint -> the server's own name for it."""

FAILPOINTS = {
    "before_append": "before entries are written to the log and sent",
    "after_append": "after entries are written to the log file, before they are synced and sent",
    "after_fsync": "after a batch of writes is durable, before messages that depend on it are sent",
    "before_send": "before messages to other nodes are sent",
    "before_reply": "before answers to clients are sent",
    "before_meta_write": "before term or vote are written",
    "after_meta_write": "after term or vote are durable",
    "before_vote_persist": "after the node decided to vote, before the vote is on disk",
    "after_vote_persist": "after a vote is durable, before the candidate gets it",
    "before_truncate": "before conflicting entries at the end of the log are removed",
    "after_truncate": "after conflicting entries are removed, before new ones are written",
    "before_snapshot_rename": "after a snapshot is written and synced, before it gets its final name",
    "after_snapshot": "after a snapshot is durable, before the log is truncated",
    "before_compact": "before the log is truncated up to a snapshot",
    "after_compact": "after the log is truncated up to a snapshot",
}
"""The failpoints of `capsize.raft.persistence.failpoints`."""
SETTINGS_PER_NODE = (
    "election_timeout_ms", "heartbeat_ms", "append_max", "snapshot_every", "disk_stall_ms", "apply_delay_ms",
    "lease_reads", "pre_vote", "protect_leader", "check_quorum", "parallel_append",
)  # fmt: skip
"""The options that `own_settings` may change for one node."""
ROUGH_NETWORK = {"loss": 0.03, "doubled": 0.2, "late": 0.2, "late_ms": [20, 400]}
STYLES: Mapping[str, Mapping[str, str]] = {
    "plain": {},
    "logged-reads": {"quirk": "reads.through_log"},
    "paper": {"pre_vote": "off", "check_quorum": "off", "protect_leader": "off"},
    "batches": {"quirk": "messages.batched"},
    "bare": {"status": "role"},
}
"""Common kinds of servers, as options. A test that works on one of them may miss its state on another."""
STATUS_FIELDS = ("role", "term", "vote", "leader", "commit_index", "applied_index", "last_index", "base_index")
READS = frozenset({"get", "read"})
NEEDS_HOOKS = {
    "members": {"status"},
    "learners": {"status"},
    "add_member": {"status"},
    "remove_member": {"status"},
    "force_alone": {"status", "add_member"},
}
"""Hook -> the hooks that it cannot work without, if a quirk takes them away."""


@dataclass(frozen=True, slots=True)
class Past:
    """What has happened to a node, as far as its configuration depends on it."""

    wipes: int = 0
    era: int = 0
    """How many forced recoveries and restores its cluster has had."""
    members: tuple[str, ...] | None = None
    """The voters when it rejoined empty; None if it is a founder of its cluster."""
    removed_by: int = 0
    """Its removal is not after this index."""

    def config(self) -> dict[str, Any]:
        """Return the content of the node's second configuration file, which no option changes."""
        config: dict[str, Any] = {"boots_before": BOOTS_PER_INCARNATION * self.wipes, "era": self.era}
        if self.members is not None:
            config |= {"members": list(self.members), "votes_from": self.removed_by}
        return config


def _past_path(node: Node) -> str:
    return f"{node.install_dir}/{node.name}-past.json"


class ReferenceRaft(System):
    """All of Raft as the paper describes it, optionally with injected bugs (mutants) or harmless quirks."""

    name = "raft"
    durable = True
    deduplicates_requests = True
    downgrades = "always"
    isolation = "strict-serializable"
    options = {  # noqa: RUF012
        "fsync": "on, or off: writes count as durable without fsync, and a power failure loses them",
        "disk_format": "1, or 2: the format of new log records and snapshots; for upgrades (--then disk_format=2)",
        "mutant": "bugs to plant, comma-separated (capsize list mutants)",
        "quirk": "behaviour that is unusual and correct, comma-separated (capsize list quirks)",
        "style": "plain, logged-reads, paper (no pre-vote or check of the quorum), batches or bare: sets other options",
        "status": "the fields that the status has, e.g. role,term; by default all",
        "election_timeout_ms": "the range for random election timeouts, default 300-600",
        "heartbeat_ms": "the leader's heartbeat interval, default 50",
        "trace": "on, or off: do not record the nodes' events",
        "append_max": "the most entries in one AppendEntries request, default 128",
        "snapshot_every": "applied entries between two snapshots, default 10000; 0: never",
        "disk_stall_ms": "a leader steps down if its disk stalls for longer, default 1000; 0: never",
        "apply_delay_ms": "delay before each entry is applied, default 0",
        "lease_reads": "off, or on: the leader serves reads under a lease",
        "pre_vote": "on, or off: candidates increase the term without a pre-vote",
        "protect_leader": "on, or off: nodes vote although they have a leader",
        "check_quorum": "on, or off: a leader stays leader without contact to a majority",
        "parallel_append": "off, or on: the leader sends entries before they are on its own disk",
        "own_settings": "options that differ for one node, e.g. n2:snapshot_every=5,pre_vote=off",
        "weather": "calm, or rough: messages between nodes are lost, duplicated and reordered",
        "retries": "how many other nodes get a write without an answer again, with the same number; default 0",
    }
    drawn = {  # noqa: RUF012
        "snapshot_every": ("10000", "100", "10"),
        "append_max": ("128", "2"),
        "pre_vote": ("on", "off"),
        "parallel_append": ("off", "on"),
    }

    states = {  # noqa: RUF012
        "no follower installed a snapshot": RareState('"snapshot_installed"', {"snapshot_every": "20"}, ("kill",)),
        "no log was compacted": RareState('"snapshot_taken"', {"snapshot_every": "20"}),
    }

    def __init_subclass__(cls, **arguments: Any) -> None:
        """Take the declaration back if a subclass has clients of its own: they may not pass on the request ids."""
        super().__init_subclass__(**arguments)
        parent = next(base for base in cls.__bases__ if issubclass(base, ReferenceRaft))
        has_own_clients = cls.client is not parent.client or cls.own_client is not parent.own_client
        if has_own_clients and "deduplicates_requests" not in vars(cls):
            cls.deduplicates_requests = False

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        style = STYLES[choice(options, "style", tuple(STYLES))]
        options = {**style, **options, "quirk": f"{style.get('quirk', '')},{options.get('quirk', '')}"}
        self._pasts: dict[str, Past] = {}
        self.disk_format = int(choice(options, "disk_format", ("1", "2")))
        self.fsync = choice(options, "fsync", ("on", "off")) == "on"
        self.status_fields = _status_fields(str(options.get("status", "")))
        self.quirks = _find_quirks(str(options.get("quirk", "")))
        self.without = {hook for quirk in self.quirks for hook in quirk.without}
        """The optional hooks that its quirks take away."""
        self.trace = choice(options, "trace", ("on", "off")) == "on" and "traces" not in self.without
        if not self.trace:
            self.states = {}
        self.mutants = [name for name in str(options.get("mutant", "")).split(",") if name]
        _check_mutants(self.mutants)
        low, _, high = str(options.get("election_timeout_ms", "300-600")).partition("-")
        if not low.isdigit() or not (high or low).isdigit():
            raise UsageError(f"--opt election_timeout_ms: {low}-{high} is not a range; use low-high, e.g. 300-600")
        self.settings: dict[str, Any] = {
            "election_timeout_ms": [int(low), int(high or low)],
            "heartbeat_ms": number(options, "heartbeat_ms", 50, least=1, most=10_000),
            "append_entries_max": number(options, "append_max", 128, least=1, most=100_000),
            "snapshot_every": number(options, "snapshot_every", 10_000, least=0, most=10_000_000),
            "disk_stall_ms": number(options, "disk_stall_ms", 1000, least=0, most=60_000),
            "apply_delay_ms": number(options, "apply_delay_ms", 0, least=0, most=60_000),
            "lease_reads": choice(options, "lease_reads", ("off", "on")) == "on",
            "pre_vote": choice(options, "pre_vote", ("on", "off")) == "on",
            "protect_leader": choice(options, "protect_leader", ("on", "off")) == "on",
            "check_quorum": choice(options, "check_quorum", ("on", "off")) == "on",
            "parallel_append": choice(options, "parallel_append", ("off", "on")) == "on",
        }
        self.own_settings = self._own_settings(options)
        """Node -> its settings, if they differ from `settings`."""
        fixed = {name: value for quirk in self.quirks for name, value in quirk.settings.items()}
        chosen = [self.settings, *self.own_settings.values()]
        longest_ms = max(node["election_timeout_ms"][1] for node in chosen)
        if not self.quirks:  # a quirk declares that itself, or leaves it out as many users do
            self.election_s = max(self.election_s, ELECTION_ROUNDS * longest_ms / 1000)
        every = [settings | fixed for settings in chosen]
        self.survives_partial_partitions = all(node["pre_vote"] and node["check_quorum"] for node in every)
        self.survives_stalled_disks = all(0 < node["disk_stall_ms"] <= 1000 * self.election_s for node in every)
        self.network_conditions = ROUGH_NETWORK if choice(options, "weather", ("calm", "rough")) == "rough" else None
        self.retries = number(options, "retries", 0, least=0, most=10)
        if not 0 < self.settings["heartbeat_ms"] < int(low):
            raise UsageError(f"--opt heartbeat_ms: must be less than the election timeout, {low} ms")
        for quirk in self.quirks:
            for key, value in quirk.declares.items():
                setattr(self, key, value)

    def capabilities(self) -> frozenset[str]:
        broken = {hook for hook, needed in NEEDS_HOOKS.items() if needed & self.without}
        return super().capabilities() - self.without - broken

    def _own_settings(self, options: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
        """Parse `own_settings`: return node -> its settings."""
        node, _, changes = str(options.get("own_settings", "")).partition(":")
        own = parse_options(changes.split(",")) if changes else {}
        for option in own:
            if option not in SETTINGS_PER_NODE:
                raise no_such("setting of a single node", option, SETTINGS_PER_NODE, flag="--opt own_settings")
        return {node: ReferenceRaft(**{**options, "own_settings": "", **own}).settings} if own else {}

    def install(self, node: Node) -> None:
        node.upload(Path(capsize.raft.__file__).parent, f"{node.install_dir}/raft")
        node.upload(json.dumps(self.config(node), indent=1).encode(), self._config_path(node))
        self._set_past(node, self._past(node))

    def config(self, node: Node) -> dict[str, Any]:
        """Return the content of the node's configuration file."""
        for name in self.own_settings:
            if name not in [peer.name for peer in self.nodes]:
                raise no_such("node", name, [peer.name for peer in self.nodes], flag="--opt own_settings")
        peers = {
            peer.name: list(node.listen("raft") if peer.name == node.name else peer.reach("raft", frm=node))
            for peer in self.nodes
        }
        return {
            "node": node.name,
            "listen": list(node.listen("raft")),
            "peers": peers,
            "data_dir": f"{node.data_dir}/raft",
            "trace": f"{node.log_dir}/{TRACE}" if self.trace else None,
            "fsync": self.fsync,
            "disk_format": self.disk_format,
            "mutants": self.mutants,
            "quirks": [quirk.name for quirk in self.quirks],
            "weather": self.network_conditions,
            "first_election_ms": FIRST_ELECTION_MS,
            **self.own_settings.get(node.name, self.settings),
        }

    def _config_path(self, node: Node) -> str:
        """Return a path that depends on the options, so that the command line shows whether a node is upgraded."""
        options = json.dumps(self.chosen, sort_keys=True, default=str)
        return f"{node.install_dir}/{node.name}-{zlib.crc32(options.encode()):08x}.json"

    def command(self, node: Node) -> Command:
        argv = (node.python, "-m", "raft", "--config", self._config_path(node), "--config", _past_path(node))
        return Command(argv, env={"PYTHONDONTWRITEBYTECODE": "1"}, cwd=node.install_dir)

    def client(self, node: Node, process: int) -> Client:
        others = [peer.reach("raft") for peer in self.nodes if peer.name != node.name]
        return ReferenceClient(node, process, others[: self.retries])

    def status(self, node: Node) -> NodeStatus:
        status = self._status(node)
        return NodeStatus(status["node"], **{name: status[name] for name in self.status_fields})

    def traces(self, node: Node) -> tuple[str, ...]:
        return (TRACE,) if self.trace else ()

    # -- administration -----------------------------------------------------------------------------------------
    def transfer_leadership(self, leader: Node, to: Node) -> None:
        self._admin(leader, "transfer", to.name)

    def members(self, node: Node) -> tuple[str, ...]:
        return tuple(self._status(node)["voters"])

    def learners(self, node: Node) -> tuple[str, ...]:
        return tuple(self._status(node)["learners"])

    def remove_member(self, through: Node, node: Node) -> None:
        self._admin(self._leader(through), "remove", node.name)

    def add_member(self, through: Node, node: Node) -> None:
        """Add `node` as a learner and, if it runs, make it a voter once it has caught up (thesis §4.2.1).

        A stopped node first gets a configuration in which it is not a member: it starts as a new server, which must
        neither campaign nor count itself before it was added.
        """
        leader = self._leader(through)
        status = self._status(leader)
        running = node.process().alive
        if not running:
            if node.name in status["voters"]:
                raise NotDone(f"{leader.name} still counts {node.name} as a voter; remove it before it rejoins")
            past = self._past(node)
            self._set_past(node, Past(past.wipes + 1, past.era, tuple(status["voters"]), status["last_index"]))
        if node.name not in [*status["voters"], *status["learners"]]:
            self._admin(leader, "add_learner", node.name)
        deadline = time.monotonic() + CATCH_UP_S
        while running:
            try:
                self._admin(leader, "add_voter", node.name)
                return
            except NotDone:
                if time.monotonic() >= deadline:
                    raise
                time.sleep(0.05)

    def snapshot(self, node: Node) -> None:
        self._admin(node, "snapshot")

    def force_alone(self, node: Node) -> None:
        era = self._past(node).era + 1
        for peer in self.nodes:  # the lost nodes, too: they start again only after `add_member` or `restore`
            self._pasts[peer.name] = replace(self._past(peer), era=era)
        self._set_past(node, Past(self._past(node).wipes, era))
        node.upload(b"", f"{self.config(node)['data_dir']}/{FORCE_ALONE}")

    def backup(self, node: Node) -> bytes:
        with RaftClient(node.reach("raft"), client_id="operator", timeout_s=5.0) as client:
            return client.backup()

    def restore(self, node: Node, backup: bytes) -> None:
        self._set_past(node, Past(self._past(node).wipes + 1, self._past(node).era + 1))
        node.upload(backup, f"{self.config(node)['data_dir']}/{RESTORE}")

    def failpoints(self) -> Mapping[str, str]:
        return FAILPOINTS

    def arm(self, node: Node, failpoint: str, action: str) -> None:
        what, _, count = action.partition("@")
        if what not in ACTIONS:
            raise AdapterError(f"unknown action {what!r}; expected one of {', '.join(ACTIONS)}")
        with RaftClient(node.reach("raft"), client_id="operator", timeout_s=3.0) as client:
            client.failpoint(failpoint, ACTIONS[what] + (f"@{count}" if count else ""))

    def _admin(self, node: Node, action: str, argument: str | None = None) -> None:
        with RaftClient(node.reach("raft"), client_id="operator", timeout_s=5.0) as client:
            client.admin(action, argument)

    def _status(self, node: Node) -> dict[str, Any]:
        with RaftClient(node.reach("raft"), client_id="status", timeout_s=1.0) as client:
            return client.status()

    def _leader(self, through: Node) -> Node:
        """Return the node that `through` knows as leader: only the leader can change the members."""
        name = self._status(through)["leader"]
        for node in self.nodes:
            if node.name == name:
                return node
        raise NotDone(f"{through.name} knows no leader")

    def _past(self, node: Node) -> Past:
        return self._pasts.get(node.name, Past())

    def _set_past(self, node: Node, past: Past) -> None:
        """Keep `past`, and write it to the node for its next start."""
        self._pasts[node.name] = past
        node.upload(json.dumps(past.config(), indent=1).encode(), _past_path(node))


def _check_mutants(names: Sequence[str]) -> None:
    """Raise UsageError for an unknown name."""
    if not names:
        return
    from capsize.raft.mutants import UnknownMutant, find

    try:
        find(names)
    except UnknownMutant as error:
        raise UsageError(f"--opt mutant: {error}") from None


def _status_fields(names: str) -> Sequence[str]:
    """Return the fields of these names, separated by commas, or all. Raises UsageError for an unknown one."""
    fields = [name for name in names.split(",") if name]
    for name in fields:
        if name not in STATUS_FIELDS:
            raise no_such("field of the status", name, STATUS_FIELDS, flag="--opt status")
    return fields or STATUS_FIELDS


def _find_quirks(names: str) -> list[quirks.Quirk]:
    """Return the quirks of these names, separated by commas. Raises UsageError for an unknown one."""
    try:
        return quirks.find([name for name in names.split(",") if name])
    except quirks.UnknownQuirk as error:
        raise UsageError(f"--opt quirk: {error}") from None


class ReferenceClient(Client):
    """One logical process, with a connection to one node. A request without an id gets one of its own session.

    With `--opt retries`, a write without an answer is sent again to `others`, each once, with the same request number:
    the session table prevents that it is applied twice (paper §8). All tries share the client's timeout.
    """

    _opened = itertools.count(1)

    def __init__(self, node: Node, process: int, others: Sequence[tuple[str, int]] = ()) -> None:
        self.name = f"p{process}.{next(self._opened)}"  # a new session each time: request numbers restart
        self.process, self.others = process, others
        self._count = 0
        self.client = RaftClient(node.reach("raft"), client_id=self.name)

    def open(self) -> None:
        self.client.timeout_s = self.timeout_s
        try:
            self.client.open()
        except NotDone as error:
            raise DefiniteError(str(error)) from error

    def invoke(self, op: Invocation) -> Reply:
        self.client.timeout_s = self.timeout_s / (1 + len(self.others))
        if op.request_id is None:
            self._count += 1
            self.client.client_id, seq = self.name, self._count
        else:
            self.client.client_id, seq = f"p{self.process}.{op.request_id.client:x}", op.request_id.seq
        try:
            result, meta = self.client.invoke(op.f, op.key, _argument(op), seq=seq)
        except NotDone as error:
            raise DefiniteError(str(error)) from error
        except (Unknown, OSError) as error:  # a timeout is an OSError, too
            if op.f in READS:
                raise
            result, meta = self._retry(op, seq, error)
            meta = {**meta, "sent_again": True}
        return Reply(freeze(result), {name: freeze(value) for name, value in meta.items()})

    def _retry(self, op: Invocation, seq: int, error: Exception) -> tuple[Any, dict[str, Any]]:
        """Send the write to the other nodes; if one rejects it, the first try may still have succeeded."""
        for address in self.others:
            client = RaftClient(address, client_id=self.client.client_id, timeout_s=self.client.timeout_s)
            with suppress(NotDone, Unknown, OSError), closing(client):
                return client.invoke(op.f, op.key, _argument(op), seq=seq)
        raise error

    def close(self) -> None:
        self.client.close()


def _argument(op: Invocation) -> Any:
    """Return the value of a request. The server stores a dict as an object, so that it comes back as one."""
    return thaw(op.value) if op.f in ("write", "put", "cas") else op.value
