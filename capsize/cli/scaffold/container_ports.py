"""Finds the port for clients in what Docker knows about a container. It is a guess, so `capsize init` prints it."""

import re
from collections.abc import Mapping
from typing import Any

from capsize.cluster.containers.facts import Facts, command_of
from capsize.cluster.loading.builtin_client import PORTS

FALLBACK_PORT = 8080
FOR_CLIENTS = re.compile(r"client|http|api|rest|sql|^port$", re.IGNORECASE)
FOR_PEERS = re.compile(r"raft|peer|cluster|join|gossip|quorum", re.IGNORECASE)
OWN_PORT = re.compile(r"listen|bind|(?<![a-z])(port|addr)", re.IGNORECASE)
FOR_TOOLS = re.compile(r"metric|monitor|admin|debug|dns|jmx|proxy|ssh|prof|prometheus|health|exporter", re.IGNORECASE)
TOOL_PORTS = frozenset({22, 53, 2222, 2345, 5005, 6060, 9100, 9229, 40000})
"""The usual ports of ssh, DNS, debuggers, profilers and exporters."""
NEAR = 10
"""Nodes with ports of their own count up from the usual one."""


def likely_ports(container: Facts) -> list[int]:
    """Return the TCP ports of a container, the most likely one for clients first."""
    named = _named_ports(container)
    of_clients = _named_for_clients(container)
    exposed, published = container["Config"].get("ExposedPorts"), published_ports(container)
    of_peers = {port for name, port in named if FOR_PEERS.search(name)} | _numbers(exposed, "udp")
    of_tools = {port for name, port in named if FOR_TOOLS.search(name)} | (TOOL_PORTS - {port for _, port in named})
    own = {port for name, port in named if OWN_PORT.search(name)}

    def unlikelihood(port: int) -> tuple[int, ...]:
        return port not in of_clients, port in of_tools, port in of_peers, port not in published, port not in own, port

    return sorted(_numbers(exposed, "tcp") | published | of_clients | (own - of_tools), key=unlikelihood)


def grpc_port(container: Facts, usual: int) -> int:
    """Return the likely port for a gRPC client. `usual` is the one for any client, which may be an HTTP gateway."""
    named = [(name.lower(), port) for name, port in _named_ports(container)]
    own = [(name, port) for name, port in named if not FOR_PEERS.search(name) and not FOR_TOOLS.search(name)]
    of_http = {port for name, port in named if "http" in name or "rest" in name or "gateway" in name}
    of_grpc = [port for word in ("grpc", "rpc") for name, port in own if word in name]
    # Without a port of its own, gRPC shares that of Raft.
    others = [*(port for name, port in named if "grpc" in name), *likely_ports(container)]
    return next((port for port in (*of_grpc, usual, *others) if port not in of_http), usual)


def states_port(container: Facts) -> bool:
    """Return whether the container itself, and not only its image, has a port that may be for clients."""
    return bool(published_ports(container) - TOOL_PORTS or _named_for_clients(container))


def known_ports(system: str, container: Facts) -> dict[str, int]:
    """Return the ports of a system for which capsize has clients, by the names that those use."""
    ports, command, named = dict(PORTS[system]), command_of(container), dict(_named_ports(container))
    if system == "etcd":
        from capsize.cluster.systems.etcd.flags import setting

        for name in ports:
            if port := re.search(r"//[^,]*?:(\d+)(?:[,/]|$)", setting(f"listen-{name}-urls", command)):
                ports[name] = int(port[1])
        return ports
    settings = {"client": ("p", "port", "ZOO_PORT_NUMBER", "ZOOKEEPER_CLIENT_PORT"), "monitor": ("m", "http_port")}
    for name, usual in PORTS[system].items():
        published = min((port for port in published_ports(container) if usual <= port < usual + NEAR), default=usual)
        ports[name] = next((named[key] for key in settings[name] if key in named), published)
    own_entry = rf"server\.{re.escape(command.env.get('ZOO_MY_ID', ''))}=\S*;(?:\S*:)?(\d+)"
    if port := re.search(own_entry, command.env.get("ZOO_SERVERS", "")):
        ports["client"] = int(port[1])
    return ports


def _named_ports(container: Facts) -> list[tuple[str, int]]:
    """Return the ports in the flags and variables of a container, each with the name of its setting."""
    command = command_of(container)
    flags = re.findall(r"(?<!\S)--?([\w.-]+)[= ]+([^\s-]\S*)", " ".join(command.argv))
    named: list[tuple[str, int]] = []
    for name, value in [*flags, *command.env.items()]:
        is_number = value.isdecimal() and ("port" in name.lower() or len(name) == 1)
        named += [(name, int(port)) for port in ([value] if is_number else re.findall(r":(\d{2,5})\b", value))]
    return named


def _named_for_clients(container: Facts) -> set[int]:
    named = [(name, port) for name, port in _named_ports(container) if FOR_CLIENTS.search(name)]
    return {port for name, port in named if not FOR_PEERS.search(name) and not FOR_TOOLS.search(name)}


def published_ports(container: Facts) -> set[int]:
    """Return the TCP ports that the container publishes on the host."""
    return _numbers(container.get("HostConfig", {}).get("PortBindings"), "tcp")


def _numbers(ports: Mapping[str, Any] | None, protocol: str) -> set[int]:
    parts = (port.partition("/") for port in ports or ())
    return {int(number) for number, _, kind in parts if (kind or "tcp") == protocol}
