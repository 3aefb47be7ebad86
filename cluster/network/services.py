"""Maelstrom's services for nodes: the maps `lin-kv`, `seq-kv` and `lww-kv`, and the timestamps `lin-tso`.

Each service is as weak as Maelstrom's, to reveal programs that rely on stronger guarantees:

    lin-kv    linearizable
    seq-kv    sequentially consistent: what changes nothing may meet one of the last 32 states, however old it is, but a
              node never goes back. A node that only reads never sees the newest state
    lww-kv    five replicas, and each request goes to any of them. With each request, one replica also learns what
              another one holds, and the last write wins
    lin-tso   increasing numbers, linearizable

They run in the router's process, so faults do not affect them.
"""

import itertools
import json
import random
from collections import deque
from typing import Any

NO_SUCH_KEY, PRECONDITION_FAILED, NOT_SUPPORTED, MALFORMED = 20, 22, 10, 12
STATES = 32
"""How many states `seq-kv` remembers, with the newest."""
REPLICAS = 5

Changes = dict[str, Any]
Answer = dict[str, Any]


def failure(code: int, text: str) -> Answer:
    """Return the body of an error."""
    return {"type": "error", "code": code, "text": text}


def as_text(value: Any) -> str:
    """Return any JSON value as text; different values have different texts.

    >>> as_text(1), as_text(True), as_text("1")
    ('1', 'true', '"1"')
    """
    return json.dumps(value, sort_keys=True)


def key_of(body: dict[str, Any]) -> str:
    """Return the key of a request, which may be any JSON value, as text."""
    return as_text(body.get("key"))


def apply(contents: Changes, body: dict[str, Any], *, may_create: bool = True) -> tuple[Answer, Changes]:
    """Return the answer of a map with the contents `contents` to a request, and the changes of the map.

    `may_create`: the map obeys `create_if_not_exists`.

    >>> apply({}, {"type": "cas", "key": 1, "from": 0, "to": 5, "create_if_not_exists": True})
    ({'type': 'cas_ok'}, {'1': 5})
    """
    kind, key = body.get("type"), key_of(body)
    if kind not in ("read", "write", "cas"):
        return failure(NOT_SUPPORTED, f"expected read, write or cas, not {kind!r}"), {}
    missing = [
        word
        for word in {"read": ["key"], "write": ["key", "value"], "cas": ["key", "from", "to"]}[kind]
        if word not in body
    ]
    if missing:
        return failure(MALFORMED, f"{kind} needs {' and '.join(missing)}"), {}
    if kind == "write":
        return {"type": "write_ok"}, {key: body["value"]}
    if key not in contents:
        if kind == "cas" and may_create and body.get("create_if_not_exists"):
            return {"type": "cas_ok"}, {key: body["to"]}
        return failure(NO_SUCH_KEY, "key does not exist"), {}
    if kind == "read":
        return {"type": "read_ok", "value": contents[key]}, {}
    expected, held = as_text(body["from"]), as_text(contents[key])
    if held != expected:
        return failure(PRECONDITION_FAILED, f"expected {expected}, but had {held}"), {}
    return {"type": "cas_ok"}, {key: body["to"]}


class LinearizableMap:
    """One map that executes requests one after the other."""

    def __init__(self) -> None:
        self.contents: Changes = {}

    def answer(self, node: str, body: dict[str, Any]) -> Answer:
        """Execute a request."""
        answer, changes = apply(self.contents, body)
        self.contents |= changes
        return answer


class SequentialMap:
    """A map with one order of changes. A node may meet an old state, but none older than it has met before.

    As in Maelstrom, a request that would change an old state is executed on the newest one. Any other meets a state
    before the newest, unless its node has already met the newest: waiting does not help, only a change does.
    """

    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.newest: Changes = {}
        self.undo: deque[Changes] = deque(maxlen=STATES - 1)
        """The values that the last changes replaced, the newest first."""
        self.count = 0
        self.met: dict[str, int] = {}
        """Node -> the number of changes in the state that it has met."""

    def answer(self, node: str, body: dict[str, Any]) -> Answer:
        """Execute a request, on an old state if it changes nothing there."""
        at = max(self.met.get(node, 0), self.count - len(self.undo))
        if at < self.count:
            at = self.rng.randrange(at, self.count)
        key = key_of(body)
        value = self.newest.get(key, ABSENT)
        for replaced in itertools.islice(self.undo, self.count - at):
            value = replaced.get(key, value)
        answer, changes = apply({} if value is ABSENT else {key: value}, body)
        if changes and (value is ABSENT or as_text(value) != as_text(changes[key])):
            answer, changes = apply(self.newest, body)
            self.undo.appendleft({key: self.newest.get(key, ABSENT)})
            self.newest |= changes
            self.count = at = self.count + 1
        self.met[node] = at
        return answer


ABSENT = object()

Change = tuple[int, float, str, Any]
"""The logical time of a write; the number written, or 0; the value as text; the value. Of two, the greater one wins."""


class Replica:
    """A replica of `lww-kv`. Its keys are in the order in which it learned of their last change."""

    def __init__(self) -> None:
        self.clock = 0
        self.contents: dict[str, Change] = {}
        self.learned: dict[str, int] = {}
        """Key -> the number of its last change here."""
        self.count = 0
        self.merged: dict[int, int] = {}
        """Other replica -> how many of its changes are known here."""

    def learn(self, key: str, change: Change) -> None:
        """Apply a change of any replica, unless a later one is known."""
        if key in self.contents and self.contents[key][:3] >= change[:3]:
            return
        self.contents[key] = change
        self.count += 1
        self.learned.pop(key, None)
        self.learned[key] = self.count

    def merge(self, number: int, other: Replica) -> None:
        """Learn everything that the replica `number` holds. Cost: its changes since the last time."""
        known = self.merged.get(number, 0)
        for key in list(itertools.takewhile(lambda key: other.learned[key] > known, reversed(other.learned))):
            self.learn(key, other.contents[key])
        self.merged[number] = other.count
        self.clock = max(self.clock, other.clock)


class LastWriteWins:
    """Replicas that learn each other's changes by chance; for each key, the last write wins."""

    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.replicas = [Replica() for _ in range(REPLICAS)]

    def answer(self, node: str, body: dict[str, Any]) -> Answer:
        """Let one replica learn from another one, and execute a request at any."""
        source, learner, asked = (self.rng.randrange(REPLICAS) for _ in range(3))
        self.replicas[learner].merge(source, self.replicas[source])
        replica = self.replicas[asked]
        key = key_of(body)
        contents = {key: replica.contents[key][3]} if key in replica.contents else {}
        answer, changes = apply(contents, body, may_create=False)
        for value in changes.values():
            number = value if type(value) in (int, float) else 0
            replica.learn(key, (replica.clock, number, as_text(value), value))
            replica.clock += 1
        return answer


class Timestamps:
    """Increasing numbers."""

    def __init__(self) -> None:
        self.next = itertools.count()

    def answer(self, node: str, body: dict[str, Any]) -> Answer:
        """Return the next number."""
        if body.get("type") != "ts":
            return failure(NOT_SUPPORTED, f"expected ts, not {body.get('type')!r}")
        return {"type": "ts_ok", "ts": next(self.next)}


SERVICES = frozenset({"lin-kv", "seq-kv", "lww-kv", "lin-tso"})


class Services:
    """All services of one cluster."""

    def __init__(self, seed: int = 0) -> None:
        self.services: dict[str, LinearizableMap | SequentialMap | LastWriteWins | Timestamps] = {
            "lin-kv": LinearizableMap(),
            "seq-kv": SequentialMap(random.Random(f"{seed} seq-kv")),
            "lww-kv": LastWriteWins(random.Random(f"{seed} lww-kv")),
            "lin-tso": Timestamps(),
        }

    def answer(self, service: str, node: str, body: dict[str, Any]) -> Answer:
        """Return the body of a service's answer to a node.

        >>> services = Services()
        >>> services.answer("lin-kv", "n1", {"type": "write", "key": 1, "value": 5})
        {'type': 'write_ok'}
        >>> services.answer("lin-kv", "n2", {"type": "read", "key": 1})
        {'type': 'read_ok', 'value': 5}
        """
        return self.services[service].answer(node, body)
