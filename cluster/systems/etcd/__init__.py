"""The adapter for etcd. It is also an example of a complete adapter: read `install`, `command` and `client` first.

The class tells capsize how to install etcd on a node, how to start it, and how to read its status. `client.py` sends
the operations of the workloads, through etcd's JSON gateway. Everything after `client` is optional: each further hook
makes more faults or checks possible (docs/reference/hooks.md).
"""

import contextlib
import itertools
import json
import subprocess
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cached_property
from http.client import HTTPException
from pathlib import Path
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.fetch.executables import why_unfit
from capsize.cluster.fetch.platforms import this_machine
from capsize.cluster.fetch.versions import is_older, is_release, version_option
from capsize.cluster.node import Command, Node
from capsize.cluster.protocols.http_client import HttpClient, HttpStatusError, get_json
from capsize.cluster.simulated_libraries import etcd_raft
from capsize.cluster.system import MAP_WORKLOADS, NO_CLOCK_IN_GO, Library, NodeStatus, RareState, System, choice, number
from capsize.cluster.systems import releases
from capsize.cluster.systems.etcd import backups, flags
from capsize.cluster.systems.etcd.bugs import KNOWN_BUGS
from capsize.cluster.systems.etcd.client import EtcdClient
from capsize.cluster.systems.etcd.expiry_client import ExpiryClient, FirstRevisions
from capsize.cluster.systems.etcd.gateway import Gateway
from capsize.cluster.systems.etcd.lock import EtcdLockClient
from capsize.cluster.systems.etcd.monitors import LeaseMonitor, Monitor, WatchMonitor, list_unchecked
from capsize.cluster.systems.etcd.spec_clients import SPEC_CLIENTS
from capsize.cluster.systems.logged_snapshots import LoggedSnapshots
from capsize.errors import AdapterError, DefiniteError

__all__ = ["Etcd", "EtcdClient"]

REFUSED, NOT_FOUND = 400, 404
FIRST_MEMBER_S = 3.0
CATCH_UP_ENTRIES = 5000
"""How many log entries before a snapshot etcd keeps by default, for slow followers."""
MAX_PADDING = 100
"""etcd takes a Raft snapshot only after `snapshot_count` entries. Up to this many, the hook `snapshot` adds them."""
SAVED_SNAPSHOT = rb'"msg":"(?:saved|applied) snapshot(?: to disk)?"'
SNAPSHOT_INDEX = SAVED_SNAPSHOT + rb'.*"(?:incoming-leader-)?snapshot-index":(\d+)'


class Etcd(System):
    """etcd: a release, or any binary by path, URL or image."""

    name = "etcd"
    durable = True
    election_log = "node.log"
    downgrades = "series"  # an older series must be announced to the cluster first
    stop_grace_s = 0.0  # its followers take 1 s, its leader longer
    isolation = "strict-serializable"
    has = frozenset({"create", "watch"})
    options = {  # noqa: RUF012
        "version": "3.7.5, another release, 3.4 (Debian's), docker://IMAGE, or a path or URL of a binary or archive",
        "reads": "linearizable; serializable: one member's local data, which may be stale; or compared: local data, "
        "confirmed by a transaction",
        "rewrites": "off, or on: every second write deletes all keys and writes them again, in one transaction",
        "refusals": "off, or on: every third write is in a transaction that etcd must reject",
        "learner_update": "on, or off: the address of a new learner is set again before it is promoted",
        "value_kb": "pad each value to this size in kilobytes, default 0",
        "fsync": "on, or off: acknowledge writes before they are on disk (3.5; to see what power loss then does)",
        "heartbeat_ms": "the leader's heartbeat interval, default 100",
        "election_ms": "the election timeout, default 1000",
        "snapshot_count": "committed entries between two snapshots, default 10000; as many older ones, up to 5000, are "
        "kept for slow followers",
        "raft": "for `capsize hunt` and `simulate`: the release or folder of the raft library that an own binary uses",
        "lease_s": "how long a lock outlives a lost client, default 2; 0: locks have no lease and never expire",
    }
    known_bugs = KNOWN_BUGS
    left_out = {  # noqa: RUF012
        **dict.fromkeys(("failpoints", "arm"), "released etcd has no failpoints"),
        "restore": "it needs etcdutl, which releases have from 3.5 on; put it beside a binary of your own",
    }
    states = {  # noqa: RUF012
        "no follower installed a snapshot": RareState("applied snapshot", {"snapshot_count": "20"}, ("remove-member",)),
        "no node took a snapshot": RareState("saved snapshot", {"snapshot_count": "20"}),
    }
    moments = ("became leader at term", "finished scheduled compaction", '"added member"')
    drawn = {  # noqa: RUF012
        "snapshot_count": ("10000", "40", "20"),
        "election_ms": ("1000", "500"),
        "refusals": ("off", "on"),
        "rewrites": ("off", "on"),
        "learner_update": ("on", "off"),
    }

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.version = version_option(options, "3.7.5")
        self.reads = choice(options, "reads", ("linearizable", "serializable", "compared"))
        self.rewrites = choice(options, "rewrites", ("off", "on")) == "on"
        self.refusals = choice(options, "refusals", ("off", "on")) == "on"
        self.updates_learners = choice(options, "learner_update", ("on", "off")) == "on"
        self.value_kb = number(options, "value_kb", 0, least=0, most=500)
        self.fsync = choice(options, "fsync", ("on", "off")) == "on"
        self.heartbeat_ms = number(options, "heartbeat_ms", 100, least=1, most=10_000)
        self.election_ms = number(options, "election_ms", 1000, least=5 * self.heartbeat_ms, most=50_000)
        # A follower waits for one to two timeouts before it stands for election.
        self.election_s = max(System.election_s, 3 * self.election_ms / 1000)
        self.snapshot_count = number(options, "snapshot_count", 10_000, least=1, most=10_000_000)
        self.lock_lease_s = self.lease_s = number(options, "lease_s", 2, least=0, most=3600)
        self._gateway = Gateway()
        self._snapshots = LoggedSnapshots(SNAPSHOT_INDEX, SAVED_SNAPSHOT)
        self._first_revisions = FirstRevisions()
        self._is_monitored = True
        self._load_checks_leases = False
        self._monitors: dict[str, tuple[Monitor, ...]] = {}
        self._turns: dict[int, Iterator[int]] = {}
        """Process -> the count of its requests. It outlives a client, because each failure ends one."""
        self._begun = False
        """Whether the first member serves its peers, or has had time to."""
        self._joining: dict[str, str] = {}
        """New member -> the --initial-cluster that it must start with."""
        self._learners: dict[str, bool] = {}
        """Members that capsize added and that do not vote yet -> whether a request to change that had no answer."""
        self._forced: dict[str, int | None] = {}
        """Member that was forced to go on alone -> the pid of its last process before that."""
        self._members: dict[str, str] = {}
        """Member id -> node name, learnt from each node's status."""
        self._entries: dict[str, tuple[str, Sequence[str]]] = {}
        """Node name -> its --name and peer URLs in etcd's list of members, where a new member has no name."""

    def binary(self) -> Path:
        """Return the path of the server on this machine; downloads or builds it if necessary."""
        self.provenance = releases.etcd(self.version)
        return self.provenance.path

    def prepare(self) -> None:
        self.binary()
        self._has_etcdutl = releases.has_etcdutl(self.version)  # only now is it known for a URL
        if "restore" in self.planned_hooks:
            releases.etcdutl(self.version)

    def capabilities(self) -> frozenset[str]:
        hooks = super().capabilities()
        return hooks if self._has_etcdutl else hooks - {"restore"}

    @cached_property
    def _has_etcdutl(self) -> bool:
        return releases.has_etcdutl(self.version)

    @cached_property
    def catch_up_flag(self) -> tuple[str, ...]:
        """The flag that makes etcd keep fewer entries for slow followers, so that they need a snapshot.

        Its name depends on the release. Old releases have no such flag and always keep 5000 entries.
        """
        if self.snapshot_count >= CATCH_UP_ENTRIES:
            return ()
        for flag in ("--snapshot-catchup-entries", "--experimental-snapshot-catchup-entries"):
            if self._accepts(f"{flag}={self.snapshot_count}"):
                return (f"{flag}={self.snapshot_count}",)
        return ()

    def _accepts(self, flag: str) -> bool:
        """Return whether the server knows a flag. A node tries it if the server cannot run on this machine."""
        if why_unfit(self.binary(), this_machine()):
            node = self.nodes[0]
            node.upload(self.binary(), f"{node.install_dir}/etcd-asked", mode=0o755)  # it may run another release
            return node.run([f"{node.install_dir}/etcd-asked", flag, "--version"]).code == 0
        try:
            argv = [str(self.binary()), flag, "--version"]
            return subprocess.run(argv, capture_output=True, timeout=10, check=False).returncode == 0
        except OSError, subprocess.SubprocessError:
            return False

    def install(self, node: Node) -> None:
        node.upload(self.binary(), f"{node.install_dir}/etcd", mode=0o755)
        node.run(["mkdir", "-m", "700", f"{node.data_dir}/etcd"])  # the mode that etcd's packages use

    def _let_one_begin(self, node: Node) -> None:
        """Return when the member that all others ask first serves its peers, at most 3 s later.

        A new member first asks the others, in the order of their URLs, whether it is in their cluster. It waits 1 s for
        each that listens, but does not serve yet: five that start at the same moment would do nothing for 4 s.
        """
        first = min(self.nodes, key=_peer_url)
        deadline = time.monotonic() + FIRST_MEMBER_S
        while node is not first and not self._begun and (left_s := deadline - time.monotonic()) > 0:
            try:
                get_json(first.listen("peer"), "/version", timeout_s=left_s)
                break
            except OSError, DefiniteError, HTTPException:
                time.sleep(0.01)
        self._begun = self._begun or node is not first

    def command(self, node: Node) -> Command:
        self._let_one_begin(node)
        self._snapshots.note_start(node)
        client = _url(node.listen("client"))
        settings = {
            "--name": node.name,
            "--data-dir": f"{node.data_dir}/etcd",
            "--listen-peer-urls": _url(node.listen("peer")),
            "--initial-advertise-peer-urls": _peer_url(node),
            "--listen-client-urls": client,
            "--advertise-client-urls": client,
            "--initial-cluster": self._joining.get(node.name, ",".join(map(_member, self.nodes))),
            "--initial-cluster-token": "capsize",
            "--initial-cluster-state": "existing" if node.name in self._joining else "new",
            "--heartbeat-interval": str(self.heartbeat_ms),
            "--election-timeout": str(self.election_ms),
            "--snapshot-count": str(self.snapshot_count),
            "--logger": "zap",
            "--log-outputs": "stderr",
        }
        argv = [f"{node.install_dir}/etcd", *itertools.chain(*settings.items()), *self.catch_up_flag]
        if self._starts_alone(node):
            argv.append("--force-new-cluster")
        env = {"ETCD_BCRYPT_COST": "4"}  # the least; by default, logins would take most of the CPU
        if is_older(self.version, "3.5"):
            env["ETCD_UNSUPPORTED_ARCH"] = "arm64"  # else it exits on arm64
        return Command(tuple(argv if self.fsync else [*argv, "--unsafe-no-fsync"]), env)

    def client(self, node: Node, process: int) -> Client:
        turns = self._turns.setdefault(process, itertools.count(process))
        return EtcdClient(
            node, reads=self.reads, refusals=self.refusals, rewrites=self.rewrites, turns=turns, value_kb=self.value_kb
        )

    def own_client(self, workload: str, node: Node, process: int) -> Client | None:
        if workload == "etcd-expiry":
            self._load_checks_leases = True
            return ExpiryClient(node, self._gateway, self._end_monitoring, self._first_revisions)
        if workload in SPEC_CLIENTS:
            return SPEC_CLIENTS[workload](node, self._gateway, opened=self._end_monitoring)
        if workload != "lock" or not self.lease_s:
            return None
        return EtcdLockClient(node, EtcdClient(node), ttl_s=self.lease_s)

    def refuses(self, backend: str) -> Mapping[str, str]:
        return NO_CLOCK_IN_GO

    def _workloads_without_timeouts(self) -> Collection[str]:
        """Not its own classes: their leases and tokens must outlast the run."""
        return (*MAP_WORKLOADS, "queue", "watch", "txn-append", "txn-register", "bank")

    def status(self, node: Node) -> NodeStatus:
        base_index = self._base_index(node)  # first, or it might be newer than the applied index
        try:
            answer = self._gateway.post(node, "maintenance/status", {})
        except HttpStatusError as error:
            if error.status != NOT_FOUND:
                raise
            advice = "add `enable-grpc-gateway: true` to its configuration file"
            raise AdapterError(f"etcd's HTTP gateway is off; {advice}") from None
        me, leader = str(answer["header"]["member_id"]), str(answer.get("leader", "0"))
        self._members[me] = node.name
        return NodeStatus(
            node.name,
            role="leader" if leader == me else "follower",
            term=int(answer["raftTerm"]),
            term_lags=True,  # etcd updates the term when it applies an entry, but the leader at once
            leader=self._members.get(leader),
            commit_index=int(answer["raftIndex"]),
            applied_index=int(answer["raftAppliedIndex"]),
            base_index=base_index,
            observations=self._poll_monitors(node),
        )

    def _base_index(self, node: Node) -> int | None:
        """Return None unless the hook `snapshot` moves this index, because the fault `snapshot` would wait for that."""
        is_moved = self.snapshot_count <= MAX_PADDING and type(self).snapshot is Etcd.snapshot
        return self._snapshots.base_index(node) if is_moved else None

    def release(self, node: Node) -> str:
        return str(self._gateway.post(node, "maintenance/status", {})["version"])

    def _poll_monitors(self, node: Node) -> tuple[Mapping[str, Any], ...]:
        """Return the latest observations of the lease and the watch that are kept open through this node."""
        if not self._is_monitored:
            return ()
        if node.name not in self._monitors:
            watch = WatchMonitor(node)
            self._monitors[node.name] = (watch, LeaseMonitor(node)) if self.lease_s else (watch,)
        return tuple(observation for monitor in self._monitors[node.name] for observation in monitor.poll())

    def _end_monitoring(self) -> None:
        """Leave the cluster to a workload that lists all leases, or that locks out clients without a login."""
        self._is_monitored = False
        self._stop_monitors()

    def _stop_monitors(self) -> None:
        for name in list(self._monitors):
            for monitor in self._monitors.pop(name, ()):
                monitor.stop()

    def unchecked(self) -> Mapping[str, str]:
        if self._load_checks_leases:
            return {}
        if not self._is_monitored:
            return dict.fromkeys((LeaseMonitor.check, WatchMonitor.check), "this workload needs the cluster for itself")
        reasons = list_unchecked(monitor for of_node in self._monitors.values() for monitor in of_node)
        return reasons if self.lease_s else {**reasons, LeaseMonitor.check: "--opt lease_s=0 switches leases off"}

    def transfer_leadership(self, leader: Node, to: Node) -> None:
        target = self.status(to)
        ids = {name: member for member, name in self._members.items()}
        body = {"targetID": ids[target.node]}
        self._gateway.post(leader, "maintenance/transfer-leadership", body, timeout_s=5.0)

    def library(self) -> Library:
        core = etcd_raft(self.binary(), instead=str(self.chosen.get("raft", "")), released=is_release(self.version))
        return Library(core, {"check_quorum": "true", "async_writes": "false", "retry_reads": "never"})

    # -- members -------------------------------------------------------------------------------------------------
    def members(self, node: Node) -> tuple[str, ...]:
        voters = [self._shown_name(member) for member in self._listed(node) if not member.get("isLearner")]
        return tuple(name for name in voters if name not in self._learners)

    def learners(self, node: Node) -> tuple[str, ...]:
        return tuple(self._shown_name(member) for member in self._listed(node) if member.get("isLearner"))

    def _shown_name(self, member: Mapping[str, Any]) -> str:
        return self._node_name(member) or f"unknown member {int(member['ID']):x}"

    def add_member(self, through: Node, node: Node) -> None:
        """Add a node as a learner, which gets the data before it votes; once it runs, make it a voter."""
        name = node.name
        members = self._listed(through, linearizable=True)
        member = {self._node_name(member): member for member in members}.get(name)
        if member is None:
            self._add_learner(through, node)
        elif name in self._learners or member.get("isLearner"):
            if name not in self._learners:  # the answer to the request that added it was lost
                self._learners[name] = False
                self._joining[name] = self._initial_cluster(members)
            if node.process().alive:
                self._promote(through, name, member)

    def _add_learner(self, through: Node, node: Node) -> None:
        name = node.name
        _, urls = self._entries.get(name, ("", [_peer_url(node)]))
        learner = {} if is_older(self.release(through), "3.4") else {"isLearner": True}
        answer = self._gateway.post(through, "cluster/member/add", {"peerURLs": urls, **learner}, timeout_s=5.0)
        self._joining[name] = self._initial_cluster(answer["members"])
        if learner:
            self._learners[name] = False
        if learner and self.updates_learners:
            update = {"ID": answer["member"]["ID"], "peerURLs": urls}  # a new address must not make it a voter
            self._gateway.post(through, "cluster/member/update", update, timeout_s=5.0)

    def _initial_cluster(self, members: Sequence[Mapping[str, Any]]) -> str:
        """Return the --initial-cluster of a server that joins these members."""
        entries = [self._entries[name] for member in members if (name := self._node_name(member))]
        return ",".join(f"{name}={url}" for name, urls in entries for url in urls)

    def _promote(self, through: Node, name: str, member: Mapping[str, Any]) -> None:
        """Make a learner a voter. Raises HttpStatusError if it lacks data, or if etcd does not know it as a learner."""
        try:
            self._gateway.post(through, "cluster/member/promote", {"ID": str(member["ID"])}, timeout_s=5.0)
        except Exception as error:
            refused = isinstance(error, HttpStatusError) and error.status == REFUSED
            if not refused or member.get("isLearner") or not self._learners[name]:
                self._learners[name] = self._learners[name] or not refused
                raise
            # An earlier request without an answer took effect.
        del self._learners[name]

    def remove_member(self, through: Node, node: Node) -> None:
        members = self._listed(through)
        if node.name not in map(self._node_name, members):  # `through` may not know yet that the node has returned
            members = self._listed(through, linearizable=True)
        for member in members:
            if self._node_name(member) == node.name:
                self._learners.pop(node.name, None)
                body = {"ID": str(member["ID"])}
                self._gateway.post(through, "cluster/member/remove", body, timeout_s=5.0)

    def joined(self, node: Node, command: Command) -> Command:
        if self._starts_alone(node):
            return flags.forced(command)
        members = self._joining.get(node.name)
        return flags.joining(command, members) if members else command

    def data_folder(self, command: Command) -> str:
        return flags.data_folder(command)

    def impossible(self, command: Command) -> Mapping[str, str]:
        return flags.impossible(command)

    def _listed(self, node: Node, *, linearizable: bool = False) -> Sequence[Mapping[str, Any]]:
        """Return etcd's list of members, with learners. Before 3.5 it may be stale even with `linearizable`."""
        body = {"linearizable": True} if linearizable else {}
        answer = self._gateway.post(node, "cluster/member/list", body, timeout_s=2.0)
        return list(answer.get("members", ()))

    def _node_name(self, member: Mapping[str, Any]) -> str | None:
        """Return the node of a member, found by its address: before its first start it has no name in etcd."""
        urls: Sequence[str] = member.get("peerURLs", ())
        own = {_peer_url(peer): peer.name for peer in self.nodes}
        own |= {url: name for name, (_, known) in self._entries.items() for url in known}
        node = next((own[url] for url in urls if url in own), None) or self._by_id(str(member["ID"]))
        if node is not None:
            name, _ = self._entries.get(node, (node, ()))
            self._entries[node] = (member.get("name") or name, urls)
        return node

    def _by_id(self, member: str) -> str | None:
        """Return the node with this id by its status: users' own servers have addresses that capsize did not choose."""
        for peer in self.nodes if member not in self._members else ():
            with contextlib.suppress(Exception):  # this node is down
                self.status(peer)
        return self._members.get(member)

    # -- recoveries ----------------------------------------------------------------------------------------------
    def force_alone(self, node: Node) -> None:
        self._forced[node.name] = node.process().pid
        self._forget_cluster()

    def _starts_alone(self, node: Node) -> bool:
        return node.name in self._forced and node.process().pid == self._forced[node.name]

    def backup(self, node: Node) -> bytes:
        return backups.save(node, self._gateway)

    def restore(self, node: Node, backup: bytes) -> None:
        self._forget_cluster()
        members = ",".join(map(_member, self.nodes))
        backups.restore(node, backup, releases.etcdutl(self.version), peer_url=_peer_url(node), members=members)

    def _forget_cluster(self) -> None:
        """Forget what was true of the lost cluster: its logins and leases are gone, and its revisions come again."""
        self._gateway.forget_logins()
        self._stop_monitors()
        self._learners.clear()

    # -- snapshots and replicas ----------------------------------------------------------------------------------
    def snapshot(self, node: Node) -> None:
        """Compact the history of all keys, except for the newest change, and defragment the database.

        `replica` still needs the newest change: etcd 3.5.1 returns no hash for the compacted revision itself. With a
        small `snapshot_count`, also add entries that change nothing, until etcd takes a Raft snapshot.
        """
        before = self._base_index(node)
        revision = int(self._gateway.post(node, "maintenance/status", {})["header"]["revision"])
        with contextlib.suppress(HttpStatusError):  # already compacted, perhaps through another node
            self._gateway.post(node, "kv/compaction", {"revision": str(revision - 1), "physical": True}, timeout_s=5.0)
        self._gateway.post(node, "maintenance/defragment", {}, timeout_s=10.0)
        for _ in range(0 if before is None else self.snapshot_count + 1):
            if self._base_index(node) != before:
                return
            self._gateway.post(node, "maintenance/alarm", {"action": "GET"}, timeout_s=5.0)  # it goes through the log

    def replica(self, node: Node, at: int | None) -> tuple[int, str]:
        """Return revision `at` (or the newest) and etcd's hash of all keys and their history up to it (HashKV).

        Members offer this hash to each other on the peer port; the gateway for clients does not have it.
        """
        body = json.dumps({"revision": at or 0}).encode()
        with contextlib.closing(HttpClient(node.reach("peer"), timeout_s=5.0)) as http:
            answer = http.exchange("GET", "/members/hashkv", body)
        digest = f"{answer['hash']} compacted {answer.get('compact_revision', 0)}"
        return at or int(answer["header"]["revision"]), digest

    def dump_log(self, node: Node) -> tuple[Mapping[str, Any], ...]:
        """Return the entries of the write-ahead log, which `wal.py` reads on the node."""
        node.upload(Path(__file__).with_name("wal.py"), f"{node.install_dir}/etcd_wal.py")
        done = node.run([node.python, f"{node.install_dir}/etcd_wal.py", node.data_dir])
        if done.code:
            raise AdapterError(f"{node.name}: cannot read the write-ahead log: {done.err.strip()[-200:]}")
        return tuple(json.loads(done.out))


def _member(node: Node) -> str:
    """Return a node as an item of --initial-cluster: n1=http://…"""
    return f"{node.name}={_peer_url(node)}"


def _url(address: tuple[str, int]) -> str:
    return f"http://{address[0]}:{address[1]}"


def _peer_url(node: Node) -> str:
    return _url(node.reach("peer", frm=node))
