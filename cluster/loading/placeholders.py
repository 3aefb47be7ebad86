"""The placeholders of a TOML file, and how they differ from the braces of JSON, a shell or a server's own templates."""

import logging
import re
from collections.abc import Collection, Iterable, Mapping
from functools import cache

log = logging.getLogger(__name__)

PREFIXES = ("peer", "peers", "members", "founder", "listen", "reach", "port", "host", "option", "count")
"""The words that stand before a dot."""
PLACEHOLDER = re.compile(
    rf"\{{([a-z]+(?:\.[A-Za-z0-9_-]+)?|(?<![$%]\{{)(?:{'|'.join(PREFIXES)})(?:\.[A-Za-z0-9_-]+){{2,}})\}}"
)
"""What capsize replaces. ${peer.a.b} is a property of the server, as in Java."""
NAME_IN_BRACES = re.compile(r"(?P<before>[$#@\\{]|%\w*)?\{ ?(?P<name>[A-Za-z][\w.-]*(?::[A-Za-z][\w.-]*)?) ?\}")
"""Text that looks like a placeholder. With `before` it is not one: ${HOME}, {{Name}}, %d{ISO8601}."""


def fill(argument: object, values: Mapping[str, str]) -> str:
    """Replace the placeholders in `argument`.

    >>> fill("--peer={peer.name}@{peer.raft}", {"peer.name": "n2", "peer.raft": "127.0.0.1:7001"})
    '--peer=n2@127.0.0.1:7001'
    """
    return PLACEHOLDER.sub(lambda match: values[match.group(1)], str(argument))


def address_names(whose: str, ports: Iterable[str]) -> set[str]:
    """Return the placeholders for the addresses of these ports, and for their parts."""
    return {name for port in ports for name in address_values(whose, port, ":")}


def address_values(whose: str, port: str, address: str) -> dict[str, str]:
    """Return the values of the placeholders for one address.

    >>> address_values("peer", "raft", "10.0.0.2:7001")
    {'peer.raft': '10.0.0.2:7001', 'peer.host.raft': '10.0.0.2', 'peer.port.raft': '7001'}
    """
    host, _, number = address.rpartition(":")
    return {f"{whose}.{port}": address, f"{whose}.host.{port}": host, f"{whose}.port.{port}": number}


def has_address(text: str, whose: str, port: str) -> bool:
    """Return whether `text` has a placeholder for this address, or for a part of it."""
    return any(f"{{{name}}}" in text for name in address_names(whose, [port]))


def placeholder_problems(where: str, texts: Iterable[object], known: Collection[str]) -> list[str]:
    """Return a sentence for each unknown placeholder; log a warning for braces that may be the server's own."""
    unknown: set[str] = set()
    for text in map(str, texts):
        unknown.update(name for name in PLACEHOLDER.findall(text) if name not in known)
        for match in NAME_IN_BRACES.finditer(text):
            if match["before"] or PLACEHOLDER.fullmatch(match[0]):
                continue
            prefix, dot, _ = match["name"].lower().partition(".")
            if dot and prefix in PREFIXES:
                unknown.add(match[0][1:-1])
            elif " " not in match[0] or match["name"] in known:
                _warn_once(where, match[0])
    problems: list[str] = []
    for name in sorted(unknown):
        is_list = name.startswith(("members.", "peers."))
        hint = " (it needs a table of that name under [node.lists], or a role, with each_peer)" if is_list else ""
        problems.append(f"{where}: unknown placeholder {{{name}}}{hint}; known: {', '.join(sorted(known))}")
    return problems


@cache
def _warn_once(where: str, braces: str) -> None:
    log.warning("%s: unknown placeholder %s; the program gets it as it is", where, braces)
