"""Cut and degraded links between nodes.

A link opens only when no fault cuts it any more. Several faults on one link add up: delays are summed, packets are
lost if either fault drops them, and the lowest rate applies.
"""

import threading
from collections.abc import Callable, Iterable, Mapping

from capsize.cluster.link_quality import LinkQuality
from capsize.cluster.node import Node
from capsize.nemesis.state.connectivity import Cuts

Errors = dict[str, str]
"""Node -> error; empty if all went well."""
Shapes = Mapping[str, Mapping[str, LinkQuality]]
"""Receiver -> sender -> what happens to packets on the way."""


class Links:
    """The links of one cluster. `on_each` runs an action on many nodes in parallel, and returns the errors."""

    def __init__(
        self, nodes: Mapping[str, Node], on_each: Callable[[Iterable[str], Callable[[str], object]], Errors]
    ) -> None:
        self._nodes = nodes
        self._on_each = on_each
        self._lock = threading.RLock()
        self._applying = {name: threading.Lock() for name in nodes}
        self._cuts: dict[int, Cuts] = {}
        self._severing: set[int] = set()
        self._resets: dict[int, Cuts] = {}
        self._shapes: dict[int, Shapes] = {}
        self._behind: dict[tuple[int, str], set[str]] = {}
        """Fault and method -> receivers where the last change failed; the next change of the fault includes them."""

    def cut(self, fault: int, cuts: Cuts, *, sever: bool = False) -> Errors:
        """Let `fault` cut exactly these links. Links that only it had cut before are opened.

        `sever`: also break the connections over these links.
        """
        with self._lock:
            (self._severing.add if sever else self._severing.discard)(fault)
        return self._change(self._cuts, fault, cuts, self._drop)

    def reset(self, fault: int, links: Cuts) -> Errors:
        """Break the present connections over these links, and open those that `fault` had cut, in one step."""
        with self._lock:
            opened = self._cuts.pop(fault, {})
        return self._change(self._resets, fault, dict.fromkeys(opened, frozenset[str]()) | dict(links), self._drop)

    def shape(self, fault: int, shapes: Shapes) -> Errors:
        """Let `fault` degrade exactly these links."""
        return self._change(self._shapes, fault, shapes, self._degrade)

    def heal(self, fault: int) -> Errors:
        """Undo everything that `fault` does to links."""
        errors = self.reset(fault, {}) if fault in self._resets else {}
        return errors | self.cut(fault, {}) | self.shape(fault, {})

    def heal_all(self) -> Errors:
        """Undo everything that any fault does to links."""
        errors: Errors = {}
        for fault in {*self._cuts, *self._resets, *self._shapes, *(fault for fault, _ in self._behind)}:
            errors |= self.heal(fault)
        return errors

    def cuts_of(self, fault: int) -> Cuts:
        """Return the links that `fault` cuts."""
        with self._lock:
            return self._cuts.get(fault, {})

    def cut_now(self, receiver: str, sender: str) -> bool:
        """Return whether a fault drops packets from `sender` to `receiver`."""
        return sender in self.drops(receiver)

    def drops(self, receiver: str) -> frozenset[str]:
        """Return the senders whose packets to `receiver` a fault drops."""
        with self._lock:
            return frozenset[str]().union(*(cuts.get(receiver, ()) for cuts in self._cuts.values()))

    def shape_now(self, receiver: str, sender: str) -> LinkQuality | None:
        """Return how all faults together degrade a link, or None if they do not."""
        with self._lock:
            given = [links[receiver][sender] for links in self._shapes.values() if sender in links.get(receiver, {})]
        return together(given) if given else None

    def _change[L](
        self, book: dict[int, Mapping[str, L]], fault: int, links: Mapping[str, L], apply: Callable[[str], None]
    ) -> Errors:
        with self._lock:
            before = book.pop(fault, {})
            if links:
                book[fault] = links
            behind = self._behind.pop((fault, apply.__name__), set[str]())
        errors = self._on_each(dict.fromkeys([*before, *links, *sorted(behind)]), apply)
        with self._lock:
            if errors:
                self._behind[fault, apply.__name__] = {*errors}
        return errors

    def _drop(self, receiver: str) -> None:
        with self._applying[receiver]:  # otherwise an older set could be applied last
            with self._lock:
                senders = sorted(self.drops(receiver))
                breaking = [*(self._cuts.get(fault, {}) for fault in self._severing), *self._resets.values()]
                severed = sorted({sender for links in breaking for sender in links.get(receiver, ())})
            self._nodes[receiver].drop_from(
                [self._nodes[sender] for sender in senders], severed=[self._nodes[sender] for sender in severed]
            )

    def _degrade(self, receiver: str) -> None:
        with self._applying[receiver]:
            shapes = {sender: self.shape_now(receiver, sender) for sender in self._nodes}
            given = [(self._nodes[sender], shape) for sender, shape in shapes.items() if shape is not None]
            self._nodes[receiver].shape_from(given, seed=sum(receiver.encode()))


def together(shapes: Iterable[LinkQuality]) -> LinkQuality:
    """Return the combined effect of several shapes on one link.

    >>> together([LinkQuality(delay_ms=20, loss=0.5), LinkQuality(delay_ms=10, loss=0.5, rate_kbit=100)])
    LinkQuality(delay_ms=30.0, jitter_ms=0.0, loss=0.75, reorder=0.0, corrupt=0.0, duplicate=0.0, rate_kbit=100)
    """
    whole = LinkQuality()
    for shape in shapes:
        rates = [rate for rate in (whole.rate_kbit, shape.rate_kbit) if rate is not None]
        whole = LinkQuality(
            whole.delay_ms + shape.delay_ms,
            whole.jitter_ms + shape.jitter_ms,
            1 - (1 - whole.loss) * (1 - shape.loss),
            1 - (1 - whole.reorder) * (1 - shape.reorder),
            1 - (1 - whole.corrupt) * (1 - shape.corrupt),
            1 - (1 - whole.duplicate) * (1 - shape.duplicate),
            min(rates) if rates else None,
        )
    return whole
