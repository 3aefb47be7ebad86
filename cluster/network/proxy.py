"""The proxy of the local backend: all traffic between nodes goes through it, so that links can be cut without root.

Like the agent, it reads requests on stdin and answers on stdout (`agent/protocol.py`). It ends when stdin ends.

Each port of a node has one address here, which all other nodes use. The kernel tells which node opened a connection
(`callers`). Every connection belongs to two *flows* (`flow`), one for each direction; a fault cuts or shapes a flow.

A cut flow behaves like a network that drops all packets. It passes no data and closes no connection: data waits in the
sender's socket, new connections get no answer, and neither side learns that the other has ended. After the heal the
data arrives, as TCP would send it again. A connection that is closed before its caller is known may come from any node,
so it waits while any flow to its receiver is cut.

In a shaped flow, datagrams are delayed, lost, duplicated, corrupted and reordered. Streams are only delayed and slowed
down, and keep their bytes and order, as with TCP: lost or corrupted data arrives 200 ms later.
"""

import asyncio
import contextlib
import resource
import socket
import sys
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.cluster.agent.protocol import execute, from_line, request
from capsize.cluster.network.callers import CONTROLLER, UNNAMED, Callers
from capsize.cluster.network.flow import Flow, Side, reset_at_close
from capsize.cluster.network.shortcut import ForwardingSelector

if TYPE_CHECKING:  # imported for the first Maelstrom program only
    from capsize.cluster.network.router import Router

MAX_FILES_ON_MACOS = 10_240
"""macOS has no hard limit of open files, but rejects a soft limit above this one."""
Endpoint = tuple[str, int] | str
"""The address of a socket: (host, port), or the path of a Unix socket."""
FLOOD_CONNECTIONS = 16
"""With more connections waiting, those that ended without data are dropped before their caller is searched."""
LATE_PORT_S, RETRY_S = 0.5, 0.02
"""How long a connection waits for a closed port of a running node, and the pause between two tries."""


async def _wait_until_open(forward: Flow, back: Flow) -> bool:
    """Wait until neither flow is cut, as a handshake needs both; return False if one is severed."""
    for flow in (forward, back, forward):
        while flow.cut:
            if flow.severed:
                return False
            opened: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            flow.waiting.append(partial(opened.set_result, None))
            await opened
    return True


def _ended_empty(caller: socket.socket) -> bool:
    """Return whether the other end stopped sending before its first byte. A broken node may do that in a tight loop."""
    try:
        return not caller.recv(1, socket.MSG_PEEK)
    except BlockingIOError:
        return False
    except OSError:
        return True


class Listener:
    """A listening socket that forwards to `target`, a socket of node `to`."""

    def __init__(self, proxy: Proxy, to: str, target: Endpoint, at: Endpoint) -> None:
        self.proxy = proxy
        self.to = to
        self.target = target
        if isinstance(at, str):
            self.listening = socket.socket(socket.AF_UNIX)
            self.listening.bind(at)
            self.listening.listen(512)
        else:
            self.listening = socket.create_server(at, backlog=512)
        self.listening.setblocking(False)
        self.tasks = {asyncio.get_running_loop().create_task(self.accept())}

    async def accept(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                caller, _ = await loop.sock_accept(self.listening)
            except OSError:  # too many open files: try again later
                await asyncio.sleep(1.0)
                continue
            if len(self.tasks) > FLOOD_CONNECTIONS and _ended_empty(caller):
                caller.close()
            else:
                task = loop.create_task(self.join(caller))
                self.tasks.add(task)
                task.add_done_callback(self.tasks.discard)
            await asyncio.sleep(0)  # while connections wait, `sock_accept` lets nothing else run

    async def join(self, caller: socket.socket) -> None:
        """Connect the caller to the target, when both flows are open."""
        loop = asyncio.get_running_loop()
        address = caller.getpeername()
        callers = self.proxy.callers
        frm = callers.known_name(caller) or await loop.run_in_executor(None, callers.name, caller)
        if frm is None or (frm == UNNAMED and _ended_empty(caller)):  # not of this run, or nothing to deliver
            caller.close()
            return
        forward, back = self.proxy.flow(frm, self.to), self.proxy.flow(self.to, frm)
        if not await _wait_until_open(forward, back):
            reset_at_close(caller)
            caller.close()
            return
        near, far = Side(forward), Side(back)
        far.other = near
        await loop.connect_accepted_socket(lambda: near, caller)
        # The caller is accepted already, so it can only be reset. A peer may try again after a refusal, but take a
        # reset for the end of its leader. So wait for a port that opens a moment late, like a slow handshake.
        until = loop.time() + (LATE_PORT_S if frm != CONTROLLER else 0.0)
        while not await self.connect(far, address):
            may_open = loop.time() < until and self.proxy.has_connections(self.to)
            if may_open:
                await asyncio.sleep(RETRY_S)
            if not may_open or not await _wait_until_open(forward, back) or near.descriptor < 0:
                near.drop_connection()
                return
        near.other = far
        near.adjust()
        far.adjust()

    async def connect(self, far: Side, caller: Any) -> bool:
        """Connect `far` to the target; return whether it accepted."""
        loop = asyncio.get_running_loop()
        try:
            if isinstance(self.target, str):
                await loop.create_unix_connection(lambda: far, sock=await self.connect_to_file(self.target, caller))
            else:
                await loop.create_connection(lambda: far, *self.target)
        except OSError:
            return False
        return True

    async def connect_to_file(self, path: str, caller: Any) -> socket.socket:
        """Connect to a Unix socket. The name of our end contains the caller's port, as socket_wrapper(1) expects."""
        end = socket.socket(socket.AF_UNIX)
        end.setblocking(False)
        name = Path(path).with_name(f"T01{caller[1]:04X}") if isinstance(caller, tuple) else None
        try:
            if name is not None:
                end.bind(str(name))
            await asyncio.get_running_loop().sock_connect(end, path)
        except OSError:
            end.close()
            raise
        finally:
            if name is not None:
                name.unlink(missing_ok=True)
        return end


class Datagrams:
    """Forwards datagrams from one node to another, or drops them."""

    def __init__(self, flow: Flow, host: str, target: tuple[str, int]) -> None:
        self.flow = flow
        self.target = target
        self.udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.udp.bind((host, 0))
        self.udp.setblocking(False)
        self.dropped = b""
        """The latest datagram, if a cut has dropped it."""
        asyncio.get_running_loop().add_reader(self.udp, self.receive)

    def receive(self) -> None:
        with contextlib.suppress(BlockingIOError):
            self.forward(self.udp.recv(1 << 16))

    def forward(self, data: bytes) -> None:
        shape = self.flow.shape
        self.dropped = data if self.flow.cut else b""
        if self.flow.cut:
            return
        if shape is None:
            self.deliver(data)
        elif not shape.lost() and not shape.overflows(asyncio.get_running_loop().time()):
            if shape.corrupted():
                return  # the receiver would drop it for its checksum
            loop = asyncio.get_running_loop()
            for _ in range(2 if shape.doubled() else 1):
                loop.call_at(shape.due(loop.time(), len(data)), self.deliver, data)

    def deliver(self, data: bytes) -> None:
        if not self.flow.cut:
            self.udp.sendto(data, self.target)


class Proxy:
    """All flows of one run."""

    def __init__(self, host: str, controller: int) -> None:
        self.host = host
        self.flows: dict[tuple[str, str], Flow] = {}
        self.callers = Callers(controller)
        self.listeners: dict[tuple[Endpoint, Endpoint], Listener] = {}
        self.datagrams: dict[tuple[str, str, int], Datagrams] = {}
        self.router: Router | None = None

    def flow(self, frm: str, to: str) -> Flow:
        if (frm, to) not in self.flows:
            self.flows[frm, to] = Flow(frm, to)
        return self.flows[frm, to]

    def has_connections(self, node: str) -> bool:
        """Return whether the node has an open connection through the proxy, and so runs."""
        sides = (side for flow in self.flows.values() if flow.frm == node for side in flow.sides)
        return any(side.descriptor >= 0 and not side.read_all for side in sides)

    @request()
    def open(self, to: str, target: Endpoint, at: Endpoint = "") -> Endpoint:
        """Return the address that forwards to `target` of node `to`; open it, at `at` or any port, if necessary."""
        ends = target, at or (self.host, 0)
        if any(listener == target for _, listener in self.listeners):  # the target is an address of the proxy already
            return target
        if ends not in self.listeners:
            self.listeners[ends] = Listener(self, to, *ends)
        address: Endpoint = self.listeners[ends].listening.getsockname()
        return address

    @request()
    def open_datagrams(self, frm: str, to: str, target: tuple[str, int]) -> int:
        """Return the port that forwards datagrams from `frm` to `target`; create it if necessary."""
        key = frm, to, target[1]
        if key not in self.datagrams:
            self.datagrams[key] = Datagrams(self.flow(frm, to), self.host, target)
        return int(self.datagrams[key].udp.getsockname()[1])

    @request()
    def has_dropped(self, token: str) -> bool:
        """Return whether this was the latest datagram of a link, and a cut has dropped it."""
        return any(link.dropped == token.encode() for link in self.datagrams.values())

    @request()
    def route(self, node: str, socket: str, trace: str) -> int:
        """Let the Maelstrom program of `node` exchange messages with the others; return the port for its clients."""
        if self.router is None:
            from capsize.cluster.network.router import Router

            self.router = Router(lambda frm, to: self.flow(frm, to).cut, lambda frm, to: self.flow(frm, to).shape)
            self.router.listen(self.host, socket)
        self.router.join(node, trace)
        return self.router.port

    @request()
    def shape_messages(self, shapes: dict[str, dict[str, Any]] | None) -> Mapping[str, Sequence[int]]:
        """Implement `System.shape_messages` for all routed messages."""
        return self.router.shape_messages(shapes) if self.router is not None else {}

    @request()
    def states(self) -> Mapping[str, Sequence[Any]]:
        """Return role and term of each running Maelstrom program, as its messages reveal them (`message_trace.py`)."""
        return self.router.states() if self.router is not None else {}

    @request()
    def cut(self, to: str, frm: list[str], severed: list[str] | None = None) -> None:
        """Cut exactly the flows from the nodes `frm` to `to`, and heal the other flows to it.

        Connections from nodes in `severed` are ended instead, so that no data waits for the heal.
        """
        for name in frm:
            self.flow(name, to)
        for flow in list(self.flows.values()):
            if flow.to == to and flow.frm not in (CONTROLLER, UNNAMED):
                flow.sever(flow.frm in (severed or []))
                flow.set_cut(flow.frm in frm)
        self._cut_unnamed(to)

    @request()
    def cut_controller(self, to: str, cut: bool) -> None:
        """Cut or heal the flow from clients to `to`."""
        self.flow(CONTROLLER, to).set_cut(cut)
        self._cut_unnamed(to)

    def _cut_unnamed(self, to: str) -> None:
        named = (flow for flow in self.flows.values() if flow.to == to and flow.frm != UNNAMED)
        is_any_cut = any(flow.cut for flow in named)
        self.flow(UNNAMED, to).set_cut(is_any_cut)

    @request()
    def count_unnamed(self, to: str) -> int:
        """Return how many connections to `to` wait for a heal because their caller is not known."""
        return len(self.flow(UNNAMED, to).waiting)

    @request()
    def shape(self, to: str, shapes: dict[str, dict[str, Any]], seed: int) -> None:
        """Shape exactly the flows from these nodes to `to`; stop shaping the other flows to it."""
        for name in shapes:
            self.flow(name, to)
        for index, flow in enumerate(self.flows.values()):
            if flow.to == to:
                flow.set_quality(shapes.get(flow.frm), seed + index)

    @request()
    def heal(self) -> None:
        for flow in list(self.flows.values()):
            flow.set_quality(None)
            flow.severed = False
            flow.set_cut(False)
        if self.router is not None:
            self.router.shape_messages({})

    @request()
    def ping(self) -> dict[str, Any]:
        flows = self.flows.values()
        return {
            "passed_bytes": {f"{flow.frm}-{flow.to}": flow.passed_bytes for flow in flows},
            "ends_open": sum(len(flow.sides) for flow in flows),
        }


async def _answer_requests(proxy: Proxy) -> None:
    loop = asyncio.get_running_loop()
    requests = asyncio.StreamReader(limit=1 << 20)
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(requests), sys.stdin)
    while line := await requests.readline():
        sys.stdout.buffer.write(execute(proxy, from_line(line)))
        sys.stdout.buffer.flush()


def serve(host: str, controller: int) -> None:
    """Be the proxy on the address `host`, for the controller with this pid."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    wanted = MAX_FILES_ON_MACOS if most == resource.RLIM_INFINITY else most
    with contextlib.suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, most))  # each connection needs two files
    with asyncio.Runner(loop_factory=lambda: asyncio.SelectorEventLoop(ForwardingSelector())) as runner:
        runner.run(_answer_requests(Proxy(host, controller)))
