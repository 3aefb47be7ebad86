"""Draw a diagram as SVG: one lane for each node, time downwards, an arrow for each message, a wall for a partition.

The drawing is as wide as its page: x is in percent between the margins, y in pixels. The page's CSS has the colours.
"""

from collections.abc import Iterator, Sequence
from html import escape
from itertools import accumulate, groupby

from capsize.report.html.sequence.steps import OUTAGE, Diagram, DiagramRow, Flight, label
from capsize.text.formatting import visible
from capsize.trace.events import ROLES
from capsize.trace.outages import Link
from capsize.trace.replay import Known

ROW, NUMBERED_ROW, TOP, LEFT = 23, 34, 58, 50
"""Pixels: height of a row and of a numbered row, the middle of the first row, the margin for times."""
SIGNS, CROSSES = 16, 8
"""Pixels between two rows that keep words away from a badge or the sign of a wall, and from the ✗ of a message."""
WIDTH, LETTER = 700, 6.3
"""Pixels, to guess where words fit: the least width at which the page leaves them beside their dots; one letter."""
PLATES = {"plate": "--card", "red-plate": "--invalid-soft"}
"""Words stand on a plate in the colour of their row, which hides lanes and arrows. Only a filter knows their width."""
MAX_CENTRED = 72
PAUSE_NS = 100_000_000
"""A dotted line between two rows stands for a longer time."""
WHOLE, RIGHTWARDS, LEFTWARDS, PARTLY = "whole", "rightwards", "leftwards", "partly"
STYLES = {"send": "small", "recv": "small", "client": "client", OUTAGE: "outage"}
WALLS = {
    WHOLE: "thick wall: the links across it are cut",
    RIGHTWARDS: "thin wall: they are cut in one direction",
    LEFTWARDS: "thin wall: they are cut in one direction",
    PARTLY: "dashed wall: some links across it are cut",
}


def as_svg(diagram: Diagram, title: str, texts: Sequence[str] = (), name: str = "tip") -> str:
    """Return the diagram as SVG. A page's script can select its rows by `data-step`, which counts from 1.

    With `texts`, one for each step, the rows are numbered. `name` must differ between the diagrams of a page.
    """
    lanes, steps = Lanes(diagram, NUMBERED_ROW if texts else ROW, name), diagram.steps
    parts = [*lanes.rows(texts), *lanes.walls()]
    parts += [part for node in diagram.nodes for part in lanes.lane(node)]
    for number, step in enumerate(steps):
        if step.flights:
            arrows = "".join(lanes.arrow(number, flight) for flight in step.flights)
            parts.append(f'<g{_classes(step)} data-from="{number + 1}">{arrows}</g>')
    parts += [lanes.words(number) for number in range(len(steps))]
    parts += [part for node in diagram.nodes for part in lanes.roles(node)]
    return "".join(
        [
            f'<svg class="messages" width="100%" height="{lanes.y(len(steps) + 0.1):g}" overflow="visible" role="img">',
            f"<title>{escape(title)}</title>",
            f'<marker id="{name}" viewBox="0 0 8 8" refX="10" refY="4" markerWidth="8" markerHeight="8" '
            'markerUnits="userSpaceOnUse" orient="auto"><path d="M0 0 8 4 0 8z" class="tip"/></marker>',
            *(_plate(f"{name}-{plate}", colour) for plate, colour in PLATES.items()),
            *parts,
            "</svg>",
        ]
    )


def lanes_key(diagram: Diagram) -> str:
    """Return the words for the walls that this diagram has, each after a dot."""
    kinds = {kind for step in diagram.steps for kind in walls_of(diagram.nodes, step.outage.cut).values()}
    words = dict.fromkeys(text for kind, text in WALLS.items() if kind in kinds)
    return "".join(f" · {word}" for word in words)


def walls_of(nodes: Sequence[str], cut: frozenset[Link]) -> dict[int, str]:
    """Return the walls by the number of lanes to their left; each cut link crosses one.

    A wall is WHOLE if it cuts all links that cross it, RIGHTWARDS or LEFTWARDS if all in one direction, else PARTLY.

    >>> walls_of(["n1", "n2", "n3"], frozenset({("n1", "n3"), ("n2", "n3")}))
    {2: 'rightwards'}
    """
    walls: dict[int, str] = {}
    crossing: dict[int, set[Link]] = {}
    left = {link for link in cut if link[0] in nodes and link[1] in nodes}
    for gap in range(1, len(nodes)):
        rightwards = {(a, b) for a in nodes[:gap] for b in nodes[gap:]}
        leftwards = {(b, a) for a, b in rightwards}
        crossing[gap] = rightwards | leftwards
        for kind, links in ((WHOLE, crossing[gap]), (RIGHTWARDS, rightwards), (LEFTWARDS, leftwards)):
            if gap not in walls and links <= cut:
                walls[gap] = kind
                left -= links
    for gap in sorted(crossing.keys() - walls.keys(), key=lambda gap: -len(crossing[gap] & left) / len(crossing[gap])):
        if crossing[gap] & left:
            walls[gap] = PARTLY
            left -= crossing[gap]
    return walls


def _plate(name: str, colour: str) -> str:
    return (
        f'<filter id="{name}" x="-.01" y="0" width="1.02" height="1" color-interpolation-filters="sRGB">'
        f'<feFlood style="flood-color:var({colour})"/><feComposite in="SourceGraphic"/></filter>'
    )


def _owner(step: DiagramRow) -> str:
    """Return the node that a step is about."""
    return step.marks[0].peer if step.marks[0].kind == OUTAGE else step.node


def _classes(step: DiagramRow) -> str:
    names = " ".join(filter(None, (step.marks[0].phase, "offending" if step.offending else "")))
    return f' class="{names}"' if names else ""


def _standing(step: DiagramRow, node: str) -> tuple[str, int | None]:
    """Return the role and term on a node's lane; no term for a node that is down or has no role."""
    role = step.role(node)
    return role, None if role in ("down", "") else step.known.get(node, Known()).term


def _style(role: str) -> str:
    return ROLES.get(role) or (role if role in ("down", "paused") else "")


def _badge_text(role: str, term: int | None) -> str:
    name = _style(role) or visible(role, 12)
    return name if term is None or role == "paused" else f"{name} {term}"


def _badge_width(role: str, term: int | None) -> int:
    return 12 + 6 * len(_badge_text(role, term))


def _badge(x: str, y: float, role: str, term: int | None) -> str:
    words, width = _badge_text(role, term), _badge_width(role, term)
    return (
        f'<g class="standing {_style(role)}"><rect x="{x}" y="{y - 7:g}" width="{width}" height="14" rx="7" '
        f'transform="translate({-width // 2})"/><text x="{x}" y="{y + 3:g}">{escape(words)}</text></g>'
    )


class Lanes:
    """The parts of one drawing."""

    def __init__(self, diagram: Diagram, row: int, name: str) -> None:
        self._diagram, self._steps, self._row, self._name = diagram, diagram.steps, row, name
        self._number = {node: number for number, node in enumerate(diagram.nodes)}
        self._walls = [walls_of(diagram.nodes, step.outage.cut) for step in diagram.steps]
        gaps = (row + self._room_above(number) for number in range(1, len(diagram.steps)))
        self._ys = list(accumulate(gaps, initial=TOP))

    def _room_above(self, number: int) -> int:
        """Return the pixels that the badges, signs and crosses between a row and the one before it need."""
        before, step = self._steps[number - 1 : number + 1]
        others = (node for node in self._number if node != _owner(step) and step.role(node))
        badge = any(_standing(before, node) != _standing(step, node) for node in others)
        new_walls = {kind for _, kind in self._walls[number].items() - self._walls[number - 1].items()}
        cross = any(flight.arrival is None for flight in before.flights)
        return SIGNS * (badge or bool(new_walls & {RIGHTWARDS, LEFTWARDS})) + CROSSES * cross

    def x(self, lane: float) -> str:
        """Return the x of a lane by its number, or of a point between lanes."""
        return f"{round(100 * self._share(lane), 1):g}%"

    def _share(self, lane: float) -> float:
        """Return how far right a lane is, from 0 to 1. The margins are for the words of the outer lanes."""
        count = len(self._number)
        margin = 0.26 if count <= 3 else 0.18 if count <= 5 else 0.1
        return 0.5 if count == 1 else margin + (1 - 2 * margin) * lane / (count - 1)

    def y(self, step: float) -> float:
        """Return the y of a step by its number, or of a point between steps."""
        number = min(max(int(step), 0), len(self._ys) - 1)
        gap = self._ys[number + 1] - self._ys[number] if 0 <= step < len(self._ys) - 1 else self._row
        return round(self._ys[number] + gap * (step - number))

    def _above(self, number: int) -> float:
        """Return the y of a badge or a sign between a row and the one before it."""
        return self.y(number) - SIGNS - 8

    def _change(self, number: int, node: str) -> float:
        """Return the y at which a step changes a lane: in its row, or above it if it is about another node."""
        step = self._steps[number] if number < len(self._steps) else None
        return self._above(number) if node and step and step.role(node) and node != _owner(step) else self.y(number)

    def _span(self, first: int, last: int, node: str = "") -> str:
        """Return the y of both ends of a wall, or a part of a lane, from step `first` until a step changes it."""
        start = self._change(first, node) if first else TOP - 20
        return f'y1="{start:g}" y2="{self._change(last + 1, node):g}"'

    def rows(self, texts: Sequence[str]) -> Iterator[str]:
        """Yield the stripes, and the times or numbers in the margin."""
        yield f'<text x="{4 - LEFT}" y="16" class="quiet when">{"step" if texts else "time, s"}</text>'
        before = ""
        for number, step in enumerate(self._steps):
            y, title = self.y(number), f"<title>{number + 1}. {escape(texts[number])}</title>" if texts else ""
            top = y - self._row // 2 - 2
            style = "row wrong" if step.offending else "row"
            yield f'<rect class="{style}" data-step="{number + 1}" y="{top:g}" height="{self._row}">{title}</rect>'
            when = str(number + 1) if texts else f"{step.at_ns / 1e9:.3f}"
            if when != before:
                yield f'<text x="{4 - LEFT}" y="{y + 3:g}" class="quiet when">{when}</text>'
            if number and not texts and step.at_ns - self._steps[number - 1].at_ns > PAUSE_NS:
                yield f'<line x1="{-LEFT}" x2="100%" y1="{top:g}" y2="{top:g}" class="pause"/>'
            before = when

    def walls(self) -> Iterator[str]:
        """Yield the walls; a wall in one direction has a sign that points where nothing gets through."""
        for gap in range(1, len(self._number)):
            x = self.x(gap - 0.5)
            kinds = [walls.get(gap) for walls in self._walls]
            for kind, same in groupby(range(len(kinds)), key=kinds.__getitem__):
                numbers = list(same)
                if kind is not None:
                    yield f'<line x1="{x}" x2="{x}" {self._span(numbers[0], numbers[-1])} class="wall {kind}"/>'
                if kind in (RIGHTWARDS, LEFTWARDS):
                    y, sign = self._above(numbers[0]) + 5 * bool(numbers[0]), "→|" if kind == RIGHTWARDS else "|←"
                    yield f'<text x="{x}" y="{y:g}" class="way {kind}">{sign}</text>'

    def lane(self, node: str) -> Iterator[str]:
        """Yield a node's name with its first role, and its line in the style of each role."""
        x, leads = self.x(self._number[node]), " (leader)" if node == self._diagram.leader else ""
        yield f'<text x="{x}" y="14" class="who">{escape(visible(node, 16))}{leads}</text>'
        for role, same in groupby(range(len(self._steps)), key=lambda number: self._steps[number].role(node)):
            numbers = list(same)
            yield f'<line x1="{x}" x2="{x}" {self._span(numbers[0], numbers[-1], node)} class="lane {_style(role)}"/>'

    def roles(self, node: str) -> Iterator[str]:
        """Yield the role and term at the top of a lane, and a badge wherever they change."""
        x, before = self.x(self._number[node]), None
        for number, step in enumerate(self._steps):
            role, term = now = _standing(step, node)
            if now != before and role:
                if not number:
                    words = escape(_style(role) or visible(role, 12))
                    more = "" if term is None else f'<tspan class="wide">, term</tspan> {term}'
                    yield f'<text x="{x}" y="29" class="role {_style(role)}">{words}{more}</text>'
                else:
                    yield _badge(x, self._change(number, node), role, term)
            before = now

    def arrow(self, number: int, flight: Flight) -> str:
        """Return an arrow to the arrival, or a line that ends in a cross: at the wall if its link was cut."""
        start, y, peer = self._number[flight.sent.node], self.y(number), flight.sent.peer
        line, end = f'<line x1="{self.x(start)}" y1="{y:g}"', self._number.get(peer, start + 1)
        if flight.arrival is not None:
            to = f'x2="{self.x(end)}" y2="{self.y(flight.lands):g}"'
            return f'{line} {to} class="arrow" marker-end="url(#{self._name})"/>'
        stop = end - 0.3 if end > start else end + 0.3
        walls = [gap - 0.5 for gap in self._walls[number] if min(start, end) < gap <= max(start, end)]
        if walls and (flight.sent.node, peer) in self._steps[number].outage.cut:
            stop = min(walls, key=lambda wall: abs(wall - start))
        x, y = self.x(stop if peer in self._number else start + 0.3), y + 8
        return f'{line} x2="{x}" y2="{y:g}" class="arrow lost"/><text x="{x}" y="{y + 4:g}" class="cross">✗</text>'

    def words(self, number: int) -> str:
        """Return the dot and the words of a step."""
        step, y = self._steps[number], self.y(number)
        worded, outage = step.worded, step.marks[0].kind == OUTAGE
        node, plate = _owner(step), f'filter="url(#{self._name}-{"red-" if step.offending else ""}plate)"'
        if node not in self._number:
            whole = visible(step.marks[0].text)  # the page shows it beside the diagram
            text = escape(whole) if len(whole) <= MAX_CENTRED else "the cuts change: select this row to see them"
            return f'<text x="50%" y="{y + 4:g}" class="event-text outage centred" {plate}>{text}</text>'
        lane, labels = self._number[node], [label(mark, step) for mark in worded]
        x, dot = self.x(lane), ""
        if any(mark.kind == "client" for mark in worded):
            dot = f'<rect x="{x}" y="{y - 5:g}" width="10" height="10" transform="translate(-5)" class="dot client"/>'
        elif not outage:
            dot = f'<circle cx="{x}" cy="{y:g}" r="{6 if step.offending else 4}" class="dot"/>'
        spans = " · ".join(
            f'<tspan class="{STYLES[mark.kind]}">{escape(text)}</tspan>' if mark.kind in STYLES else escape(text)
            for mark, text in zip(worded, labels, strict=True)
        )
        badged = number and _standing(step, node) != _standing(self._steps[number - 1], node)
        away = _badge_width(*_standing(step, node)) // 2 + 6 if badged or outage else 10
        way = self._side(number, lane, (away + LETTER * len(" · ".join(labels))) / WIDTH)
        if self._arrives(number, lane, way):
            away = max(away, 24)  # the tip of the arrow stays visible
        lifted = any(way * (self._number.get(flight.sent.peer, lane + 1) - lane) > 0 for flight in step.flights)
        side = f'dx="{away}"' if way > 0 else f'dx="{-away}" text-anchor="end"'
        return (
            f'<g{_classes(step)}><text x="{x}" {side} y="{y + (-3 if lifted else 4):g}" {plate} '
            f'class="event-text{" lifted" if lifted else ""}" '
            f'style="--x:{self._share(lane):.2f}">{spans}</text>{dot}</g>'
        )

    def _arrives(self, number: int, lane: int, way: int) -> bool:
        """Return whether an arrow ends at the dot of a step, from the right (1) or the left (-1)."""
        return any(
            flight.lands == number and self._number.get(flight.sent.peer) == lane
            for step in self._steps[:number]
            if way * (self._number.get(step.node, lane) - lane) > 0
            for flight in step.flights
        )

    def _side(self, number: int, lane: int, width: float) -> int:
        """Return where words of this width go, 1 for right and -1 for left: where they fit, and cross few arrows."""
        share = self._share(lane)
        near = [
            (self._number[step.node], self._number.get(flight.sent.peer, lane))
            for sent, step in enumerate(self._steps[: number + 1])
            for flight in step.flights
            if max(flight.lands, sent) > number - 0.6
        ]

        def cost(way: int) -> tuple[float, int, float]:
            room = 1 - share if way > 0 else share
            return max(0, width - room), sum(any(way * (end - lane) > 0 for end in ends) for ends in near), -room

        return min((1, -1), key=cost)
