"""The adapter for RabbitMQ's quorum queues. Each queue is a Raft group; clients use AMQP with publisher confirms.

Erlang nodes normally find each other through the daemon `epmd`. We replace it by a small module, which gives each node
the addresses of the links to the others. So links can be cut on the local backend, too, and no daemon outlives a run.
Administrative requests go to a node through Erlang's `erl_call`.
"""

import json
import math
import re
from collections.abc import Mapping
from functools import cached_property
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.fetch.debian import installed_from_debian
from capsize.cluster.fetch.sources import Program
from capsize.cluster.fetch.versions import ANOTHER_DEBIAN, require_release, version_option
from capsize.cluster.node import Command, Node
from capsize.cluster.protocols.amqp import AmqpConnection
from capsize.cluster.system import NodeStatus, System, choice, number
from capsize.config import INFREQUENT_FAULTS
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, Value, freeze

PACKAGE = "rabbitmq-server"
COOKIE = "capsize"
READY_QUEUE = "capsize-ready"
TICK_S = 8
RECENT_QUEUES = 8
"""How many queues `status` searches for one that has a leader."""
AT_LEAST_ONCE = "at-least-once"
LINKS = """
-module(capsize_links).
-export([start_link/0, register_node/2, register_node/3, address_please/3, port_please/2, names/1]).
start_link() -> ignore.
register_node(Name, Port) -> register_node(Name, Port, inet).
register_node(_, _, _) -> {ok, erlang:system_time(second) rem 16#7fffffff + 1}.
names(_) -> {ok, []}.
at(Name) -> string:split(os:getenv("CAPSIZE_LINK_" ++ Name, ""), ":").
address_please(Name, _, _) -> case at(Name) of [Host, _] -> inet:getaddr(Host, inet); _ -> {error, nxdomain} end.
port_please(Name, _) -> case at(Name) of [_, Port] -> {port, list_to_integer(Port), 6}; _ -> noport end.
"""
"""The replacement for `epmd`'s client; 6 is the version of the protocol between nodes."""
ERL = """#!/bin/sh
case "$*" in *epmd-starter*) exit ;; esac
export ERL_AFLAGS="${ERL_AFLAGS#-setcookie * }"
exec "${0%/*}/erlexec" "$@" -dist_listen false
"""
"""Replaces `erl`. RabbitMQ calls it to start `epmd`, which is not needed here. Since 3.13 it also starts a helper node
to check whether the others form a cluster yet. The helper must not listen on the server's port. It gets the cookie as
an argument, so the flags must not contain it: Erlang ignores a cookie that is given twice.
"""
NO_LIMIT: Mapping[str, int] = {"x-delivery-limit": -1}
"""Since 4.0, RabbitMQ drops a message that returns to its queue for the 21st time, unless the queue has this argument.
Older servers have no such limit, but would understand -1 as one, and drop every returned message."""
SERVER = (
    "-noinput -s rabbit boot -boot start_sasl +W w +S 2 +sbwt none +sbwtdcpu none +sbwtdio none "
    "-syslog logger [] -syslog syslog_error_logger false -kernel prevent_overlapping_partitions false"
)
"""The arguments of RabbitMQ's own start script, but idle schedulers sleep instead of spinning."""
ALL_ELEMENTS = """
Queue = <<"{queue}">>, {{ok, Record}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, Queue)),
{{ok, _, Leader}} = ra:process_command(amqqueue:get_pid(Record), rabbit_fifo:make_garbage_collection()),
{{ok, Total, _}} = ra:consistent_query(Leader, fun rabbit_fifo:query_messages_total/1),
Found = [rabbit_quorum_queue:peek(<<"/">>, Queue, At) || At <- lists:seq(1, Total)],
Elements = [Payload || {{ok, Message}} <- Found, {{<<"payload", _/binary>>, Payload}} <- Message],
Total = length(Elements),
binary_to_list(iolist_to_binary(["[", lists:join(",", Elements), "]"])).
"""
"""Reads a queue without removing elements; fails while clients have unacknowledged elements.

It first sends a command, because a newly elected leader answered queries without the last elements until it had
committed a command in its own term.
"""


class RabbitMQ(System):
    """RabbitMQ, from Debian, with Erlang and all dependencies."""

    name = "rabbitmq"
    default_faults = INFREQUENT_FAULTS
    durable = True
    start_timeout_s = 180.0
    lacks = frozenset({"read", "get", "write", "cas"})
    options = {  # noqa: RUF012
        "version": "the required version of Debian's package, e.g. 3.10; default: any",
        "confirms": "on, or off: a message counts as enqueued when it is sent, so it may be lost",
        "tick_s": "seconds of silence before a node counts as down, default 8 (RabbitMQ's own default: 60)",
    }

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.version = version_option(options, "")
        self.confirms = choice(options, "confirms", ("on", "off")) == "on"
        self.tick_s = number(options, "tick_s", TICK_S, least=4, most=600)
        if self.tick_s > TICK_S:
            self.election_s = 1.25 * self.tick_s  # Erlang notices a silent node after at most this time
        self.queues: list[str] = []
        """The queues that clients have created, the newest first."""

    def prepare(self) -> None:
        packaged = self.packaged_release
        require_release(self.version or packaged, packaged, f"Debian's {PACKAGE}", ANOTHER_DEBIAN)
        server = installed_from_debian(PACKAGE) / "usr" / "lib" / "rabbitmq"
        self.provenance = Program(server, f"Debian's {PACKAGE}", packaged)

    @cached_property
    def packaged_release(self) -> str:
        """The release in Debian's package, which is downloaded if necessary."""
        return _folder("lib/rabbitmq/lib/rabbitmq_server-*", "").rpartition("-")[2]

    @property
    def queue_arguments(self) -> Mapping[str, str | int]:
        """The arguments for creating a queue."""
        unlimited = int(self.packaged_release.partition(".")[0]) >= 4
        return {"x-queue-type": "quorum", **(NO_LIMIT if unlimited else {})}

    def install(self, node: Node) -> None:
        here = node.install_dir
        node.upload(installed_from_debian(PACKAGE) / "usr" / "lib", f"{here}/lib")
        node.upload(ERL.encode(), f"{_folder('lib/erlang/erts-*', here)}/bin/erl", mode=0o755)
        node.upload(LINKS.encode(), f"{here}/capsize_links.erl")
        node.upload(self._configuration().encode(), f"{here}/rabbitmq.conf")
        node.upload(b"[].", f"{here}/plugins")
        erlang = [f"{name}={value}" for name, value in _erlang(node).items()]
        compile_links = f'{{ok, _}} = compile:file("{here}/capsize_links", [{{outdir, "{here}"}}, report]), halt().'
        done = node.run(
            ["env", *erlang, f"{_folder('lib/erlang/erts-*', here)}/bin/erlexec", "-noinput", "-eval", compile_links],
            timeout_s=100.0,
        )
        if done.code:
            raise OSError(f"{node.name}: {(done.out + done.err).strip()[-300:]}")

    def _configuration(self) -> str:
        """Return the configuration: the first node to get a lock creates the cluster, and the others join it."""
        nodes = [
            f"cluster_formation.classic_config.nodes.{number} = {_name(node)}\n"
            for number, node in enumerate(self.nodes, 1)
        ]
        return (
            "cluster_formation.peer_discovery_backend = classic_config\n"
            f"{''.join(nodes)}cluster_formation.discovery_retry_limit = 2\n"
            f"loopback_users = none\ncluster_partition_handling = pause_minority\nnet_ticktime = {self.tick_s}\n"
        )

    def command(self, node: Node) -> Command:
        here, (host, port), (_, links_port) = node.install_dir, node.listen("client"), node.listen("links")
        links = {peer.name: peer.reach("links", frm=node) for peer in self.nodes}
        home = _folder("lib/rabbitmq/lib/rabbitmq_server-*", here)
        return Command(
            (f"{_folder('lib/erlang/erts-*', here)}/bin/erlexec", *SERVER.split()),
            env={
                **_erlang(node),
                "HOME": node.data_dir,
                "ERL_LIBS": f"{home}/plugins",
                "ERL_AFLAGS": f"-setcookie {COOKIE} -pa {here} -start_epmd false -epmd_module capsize_links "
                f"-erl_epmd_port {links_port} -kernel inet_dist_use_interface {{{host.replace('.', ',')}}}",
                **{f"CAPSIZE_LINK_{name}": f"{at[0]}:{at[1]}" for name, at in links.items()},
                "RABBITMQ_HOME": home,
                "RABBITMQ_PLUGINS_DIR": f"{home}/plugins",
                "RABBITMQ_ENABLED_PLUGINS_FILE": f"{here}/plugins",
                "RABBITMQ_CONFIG_FILE": f"{here}/rabbitmq.conf",
                "RABBITMQ_ADVANCED_CONFIG_FILE": f"{here}/none",
                "RABBITMQ_CONF_ENV_FILE": "/dev/null",
                "RABBITMQ_NODENAME": _name(node),
                "RABBITMQ_USE_LONGNAME": "true",
                "RABBITMQ_NODE_IP_ADDRESS": host,
                "RABBITMQ_NODE_PORT": str(port),
                "RABBITMQ_DIST_PORT": str(links_port),
                "RABBITMQ_ERLANG_COOKIE": COOKIE,
                "RABBITMQ_MNESIA_BASE": node.data_dir,
                "RABBITMQ_LOG_BASE": node.log_dir,
                "RABBITMQ_LOGS": "-",
            },
        ).as_service()

    def client(self, node: Node, process: int) -> Client:
        return QueueClient(self, node)

    def own_client(self, workload: str, node: Node, process: int) -> Client | None:
        return QueueClient(self, node) if workload == "queue" else None

    def status(self, node: Node) -> NodeStatus:
        """Return the leader of the newest queue that has one. Creates a first queue once all nodes run."""
        if not self.queues:
            running = self.evaluate(node, "length(rabbit_nodes:all_running()).")
            if int(running) < len(self.nodes):
                raise LookupError(f"only {running} nodes have joined the cluster so far")
            client = QueueClient(self, node)
            client.open()
            client.make(READY_QUEUE)
            client.close()
        leader = self.evaluate(node, f"{self._leader_expression()} At.")
        name = leader.strip("'").partition("@")[0]
        return NodeStatus(node.name, role="leader" if name == node.name else "follower", leader=name)

    def transfer_leadership(self, leader: Node, to: Node) -> None:
        self.evaluate(
            leader, f"{self._leader_expression()} ok = ra:transfer_leadership({{Name, At}}, {{Name, '{_name(to)}'}})."
        )

    def _leader_expression(self) -> str:
        """Return Erlang code that sets Name and At: the newest queue with a leader, and the leader's node."""
        names = ",".join(f"'%2F_{queue}'" for queue in self.queues[:RECENT_QUEUES])
        return f"{{Name, At}} = hd([Led || Name <- [{names}], {{_, _}} = Led <- [ra_leaderboard:lookup_leader(Name)]]),"

    def evaluate(self, node: Node, expression: str, *, timeout_s: float = 4.0) -> str:
        """Evaluate an Erlang expression on the node; raises OSError if that fails."""
        host, port = node.reach("links")
        tool = f"{_erlang(node)['BINDIR']}/erl_call -c {COOKIE} -r -address {host}:{port}"
        script = f"{tool} -timeout {math.ceil(timeout_s)} -e <<'END'\n{expression}\nEND"
        done = node.run(["sh", "-c", script], timeout_s=timeout_s + 1)
        answer = re.fullmatch(r"\{ok, (.*)\}", done.out.strip(), re.DOTALL)
        if answer is None:
            raise OSError(f"{node.name}: {(done.out or done.err).strip()[:300]}")
        return answer[1]


class QueueClient(Client):
    """One logical process, connected to one node. It creates a queue at its first use."""

    def __init__(self, system: RabbitMQ, node: Node) -> None:
        self.system, self.node = system, node
        self.made: set[str] = set()

    def open(self) -> None:
        self.connection = AmqpConnection(self.node.reach("client"), self.timeout_s)

    def close(self) -> None:
        self.connection.close()

    def make(self, queue: str) -> None:
        """Create the queue, unless this client already did."""
        if queue not in self.made:
            self.connection.declare(queue, **self.system.queue_arguments)
            self.made.add(queue)
            self.system.queues = [queue, *(other for other in self.system.queues if other != queue)]

    def invoke(self, op: Invocation) -> Reply:
        queue = str(op.key)
        match op.f:
            case "enqueue":
                try:
                    self.make(queue)
                except OSError as error:
                    raise DefiniteError(f"nothing was sent: {error}") from error
                self.connection.publish(queue, json.dumps(op.value).encode(), confirmed=self.system.confirms)
                return _reply(None)
            case "dequeue":
                return _reply(self._take(queue))
            case "read":
                return _reply(self._read_all(queue))
            case _:
                raise DefiniteError(f"the RabbitMQ client does not support the operation {op.f!r}")

    def _take(self, queue: str) -> Value:
        """Take the next element. If its acknowledgement gets lost, RabbitMQ delivers it again."""
        try:
            self.make(queue)
            message = self.connection.get(queue)
        except OSError as error:
            raise DefiniteError(f"nothing was taken: {error}") from error
        if message is None:
            return None
        number, body = message
        self.connection.acknowledge(number)
        return freeze(json.loads(body))

    def _read_all(self, queue: str) -> Value:
        self.make(queue)  # an earlier attempt may have failed
        answer = self.system.evaluate(self.node, ALL_ELEMENTS.format(queue=queue), timeout_s=self.timeout_s)
        return freeze(json.loads(json.loads(answer)))


def _reply(result: Value) -> Reply:
    return Reply(result, {"delivery": AT_LEAST_ONCE})


def _folder(pattern: str, under: str) -> str:
    """Return the path below `under` of a package folder whose name contains a version."""
    packages = installed_from_debian(PACKAGE) / "usr"
    return f"{under}/{next(packages.glob(pattern)).relative_to(packages)}"


def _erlang(node: Node) -> Mapping[str, str]:
    """Return the environment that Erlang's start script would set, for the folder on the node."""
    here = node.install_dir
    return {
        "ROOTDIR": f"{here}/lib/erlang",
        "BINDIR": f"{_folder('lib/erlang/erts-*', here)}/bin",
        "EMU": "beam",
        "PROGNAME": "erl",
        "LD_LIBRARY_PATH": _folder("lib/*-linux-gnu*", here),
    }


def _name(node: Node) -> str:
    """Return the node's Erlang name; its host part is never looked up."""
    return f"{node.name}@127.0.0.1"
