"""Finds the servers that run in a folder, and describes how to start such a server as a node.

Several servers are compared: what differs is a node's own, and a list with all their ports is the list of members.
"""

import http.client
import os
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ANSWERS_S = 0.5
ADDRESS = r"((?<![\w.])(?:[\w.]+|\[[\da-f:]*\])?:)?(?<!\d)({})\b"
"""A host, if it stands there, and one of several port numbers."""


@dataclass(frozen=True, slots=True)
class Running:
    """How a server from this folder was started."""

    program: Path
    """The program; the module's folder if `go run` started it."""
    flags: tuple[str, ...]
    """Its flags, with placeholders instead of port numbers."""
    ports: tuple[str, ...]
    description: str
    each_peer: tuple[str, ...] = ()
    """The arguments for another node, with placeholders; () if only one server runs, or none names the others."""


@dataclass(frozen=True, slots=True)
class Server:
    """One process that listens. `ports`: port number -> name."""

    program: Path
    flags: tuple[str, ...]
    ports: Mapping[int, str]
    speaks_http: bool = False

    def named(self, text: str, name: Callable[[str, bool], str]) -> str:
        """Return `text` with `name(port, whether it has a host)` instead of this server's addresses."""
        return re.sub(self._address, lambda match: name(self.ports[int(match[2])], bool(match[1])), text)

    def is_in(self, text: str) -> bool:
        """Return whether `text` has one of this server's ports."""
        return re.search(self._address, text) is not None

    @property
    def _address(self) -> str:
        return ADDRESS.format("|".join(map(str, self.ports)))


def running(here: Path) -> Running | None:
    """Return how the servers from this folder that listen on a port now were started; None if there is none."""
    servers = list(_servers(here))
    same = [server for server in servers if server.program == servers[0].program]
    if not same:
        return None
    same.sort(key=lambda server: min(server.ports))
    first = same[0]
    client = next(port for port, name in first.ports.items() if name == "client")
    what = f"{first.program.name}, which serves {'HTTP' if first.speaks_http else 'no HTTP'} on port {client}"
    if len(same) > 1:
        what = f"{len(same)} servers: {what}"
    flags, each_peer = as_node(same)
    return Running(first.program, flags, tuple(first.ports.values()), what, each_peer)


def as_node(servers: Sequence[Server]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the flags of a node, and the arguments for each peer, from the flags of the servers.

    >>> flags = "--id={0} --cluster=1=http://:9001,2=http://:9002 --listen=:900{0} --data=/tmp/kv{0}"
    >>> one, two = (Server(Path("kv"), tuple(flags.format(n).split()), {9000 + n: "raft"}) for n in (1, 2))
    >>> as_node([one, two])[0]
    ('--id={number}', '--cluster={members}', '--listen={listen.raft}', '--data={data}')
    >>> as_node([one, two])[1]
    ('{peer.number}=http://{peer.raft}',)
    """
    first, *others = servers
    if len({len(server.flags) for server in servers}) > 1:  # they cannot be compared
        others = []
    names_others = [any(other.is_in(flag) for other in others) for flag in first.flags]
    own = ["" if names else _own(first, others, index) for index, names in enumerate(names_others)]
    word = next((flag for flag in own if flag.endswith(("{number}", "{name}"))), "")
    index = own.index(word) if word else 0
    ids = [_last_word(server.flags[index]) if word else "" for server in (first, *others)]
    identity = "{peer.number}" if word.endswith("{number}") else "{peer.name}"

    def of_peer(text: str) -> str:
        """Return an item with the address of one server, for any peer."""
        server, its_id = next(pair for pair in zip((first, *others), ids, strict=True) if pair[0].is_in(text))
        text = server.named(text, lambda name, _: f"{{peer.{name}}}")
        return re.sub(rf"(?<![\w.{{]){re.escape(its_id)}(?![\w.}}])", identity, text) if its_id else text

    flags: list[str] = []
    each_peer: tuple[str, ...] = ()
    for index, flag in enumerate(first.flags):
        items = flag.split(",")
        if not names_others[index]:
            flags.append(own[index])
        elif len(items) > 1:  # a list of members or peers
            each_peer = (of_peer(items[-1]),)
            begins = of_peer(items[0]).removesuffix(each_peer[0])
            flags.append(begins + ("{members}" if first.is_in(flag) else "{peers}"))
        else:  # one flag for each peer
            before = flags.pop() if flag[:1] != "-" and flags and flags[-1][:1] == "-" else ""
            each_peer = (*filter(None, [before]), of_peer(flag))
    return tuple(flags), each_peer


def _own(first: Server, others: Sequence[Server], index: int) -> str:
    """Return a flag of the first server with placeholders for what is its own."""
    flag = first.flags[index]
    named = first.named(flag, lambda name, has_host: f"{{{'listen' if has_host else 'port'}.{name}}}")
    theirs = [server.flags[index] for server in others]
    if named != flag or not theirs or flag in theirs:
        return named
    begins, _, value = flag.rpartition("=")
    begins += "=" if begins else ""
    if "/" in value:
        return f"{begins}{{data}}"
    values = [_last_word(text) for text in (flag, *theirs)]
    numbered = values == [str(number) for number in range(1, len(values) + 1)]
    return flag.removesuffix(values[0]) + ("{number}" if numbered else "{name}")


def _last_word(flag: str) -> str:
    return re.split(r"[=:/]", flag)[-1]


def _servers(here: Path) -> Iterator[Server]:
    """Yield the servers from this folder. The port for clients is the one that speaks HTTP, else the lowest."""
    import psutil

    listening: dict[int, dict[int, str]] = {}
    try:
        for each in psutil.net_connections("tcp"):
            here_at: Any = each.laddr
            if each.status == psutil.CONN_LISTEN and each.pid:
                listening.setdefault(each.pid, {})[here_at.port] = here_at.ip
    except psutil.Error:  # macOS shows connections only to root
        return
    for pid, ports in sorted(listening.items()):
        try:
            process = psutil.Process(pid)
            words, folder, program = process.cmdline(), Path(process.cwd()), process.exe()
        except psutil.Error:
            continue
        made = "/go-build" in program and folder == here
        for at, word in enumerate(words):
            path = here if made else Path(os.path.realpath(folder / word))
            # Unlike Path.is_file, this accepts a word that is too long for a file name.
            if made or (path.is_relative_to(here) and os.path.isfile(path)):  # noqa: PTH113
                http = [port for port, ip in sorted(ports.items()) if _speaks_http(ip, port)]
                client = http[0] if http else min(ports)
                others = [port for port in sorted(ports) if port != client]
                names = {client: "client"} | {port: f"raft{index or ''}" for index, port in enumerate(others)}
                yield Server(path, tuple(words[at + 1 :]), names, bool(http))
                break


def _speaks_http(ip: str, port: int) -> bool:
    from capsize.cluster.protocols.http_client import HttpClient, HttpStatusError
    from capsize.errors import DefiniteError

    client = HttpClient(
        ({"0.0.0.0": "127.0.0.1", "::": "127.0.0.1"}.get(ip, ip), port), timeout_s=ANSWERS_S, redirects=0
    )
    try:
        client.get("/")
    except HttpStatusError:
        return True
    except DefiniteError, OSError, http.client.HTTPException:
        return False
    finally:
        client.close()
    return True
