"""When a missing stream is an answer, and when an error; and which stream of several is compared."""

import base64
import itertools
import json
import time
from collections.abc import Iterator, Mapping, Sequence
from types import SimpleNamespace
from typing import Any, cast

import pytest

from capsize.cluster.node import Node
from capsize.cluster.systems import nats
from capsize.cluster.systems.nats.client import (
    BATCH,
    NO_MESSAGE,
    NO_STREAM,
    WRONG_LAST_ID,
    JetStreamClient,
    JetStreamError,
    Message,
    NatsConnection,
)
from capsize.cluster.systems.nats.dedup import Repeats
from capsize.cluster.systems.nats.streams import LastId, SetClient
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, Value


class Answering(JetStreamClient):
    """Says one after the other what it was given; the last one for ever."""

    timeout_s = 0.6

    def __init__(self, *answers: Value | JetStreamError) -> None:
        super().__init__(cast(Node, SimpleNamespace(name="n1")), direct=False, replicas=3)
        self.answers = list(answers)

    def _read(self, key: Value) -> Reply:
        answer = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        if isinstance(answer, JetStreamError):
            raise answer
        return Reply(answer, {"revision": 1})


def read(*answers: Any) -> Reply:
    """Read on a clock that moves only while the client sleeps."""
    slept: list[float] = []
    with pytest.MonkeyPatch.context() as patch:
        clock = SimpleNamespace(monotonic=lambda: sum(slept), sleep=slept.append)
        patch.setattr("capsize.cluster.systems.nats.client.time", clock)
        return Answering(*answers).invoke(Invocation("read", 1))


GONE = JetStreamError(NO_STREAM, "stream not found")


def test_a_stream_that_stays_gone_holds_nothing() -> None:
    reply = read(GONE)
    assert reply.result is None
    assert reply.meta["stream"] == "not found"


def test_a_stream_that_comes_back_was_never_gone() -> None:
    assert read(GONE, GONE, 7).result == 7


def test_any_other_error_is_one() -> None:
    with pytest.raises(JetStreamError, match="unavailable"):
        read(GONE, JetStreamError(10008, "unavailable"))


class Stream(SetClient):
    """The stream's leader, as far as conditions go: takes a message only behind the last one that it took."""

    def __init__(self, last_id: LastId) -> None:
        super().__init__(cast(Node, SimpleNamespace(name="n1")), direct=False, replicas=3)
        self.last_id = last_id
        self.ids: list[str] = []

    def ask(self, subject: str, payload: bytes, headers: Mapping[str, str] | None = None) -> Any:
        assert headers is not None
        last = self.ids[-1] if self.ids else ""
        if headers.get("Nats-Expected-Last-Msg-Id", last) != last:
            raise JetStreamError(WRONG_LAST_ID, f"wrong last msg ID: {last}")
        self.ids.append(headers["Nats-Msg-Id"])
        return {"seq": len(self.ids)}


def test_a_chained_message_is_bound_to_the_one_before_it_and_a_refusal_tells_which_that_is() -> None:
    stream = Stream(LastId())
    stream.invoke(Invocation("add", 1, 5))
    stream.invoke(Invocation("add", 1, 6))
    assert stream.ids == ["1:5", "1:6"]
    stream.ids.append("1:7")  # somebody else was quicker
    with pytest.raises(DefiniteError, match="1:6 was not the last message"):
        stream.invoke(Invocation("add", 1, 8))
    stream.invoke(Invocation("add", 1, 9))
    assert stream.ids == ["1:5", "1:6", "1:7", "1:9"]


@pytest.mark.parametrize("order", [("KV_capsize", "capsize-set"), ("capsize-set", "KV_capsize")])
def test_replicas_are_compared_by_the_stream_that_is_used(
    monkeypatch: pytest.MonkeyPatch, order: tuple[str, str]
) -> None:
    states = {"KV_capsize": {"last_seq": 0, "messages": 0}, "capsize-set": {"last_seq": 7, "messages": 5}}
    details = [{"name": name, "state": states[name]} for name in order]
    monkeypatch.setattr(nats, "get_json", lambda *_, **__: {"account_details": [{"stream_detail": details}]})
    system = nats.Nats()
    for name in states:
        system.ensure_stream(cast(JetStreamClient, SimpleNamespace(stream=name, create=lambda: "group")))
    node = cast(Node, SimpleNamespace(name="n1", reach=lambda _: ("127.0.0.1", 1)))
    last, held = system.replica(node, None)
    assert last == 7
    assert '"messages": 5' in held


def test_servers_that_hold_different_streams_are_not_compared(monkeypatch: pytest.MonkeyPatch) -> None:
    held = {"n1": ("capsize-set", 7), "n2": ("KV_capsize", 0)}

    def monitor(name: str, *_: Any, **__: Any) -> Any:
        stream, last = held[name]
        return {"account_details": [{"stream_detail": [{"name": stream, "state": {"last_seq": last}}]}]}

    monkeypatch.setattr(nats, "get_json", monitor)
    system = nats.Nats(replicas="1")
    system.nodes = tuple(cast(Node, SimpleNamespace(name=name, reach=lambda _, name=name: name)) for name in held)
    for stream in ("KV_capsize", "capsize-set"):
        system.ensure_stream(cast(JetStreamClient, SimpleNamespace(stream=stream, create=lambda: "")))
    assert system.replica(system.nodes[0], None)[0] == 7
    with pytest.raises(LookupError, match="n2 has no replica"):
        system.replica(system.nodes[1], None)


def test_with_one_replica_the_status_is_that_of_the_clusters_own_group(monkeypatch: pytest.MonkeyPatch) -> None:
    group = {"id": "a", "state": "LEADER", "term": 3, "applied": 5, "pindex": 5}
    monkeypatch.setattr(nats, "get_json", lambda _, path: {"$SYS": {"_meta_": group}} if path == "/raftz" else {})
    system = nats.Nats(replicas="1")
    system.ensure_stream(cast(JetStreamClient, SimpleNamespace(stream="KV_capsize", create=lambda: "")))
    status = system.status(cast(Node, SimpleNamespace(name="n1", reach=lambda _: ("127.0.0.1", 1))))
    assert (status.role, status.term) == ("leader", 3)


class Leader(SetClient):
    """A set whose leader holds these messages: sequence number -> value. It counts the round trips."""

    def __init__(self, held: Mapping[int, int], expected: Sequence[int]) -> None:
        super().__init__(cast(Node, SimpleNamespace(name="n1")), direct=False, replicas=3)
        self.held, self.round_trips = held, 0
        self.sequences = {self.subject(1): list(expected)}

    def ask_all(self, subject: str, payloads: Sequence[bytes]) -> list[Message]:
        self.round_trips += 1
        return [Message(0, {}, json.dumps(self._next(json.loads(payload)["seq"])).encode()) for payload in payloads]

    def _next(self, first: int) -> dict[str, Any]:
        sequence = min((number for number in self.held if number >= first), default=None)
        if sequence is None:
            return {"error": {"err_code": NO_MESSAGE}}
        return {"message": {"seq": sequence, "data": base64.b64encode(b"%d" % self.held[sequence]).decode()}}


@pytest.mark.parametrize(("expected", "round_trips"), [((2, 5, 9), 1), ((9, 2), 2), ((), 4), ((1, 2, 3, 5, 9, 11), 1)])
def test_a_read_returns_what_the_leader_holds_whatever_the_client_expects(
    expected: tuple[int, ...], round_trips: int
) -> None:
    leader = Leader({2: 20, 5: 50, 9: 20}, expected)
    assert leader.invoke(Invocation("read", 1)).result == (20, 50, 20)
    assert leader.round_trips == round_trips
    leader.invoke(Invocation("read", 1))
    assert leader.round_trips == round_trips + 1


class Replicas(NatsConnection):
    """A connection to n1. Each server holds messages (sequence number -> value); they get requests in this order."""

    tcp = SimpleNamespace()

    def __init__(self, held: Mapping[str, Mapping[int, bytes]], order: Sequence[str]) -> None:
        self.held, self.order = held, itertools.cycle(order)
        self.inbox, self.count, self.info = "inbox", 0, {"server_id": "n1"}
        self.arriving: list[tuple[str, bytes, Message]] = []

    def publish(self, subject: str, payload: bytes, headers: Mapping[str, str] | None, answer_to: str = "") -> None:
        assert headers is not None
        server, begin = next(self.order), json.loads(payload)["seq"]
        held = self.held[server]
        there = [number for number in sorted(held) if number >= begin][:BATCH]
        answers = [Message(0, {"Nats-Sequence": str(number), "Nats-Subject": "s"}, held[number]) for number in there]
        self.arriving += [(answer_to, b"1", one) for one in (*answers, Message(204 if there else 404, {}, b""))]
        traces: list[dict[str, Any]] = [{"server": {"id": server}}]
        if server != "n1":
            traces.insert(self.count % 2, {"server": {"id": "n1"}, "hops": 1})
        self.arriving += [(headers["Nats-Trace-Dest"], b"1", Message(0, {}, json.dumps(t).encode())) for t in traces]

    def _messages(self) -> Iterator[tuple[str, bytes, Message]]:
        while self.arriving:
            yield self.arriving.pop(0)


def digest(held: Mapping[int, bytes], order: Sequence[str] = ("n1",)) -> str:
    client = Answering(None)
    client.connection = Replicas({"n1": held, "n2": {1: b"other"}}, order)
    return client.contents()


def test_a_digest_has_nothing_of_the_replicas_of_other_servers() -> None:
    held = {number: b"%d" % number for number in range(1, 2 * BATCH + 1)}
    assert digest(held, order=("n2", "n2", "n1")) == digest(held)
    with pytest.raises(JetStreamError, match="only the replicas of other servers answer"):
        digest(held, order=("n2",))


def test_replicas_with_equal_counts_and_different_messages_have_different_digests() -> None:
    held = {number: b"%d" % number for number in range(1, 2 * BATCH + 1)}
    assert digest(held) == digest(dict(held))
    assert digest(held) != digest({**held, BATCH + 7: b"1008"})
    assert digest({1: b"5"}) != digest({2: b"5"})


class Deduplicating(SetClient):
    """A set whose stream notes the ids of all messages that it gets, also of those that are sent without waiting."""

    def __init__(self) -> None:
        super().__init__(cast(Node, SimpleNamespace(name="n1")), direct=False, replicas=3)
        self.repeats = Repeats()
        self.connection = cast(NatsConnection, SimpleNamespace(publish=self.ask))
        self.ids: list[str] = []

    def ask(self, subject: str, payload: bytes, headers: Mapping[str, str] | None = None) -> Any:
        assert headers is not None
        self.ids.append(headers["Nats-Msg-Id"])
        return {"seq": len(self.ids)}


def test_the_last_but_one_message_of_each_subject_is_repeated_with_its_old_id() -> None:
    stream = Deduplicating()
    for key, value in ((1, 0), (1, 1), (2, 2), (2, 3)):
        stream.invoke(Invocation("add", key, value))
    first, second, first_again, third, again, fourth, other = stream.ids
    assert len({first, second, third, fourth}) == 4
    assert first_again == again == first
    assert other in (first, third)


class Limited(Deduplicating):
    """A set on a server that remembers ids for at most `limit_s`; the test sets the time."""

    def __init__(self, limit_s: float) -> None:
        super().__init__()
        self.limit_s, self.now_s = limit_s, 0.0

    def ask(self, subject: str, payload: bytes, headers: Mapping[str, str] | None = None) -> Any:
        if ".STREAM.CREATE." not in subject:
            return super().ask(subject, payload, headers)
        window_ns = json.loads(payload).get("duplicate_window", min(120, self.limit_s) * 1e9)
        if window_ns > self.limit_s * 1e9:
            raise JetStreamError(10052, "duplicates window can not be larger then server limit")
        return {"config": {"duplicate_window": window_ns}}


@pytest.mark.parametrize(
    ("limit_s", "later_s", "repeated"),
    [(10, 4, True), (10, 6, False), (600, 59, True), (600, 61, False), (1e9, 1e8, True), (1e9, 2e8, False)],
)
def test_a_message_is_repeated_only_in_the_first_half_of_the_streams_window(
    monkeypatch: pytest.MonkeyPatch, limit_s: float, later_s: float, repeated: bool
) -> None:
    stream = Limited(limit_s)
    monkeypatch.setattr("time.monotonic", lambda: stream.now_s)
    stream.create()
    stream.invoke(Invocation("add", 1, 0))
    stream.invoke(Invocation("add", 1, 1))
    stream.now_s = later_s
    stream.invoke(Invocation("add", 2, 2))
    assert (stream.ids[-1] == stream.ids[0]) is repeated


def test_messages_that_the_stream_drops_are_not_repeated() -> None:
    repeats = Repeats()
    for sequence in (2, 1, 3):
        repeats.add(sequence, ("s", b"%d" % sequence, {}), time.monotonic())
    assert repeats.next() == ("s", b"2", {})
    repeats.forget()
    assert repeats.next() is None
    repeats.forget(for_good=True)
    for sequence in (4, 5):
        repeats.add(sequence, ("s", b"", {}), time.monotonic())
    assert repeats.next() is None
