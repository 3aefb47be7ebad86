"""Cut and shaped links on a host: the agent's iptables chain."""

from __future__ import annotations

import zlib
from typing import Any

from capsize.cluster.agent.host import RequestError, run
from capsize.cluster.agent.launch import Helper
from capsize.cluster.agent.listeners import connections
from capsize.cluster.agent.protocol import request
from capsize.cluster.network import shaper

SHAPER_QUEUE = 7199


def chain_of(label: str) -> str:
    """Return the name of a run's iptables chain; capsize changes no other rule, except for one jump to this chain."""
    return f"CAPSIZE-{zlib.crc32(label.encode()):08x}"


def _change_rules(table: str, lines: str) -> None:
    """Make all these changes in one step, or none."""
    run(["iptables-restore", "-w", "--noflush"], feed=f"*{table}\n{lines}COMMIT\n")


class Firewall:
    """Drops, resets or shapes packets from other nodes, with one iptables chain that is always replaced as a whole.

    Shaped packets go through a queue to the process `cluster/network/shaper.py`.
    """

    def __init__(self, chain: str) -> None:
        self.chain = chain
        self.ready = False
        self.drops: list[str] = []
        self.severed: list[str] = []
        """The iptables matches of the packets that are answered by a reset."""
        self.shapes: dict[str, dict[str, Any]] = {}
        self.restricted: tuple[str, list[str]] = ("", [])
        self.shaper: Helper | None = None
        self.fixed: dict[str, str] = {}
        """The real address of a node -> the fixed one that servers see instead."""

    @request("network", within_s=30.0)
    def prepare(self) -> None:
        """Create our chain, so that a later cut takes one step."""
        if self.ready:
            return
        try:
            _change_rules("filter", f"-N {self.chain}\n-I INPUT -j {self.chain}\n")
        except RequestError:
            run(["iptables", "-w", "-C", "INPUT", "-j", self.chain])  # an earlier agent made it
        self.ready = True

    @request("network", within_s=30.0)
    def translate(self, own: str, fixed: dict[str, str]) -> None:
        """Let the server see fixed addresses: real address -> "172.20.0.11/24". `own` is its real one.

        Packets between nodes keep the real addresses. So faults work as usual, and the user's own network and
        other runs can have the same fixed addresses.
        """
        if self.fixed:
            return
        self.fixed = {real: address.partition("/")[0] for real, address in fixed.items()}
        rules = ""
        for real, address in self.fixed.items():
            if real == own:
                rules += f"-A PREROUTING -d {real} -j DNAT --to-destination {address}\n"
                rules += f"-A OUTPUT -d {real} -j DNAT --to-destination {address}\n"  # a job shares this network
                rules += f"-A POSTROUTING -s {address} ! -o lo -j SNAT --to-source {real}\n"
            else:
                rules += f"-A OUTPUT -d {address} -j DNAT --to-destination {real}\n"
                rules += f"-A INPUT -s {real} -j SNAT --to-source {address}\n"
        _change_rules("nat", rules)
        if own in fixed:  # it must be the first address of the interface
            _, device, _, real = run(["ip", "-o", "address", "show", "to", own]).split()[:4]
            changes = (("add", fixed[own]), ("del", real), ("add", real))
            lines = [f"address {action} {address} dev {device}" for action, address in changes]
            routes = run(["ip", "route", "show", "default"]).splitlines()
            lines += [f"route replace {route} src {self.fixed[own]}" for route in routes]
            run(["ip", "-batch", "-"], feed="\n".join(lines) + "\n")

    @request("network")
    def drop(self, sources: list[str], severed: list[str]) -> None:
        """Drop packets from `sources`; reset connections with those in `severed` at their next packet.

        If a severed peer is not among the `sources`, only its present connections are reset.
        """
        self.severed = [f"-s {peer} -p tcp" for peer in severed if peer in sources]
        self.severed += [
            f"-s {peer} -p tcp --sport {peer_port} --dport {own_port}"
            for peer in sorted({*severed} - {*sources})
            for address, peer_port, own_port in connections()
            if address in (peer, self.fixed.get(peer))
        ]
        self.apply(list(sources), self.shapes)

    @request("network")
    def shape(self, shapes: dict[str, dict[str, Any]], seed: int) -> None:
        """Delay, lose or damage packets from these senders; if the shaper fails, no rule is changed."""
        if shapes or self.shaper is not None:
            if self.shaper is None or self.shaper.code is not None:
                self.shaper = Helper("the shaper", shaper.serve)
            try:
                self.shaper.remote.set(shapes, seed)
            except RequestError as error:
                raise RequestError(f"packets cannot be shaped: {error}") from None
        self.apply(self.drops, dict(shapes))

    @request("network")
    def shut_out(self, ports: str, peers: list[str]) -> None:
        """Accept packets to these ports from `peers` and this host only; ports "" removes the restriction."""
        self.restricted = (ports, list(peers)) if ports else ("", [])
        self.apply(self.drops, self.shapes)

    def apply(self, drops: list[str], shapes: dict[str, dict[str, Any]]) -> None:
        self.prepare()
        rules = ""
        # Without a reset the kernel would send data of a dead process again after the heal.
        for match in self.severed:
            rules += f"-A {self.chain} {match} --tcp-flags RST RST -j RETURN\n"
            rules += f"-A {self.chain} {match} -j REJECT --reject-with tcp-reset\n"
        rules += "".join(f"-A {self.chain} -s {source} -j DROP\n" for source in drops)
        for source in shapes:  # except loopback: there the shaper sends duplicates
            rules += f"-A {self.chain} -s {source} ! -i lo -j NFQUEUE --queue-num {SHAPER_QUEUE} --queue-bypass\n"
        ports, peers = self.restricted
        if ports:
            rules += f"-A {self.chain} -i lo -j RETURN\n"
            rules += "".join(f"-A {self.chain} -s {peer} -j RETURN\n" for peer in peers)
            rules += "".join(f"-A {self.chain} -p {kind} --dport {ports} -j DROP\n" for kind in ("tcp", "udp"))
        _change_rules("filter", f":{self.chain} - [0:0]\n{rules}")
        self.drops, self.shapes = drops, shapes

    def heal(self) -> None:
        if self.ready and (self.drops or self.severed or self.shapes or self.restricted[0]):
            self.restricted, self.severed = ("", []), []
            self.apply([], {})

    @request("network")
    def remove(self) -> None:
        """Remove the chain and the jump to it."""
        if self.shaper is not None:
            self.shaper.end(0.0)
            self.shaper = None
        if self.ready:
            _change_rules("filter", f"-D INPUT -j {self.chain}\n-F {self.chain}\n-X {self.chain}\n")
            self.drops, self.severed, self.shapes, self.restricted, self.ready = [], [], {}, ("", []), False
