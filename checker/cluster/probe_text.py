"""What the probe of a fault saw, as a sentence for people."""

from collections.abc import Iterator, Mapping
from typing import Any

from capsize.history.cluster.unused_disks import UNUSED_DISKS

MOST = 300
"""Characters of a sentence."""
NOTHING = "anything that arrives"
"""What a series of packets lacks if none of them arrives, as recorded in histories."""
LINKS_SHOWN = 3
BYPASSED = "bypassed_ports"
"""The ports over which nodes reached each other in spite of a cut."""
PROXY_REMEDY = (
    'let each server advertise {reach.PORT} (own_address = "reach" puts it into {members}), or use --backend docker '
    "(docs/reference/hooks.md#addresses)"
)


def in_a_sentence(detail: Mapping[str, Any]) -> str:
    """Return what a probe saw.

    >>> in_a_sentence({"n2": {"alive": True, "pid": 100, "state": "S"}})
    'n2 still runs (pid 100)'
    >>> in_a_sentence({"n1>n2": {"as_it_should": False, "lacks": ["delay", "loss"]}, "n2>n1": {"as_it_should": True}})
    'packets from n1 to n2 show no delay and no loss'
    >>> in_a_sentence({"n1>n2": {"as_it_should": False, "lacks": ["anything that arrives"]}})
    'no packet from n1 to n2 arrived'
    >>> in_a_sentence({"still_open": {"n1": ["n2"]}, "groups": []})
    'n1 still hears n2'
    >>> in_a_sentence({"base_before": {"n4": 182}, "base_after": {"n4": 182}, "verified": False})
    'the log of n4 still begins after index 182'
    """
    if UNUSED_DISKS in detail:
        return str(detail.get("reason"))
    if ports := detail.get(BYPASSED):
        return f"the nodes talk past the proxy of the local backend (port: {', '.join(ports)}); {PROXY_REMEDY}"
    if any(isinstance(seen, Mapping) and seen.get("preloaded") is False for seen in detail.values()):
        return (
            "the server's clock cannot be set, as with programs in Go and statically linked ones; say so "
            'in the description, with refuses = {clock = "it is written in Go"}'
        )
    bases = detail.get("base_after")
    if isinstance(bases, Mapping):
        begins = (f"still begins after index {base}" if base is not None else "is unknown" for base in bases.values())
        return "; ".join(f"the log of {node} {text}" for node, text in zip(bases, begins, strict=True))[:MOST]
    links = list(_links(detail))
    if links:
        more = [f"and {len(links) - LINKS_SHOWN} more links"] if len(links) > LINKS_SHOWN else []
        return "; ".join([*links[:LINKS_SHOWN], *more])[:MOST]
    return "; ".join(_state(name, value) for name, value in detail.items())[:MOST]


def _links(detail: Mapping[str, Any]) -> Iterator[str]:
    """Yield a sentence for each link that is not as the fault wants it."""
    still_open = detail.get("still_open")
    for receiver, senders in still_open.items() if isinstance(still_open, Mapping) else ():
        yield f"{receiver} still hears {', '.join(senders)}"
    for link, seen in detail.items():
        lacks = seen.get("lacks") if isinstance(seen, Mapping) else None
        if not lacks:
            continue
        way = f"from {link.replace('>', ' to ')}"
        if NOTHING in lacks:
            yield f"no packet {way} arrived"
        else:
            yield f"packets {way} show {' and '.join(f'no {effect}' for effect in lacks)}"


def _state(name: str, value: Any) -> str:
    if isinstance(value, Mapping) and (ports := value.get("open_ports")):
        return f"{name} still answers on port {ports[0]}, from a process that its command did not start"
    if isinstance(value, Mapping) and value.get("alive") is True and value.get("pid"):
        return f"{name} still runs (pid {value['pid']})"
    return f"{name} {fact(value)}"


def fact(value: Any) -> str:
    """Return one fact in words.

    >>> fact({"n3": {"alive": True, "pid": 170}})
    'n3 alive: yes, pid: 170'
    """
    if isinstance(value, Mapping):
        return ", ".join(
            f"{name} {fact(inner)}" if isinstance(inner, Mapping) else f"{name}: {fact(inner)}"
            for name, inner in value.items()
        )
    return {"True": "yes", "False": "no", "None": "unknown"}.get(str(value), str(value))
