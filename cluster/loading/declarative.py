"""Systems that are described by data, not by a Python class: the hooks that `toml_file` builds an adapter from."""

import atexit
import copy
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import weakref
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cache, cached_property
from itertools import chain
from pathlib import Path
from typing import Any, ClassVar

from capsize.cluster.agent.clocks.programs import why_not_preloaded
from capsize.cluster.agent.startable import why_not_startable
from capsize.cluster.client import Client, KeepsClients
from capsize.cluster.fetch.command_scope import command_folder
from capsize.cluster.fetch.executables import UnfitProgram, why_unfit
from capsize.cluster.fetch.platforms import nodes_platform, this_machine
from capsize.cluster.loading.built_files import build_files
from capsize.cluster.loading.declarations import REQUESTS
from capsize.cluster.loading.node_tables import (
    arguments_of,
    has_image,
    node_table,
    node_tables,
    own_port,
    peer_formats,
    peer_lists,
    port_names,
)
from capsize.cluster.loading.placeholders import PLACEHOLDER, address_values, fill, has_address
from capsize.cluster.loading.requested_hooks import HookRequests
from capsize.cluster.node import Command, Node, address_text
from capsize.cluster.protocols.json_lines import JsonLinesClient, LineClient, ProgramClient
from capsize.cluster.protocols.process_tree import kill_tree
from capsize.cluster.protocols.program_pool import PooledClient, ProgramPool
from capsize.cluster.system import LIBFAKETIME, OPTIONAL, System
from capsize.credentials import note_settings
from capsize.errors import AdapterError
from capsize.masking import masked

LEFT_OUT: Mapping[str, str] = {
    **{hook: f"the TOML file has no `{'client.' if hook in REQUESTS else ''}{hook}`" for hook in OPTIONAL},
    "force_alone": "the TOML file has neither `node.alone` nor `client.force_alone`",
    "status": "the client does not say who leads (`status` in docs/reference/client-protocol.md)",
}
"""Optional hook -> why a described system does not have it, unless its file gives a reason."""
SETUP_S = 25.0
ADVERTISED = ("peer", "reach", "founder")
"""The placeholders for addresses at which nodes reach each other."""


class DescribedSystem(System, KeepsClients):
    """Base class of described systems; `description` is the content of the TOML file, which lies in `folder`."""

    left_out = LEFT_OUT
    description: ClassVar[dict[str, Any]] = {}
    folder: ClassVar[Path] = Path()
    own_hooks: ClassVar[frozenset[str]] = frozenset()
    """The optional hooks that the file states, or that its client answers."""
    _known_addresses: tuple[tuple[Node, ...], str] | None = None

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._joined: set[str] = set()
        """The nodes that were added again as new members."""
        self._forced: dict[str, int | None] = {}
        """Node that was forced to go on alone -> the pid of its last process before that."""
        self._files = [self.folder / self._with_options(name) for name in self.description.get("files", [])]
        """What `install` uploads."""
        note_settings(self._filled(self.description), self.folder)

    @cached_property
    def hook_requests(self) -> HookRequests:
        """Sends the hooks that the client answers."""
        return HookRequests(self, self._connection)

    @cached_property
    def _programs(self) -> ProgramPool:
        return ProgramPool()

    @cached_property
    def _models(self) -> dict[Hashable, ProgramClient]:
        """An unopened client for each command."""
        return {}

    def close_idle_clients(self) -> None:
        self.hook_requests.close_idle()
        self._programs.close_idle()

    def prepare(self) -> None:
        if build := self.description.get("build"):
            self._build(build)
        for path in self._files:
            if not path.exists():
                raise AdapterError(f"{self.name}: `files` names {path}, which does not exist")
        if not self.description.get("containers"):  # these and images have their own libraries
            self._require_fit([table for table in node_tables(self.description).values() if not has_image(table)])

    def _require_fit(self, tables: Sequence[Mapping[str, Any]]) -> None:
        """Refuse the files that these nodes start, and those that were built for this machine, if they cannot load."""
        words = [self._with_options(word) for table in tables for word in table.get("command", [])]
        for path in self._files if tables else ():
            installed = f"{{install}}/{path.name}"
            started = [
                path / Path(word).relative_to(installed) for word in words if Path(word).is_relative_to(installed)
            ]
            for file in filter(Path.is_file, started or [path]):
                why = why_unfit(file, nodes_platform())
                if why and (started or not why_unfit(file, this_machine())):
                    problem = f"{file.name} of `files` {why}, so it cannot run on nodes that are {nodes_platform()}"
                    raise UnfitProgram(f"{self.name}: {problem}")

    def _with_options(self, text: object) -> str:
        """Replace only the placeholders of options: other braces in `build` belong to the shell."""
        values = self._option_values()
        return PLACEHOLDER.sub(lambda match: values.get(match.group(1), match.group(0)), str(text))

    def _filled(self, part: object) -> object:
        """Return a part of the description with the values of the options."""
        if isinstance(part, dict):
            return {key: self._filled(value) for key, value in part.items()}
        return list(map(self._filled, part)) if isinstance(part, list) else self._with_options(part)

    def _build(self, template: str) -> None:
        """Run `build`, unless another run of this command has done so with the same options."""
        store = command_folder()
        if store is None:
            store = Path(tempfile.mkdtemp(prefix="capsize-build-"))
            weakref.finalize(self, shutil.rmtree, store, ignore_errors=True)
        files = [self.folder / self._with_options(name) for name in self.description.get("files", [])]
        client = [self._with_options(word) for word in self.description["client"].get("command", [])]
        try:
            self._files = build_files(self._with_options(template), self.folder, files, client, store)
        except AdapterError as error:
            raise AdapterError(f"{self.name}: {error}") from None

    def install(self, node: Node) -> None:
        for source in self._files:
            mode = 0o755 if source.is_file() and source.stat().st_mode & 0o100 else 0o644
            node.upload(source, f"{node.install_dir}/{source.name}", mode=mode)
        for name, text in self._table(node)["configs"].items():
            node.upload(fill(text, self._values_with_peers(node)).encode(), config_path(node, name))

    def command(self, node: Node) -> Command:
        table = self._table(node)
        values = self._values_with_peers(node)
        entry = self._entry_key(node)
        words = [*table.get("command", []), *table.get(entry, [])]
        if node.name in self._forced and node.process().pid == self._forced[node.name]:
            words += table.get("alone", [])
        argv = [fill(argument, values) for argument in words]
        texts = arguments_of(table)
        if has_image(table):  # images often take their peers from the environment
            texts += map(str, table["env"].values())
        if not table.get("command"):
            argv = [*self._default_command(node), *argv]
        if node.role is None and not any("{peers}" in word or "{members}" in word for word in texts):
            others = (peer for peer in self.nodes if peer.name != node.name)
            argv += chain(*(self._peer_arguments(peer, node, values)[None] for peer in others))
        env = {str(name): fill(str(value), values) for name, value in table["env"].items()}
        cwd = fill(table["cwd"], values) if "cwd" in table else None
        command = self.started(node, Command(tuple(argv), env, cwd, str(table.get("log", "node.log"))))
        first_start = tuple(fill(argument, values) for argument in table.get(f"{entry}_once", []))
        command = replace(command, stacks=self._stacks(node), first_start=first_start)
        command = self._launched(node, command, [fill(argument, values) for argument in table.get("init", [])])
        return command.as_service() if table.get("service") else command

    def _entry_key(self, node: Node) -> str:
        """Return the key with the arguments by which `node` enters the cluster."""
        joins = node.name in self._joined or (self.one_founder and node.name != self.nodes[0].name)
        return "joining" if joins else "founding"

    def repeated_entry_key(self, node: Node) -> str | None:
        """Return `founding` or `joining` if each restart of `node` gets arguments from that key."""
        key = self._entry_key(node)
        return key if self._table(node).get(key) else None

    def _default_command(self, node: Node) -> Sequence[str]:
        """Return the command of a node whose table has none."""
        return ()

    def _launched(self, node: Node, command: Command, init: Sequence[str]) -> Command:
        """Return the command for the agent: `command`, preceded by `init` if the node has no data."""
        return command.with_init(init, node.data_dir) if init else command

    def _stacks(self, node: Node) -> tuple[str, ...]:
        """Return the command `node.stacks`; the agent fills in {pid}."""
        return tuple(fill(word, self._values(node) | {"pid": "{pid}"}) for word in self._table(node).get("stacks", []))

    def _table(self, node: Node) -> dict[str, Any]:
        return node_table(self.description, node.role)

    def _values_with_peers(self, node: Node) -> dict[str, str]:
        """Return the values of the placeholders in `node.command`, including the lists of other nodes."""
        values, table = self._values(node), self._table(node)
        for role in self.description.get("roles", {}):
            values[f"count.{role}"] = str(sum(peer.role == role for peer in self.nodes))
        formats = {peer.name: self._peer_arguments(peer, node, values) for peer in self.nodes}
        for suffix, (role, name) in peer_lists(self.description).items():
            separator = self._separator(node, role, name)
            words = {peer.name: formats[peer.name].get(name, []) for peer in self.nodes if role in (None, peer.role)}
            values[f"members{suffix}"] = separator.join(chain(*words.values()))
            words.pop(node.name, None)
            values[f"peers{suffix}"] = separator.join(chain(*words.values()))
        founder = next((peer for peer in self.nodes if peer.name != node.name), node)
        texts = " ".join([*arguments_of(table), *map(str, table["env"].values())])
        for port in self._ports():
            if has_address(texts, "founder", port):
                values |= address_values("founder", port, self._peer_address(founder, port))
        return values

    def _separator(self, node: Node, role: str | None, name: str | None) -> str:
        """Return the text between the items of a list in the command of `node`."""
        table = self._table(node)
        tables = [table, node_table(self.description, role), *node_tables(self.description).values()]
        own: Mapping[str, Any] = next((each["lists"][name] for each in tables if name in each["lists"]), {})
        return str(own.get("separator", table.get("separator", ",")))

    def force_alone_by_arguments(self, node: Node) -> None:
        """Add `node.alone` to the next command of `node`; before that, the client may change its data."""
        if self.description["client"].get("force_alone"):
            self.hook_requests.call(REQUESTS["force_alone"], (node,))
        self._forced[node.name] = node.process().pid

    def restore_as_founder(self, node: Node, backup: bytes) -> None:
        """Request `restore`. All nodes found the new cluster, even the nodes that had joined the old cluster."""
        self.hook_requests.call(REQUESTS["restore"], (node, backup))
        self._joined.discard(node.name)

    def add_joining_member(self, through: Node, node: Node) -> None:
        """Request `add_member`. capsize adds a node that is down only after wiping it, so that one joins as new."""
        if not node.process().alive:
            self._joined.add(node.name)
        self.hook_requests.call(REQUESTS["add_member"], (through, node))

    def commands(self) -> Iterable[Command]:
        """Return how the user starts the servers, with placeholders."""
        return [
            Command(tuple(table.get("command", ())), env=table["env"])
            for table in node_tables(self.description).values()
        ]

    def started(self, node: Node, command: Command) -> Command:
        """Return the command for the next start of `node`, here the user's own one."""
        return command

    def _peer_arguments(self, peer: Node, node: Node, values: Mapping[str, str]) -> dict[str | None, list[str]]:
        """Return how each list names `peer` in the command of `node`, which may be the same node."""
        peer_values = {"peer.index": str(self.nodes.index(peer))}  # a port of that name comes first
        for port in self._ports():
            itself = peer is node and self._own_address(node, port) == "listen"
            address = values[f"listen.{port}"] if itself else self._peer_address(peer, port)
            peer_values |= address_values("peer", port, address)
        number = str(self.nodes.index(peer) + 1)
        peer_values |= {"peer.name": peer.name, "peer.number": number}
        formats = peer_formats(self._table(peer))
        return {name: [fill(word, {**values, **peer_values}) for word in words] for name, words in formats.items()}

    def _own_address(self, node: Node, port: str) -> str:
        """Return "listen" or "reach": the address that a node has in its own lists.

        Unless the file says otherwise, a server that gets no {reach.PORT} may have to listen on that address.
        """
        table = self._table(node)
        advertises = self.same_ports or has_address(" ".join(arguments_of(table)), "reach", port)
        return str(table.get("own_address", "reach" if advertises else "listen"))

    def _peer_address(self, peer: Node, port: str) -> str:
        """Return the address at which other nodes reach `port` of `peer`."""
        if port in self.direct_ports:
            return address_text(self._listen(peer, port))
        return address_text(peer.reach(own_port(self.description, peer.name, port), frm=peer))

    def _listen(self, node: Node, port: str) -> tuple[str, int]:
        """Return where `node` listens. A port without a proxy must listen on the host that the node advertises."""
        host, number = node.listen(port)
        return (node.advertised_host if self.same_ports and port in self.direct_ports else host), number

    def _client_address(self, node: Node, port: str) -> tuple[str, int]:
        if self.same_ports and port in self.direct_ports:
            return self._listen(node, port)
        return node.reach(own_port(self.description, node.name, port))

    def data_folder(self, command: Command) -> str:
        """Return the folder for the data of a server that is started by `command`; "" if capsize cannot know it."""
        return ""

    def refuses(self, backend: str) -> Mapping[str, str]:
        refused: dict[str, str] = dict(self.description.get("refuses", {}))
        if why := self._why_no_clock():
            refused[LIBFAKETIME] = why
        if backend == "local" and self.direct_ports and not self._proxied_ports():
            why = "the local backend has no proxy for UDP ports (`direct`), and the nodes use no other port"
            refused |= dict.fromkeys(("network", "shape"), why)
        return refused

    def _proxied_ports(self) -> list[str]:
        """Return the ports for which the servers get an address of the proxy."""
        arguments: list[object] = []
        for table in node_tables(self.description).values():
            arguments += [*arguments_of(table), *chain(*peer_formats(table).values()), *table["env"].values()]
        text = " ".join(map(str, arguments))
        ports = [port for port in self._ports() if port not in self.direct_ports]
        return [
            port for port in ports if self.same_ports or any(has_address(text, whose, port) for whose in ADVERTISED)
        ]

    def _why_no_clock(self) -> str:
        """Return why the server ignores libfaketime; "" if it does not, or if `build` has not made the server yet."""
        programs = {str(each.argv[0]).removeprefix("{install}/") for each in self.commands() if each.argv}
        servers = [path.resolve() for path in self._files if path.name in programs and path.is_file()]
        for server in servers:
            if why := _why_not_preloaded(str(server), server.stat().st_mtime_ns):
                return why
        return ""

    def client(self, node: Node, process: int) -> Client:
        return self._connection(node)

    def _connection(self, node: Node, **more_env: str) -> LineClient | PooledClient:
        if port := self.description["client"].get("port"):
            return JsonLinesClient(self._client_address(node, port))
        argv = self._on_controller(self.description["client"]["command"], node)
        env = {"CAPSIZE_NODES": self._addresses(), **more_env}
        if (key := (*argv, *env.items())) not in self._models:  # a new one searches its command for secrets
            self._models[key] = ProgramClient(argv, cwd=self.folder, env=env)
        if self.description["client"].get("reconnects"):
            return PooledClient(self._programs, self._models[key])
        return copy.copy(self._models[key])

    def _on_controller(self, arguments: list[str], node: Node) -> list[str]:
        """Return a command for this machine that talks to `node`, with its placeholders filled."""
        values: dict[str, str] = {}
        for port in self._ports():
            values |= address_values("reach", port, address_text(self._client_address(node, port)))
        values |= self._option_values() | {"name": node.name, "role": node.role or "", "python": sys.executable}
        if any("{members" in str(argument) for argument in arguments):
            itself = next(peer for peer in self.nodes if peer.name == node.name)  # `node` may be a copy
            values = self._values_with_peers(itself) | values
        return [fill(argument, values) for argument in arguments]

    def _addresses(self) -> str:
        """Return the addresses of all nodes as JSON: `reach` for clients, `peer` for other nodes."""
        if self._known_addresses is None or self._known_addresses[0] != self.nodes:
            addresses = {
                node.name: {
                    "reach": {port: address_text(self._client_address(node, port)) for port in self._ports()},
                    "peer": {port: self._peer_address(node, port) for port in self._ports()},
                }
                for node in self.nodes
            }
            self._known_addresses = self.nodes, json.dumps(addresses)
        return self._known_addresses[1]

    def run_setup(self, node: Node) -> None:
        """Run the command `setup`; raises AdapterError with the end of its output if it fails."""
        argv = self._on_controller(self.description["setup"], node)
        if problem := why_not_startable(argv[0], self.folder):
            raise AdapterError(f"`setup`: {argv[0]} could not be started: {problem}")
        try:
            process = subprocess.Popen(
                argv,
                cwd=self.folder,
                env={**os.environ, "CAPSIZE_NODES": self._addresses()},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
            )
        except OSError as error:
            raise AdapterError(f"`setup`: {argv[0]} could not be started: {error.strerror}") from None
        kill = atexit.register(lambda: kill_tree(process))  # this thread does not outlive an interrupted run
        try:
            output, _ = process.communicate(timeout=SETUP_S)
        except subprocess.TimeoutExpired:
            kill()
            process.wait()
            raise AdapterError(
                f"`{shlex.join(argv)}` did not end within {SETUP_S:g} s; it is repeated until start_timeout_s"
            ) from None
        finally:
            atexit.unregister(kill)
        if process.returncode:
            last = (output.decode(errors="replace").strip().splitlines() or ["it printed nothing"])[-1]
            raise AdapterError(f"`{shlex.join(argv)}` ended with code {process.returncode}: {masked(last)[:300]}")

    def _values(self, node: Node) -> dict[str, str]:
        """Return the values of the placeholders that name no other node."""
        values = {"install": node.install_dir, "data": node.data_dir, "logs": node.log_dir, "python": node.python}
        values |= {"name": node.name, "number": str(self.nodes.index(node) + 1), "count": str(len(self.nodes))}
        values |= {"index": str(self.nodes.index(node)), "role": node.role or ""}
        for port in self._ports():
            host, number = node.listen(port)
            values |= {"host.listen": host, "host.reach": node.advertised_host if self.same_ports else host}
            values[f"listen.{port}"] = address_text(self._listen(node, port))
            values[f"port.{port}"] = str(number)
            values |= address_values("reach", port, self._peer_address(node, port))
        return values | self._option_values()

    def _ports(self) -> list[str]:
        return port_names(self.description)

    def _option_values(self) -> dict[str, str]:
        defaults = {name: values[0] for name, values in options_of(self.description).items()}
        return {f"option.{name}": str(value) for name, value in (defaults | self.chosen).items()}


class WithOwnClients(DescribedSystem):
    """A system whose client program has the native operations of the workloads in `client.workloads`."""

    def has_own_client(self, workload: str) -> bool:
        return workload in self.description["client"]["workloads"]

    def own_client(self, workload: str, node: Node, process: int) -> Client | None:
        return self._connection(node, CAPSIZE_WORKLOAD=workload) if self.has_own_client(workload) else None


@cache
def _why_not_preloaded(program: str, built_ns: int) -> str:
    """Cache the answer for each build: every fault of a hunt needs it, and it takes reading the whole program."""
    return why_not_preloaded(program, "")


def config_path(node: Node, name: str) -> str:
    """Return where a node has a file of `configs`. In an image, `name` may be an absolute path."""
    return f"{node.install_dir}/{name.replace('/', '%')}"


def options_of(table: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the values of each option: the default first, then the others that hunts may choose."""
    return {
        name: [str(item) for item in value] if isinstance(value, list) else [str(value)]
        for name, value in table.get("options", {}).items()
    }
