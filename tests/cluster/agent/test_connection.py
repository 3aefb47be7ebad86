"""The controller's end of an agent: bounded, and over more than one connection."""

from __future__ import annotations

import json
import queue
import threading
from collections.abc import Callable, Iterable

import pytest

from capsize.cluster.agent import connection
from capsize.cluster.agent.connection import AgentConnection
from capsize.cluster.agent.protocol import Offer, begin
from capsize.errors import BackendError


class Wire:
    """One connection to an agent that answers every request with its own word, until it is cut."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.answers: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self.got: list[str] = []
        self.silent = False

    def send(self, line: bytes) -> None:
        request = json.loads(line)
        self.got.append(request["do"])
        if not self.silent:
            self.answers.put(json.dumps({"id": request["id"], "ok": True, "result": self.name}).encode())

    def lines(self) -> Iterable[bytes]:
        while (line := self.answers.get()) is not None:
            yield line

    def cut(self) -> None:
        self.answers.put(None)


def over(
    first: Wire, again: Callable[[], tuple[Callable[[bytes], None], Iterable[bytes]]] | None = None
) -> AgentConnection:
    return AgentConnection("n1", first.send, first.lines(), lambda: "its last words", again=again)


def test_without_a_second_connection_an_agent_whose_first_ended_is_gone() -> None:
    wire = Wire("first")
    agent = over(wire)
    assert agent.remote.hello() == "first"
    wire.silent = True
    waiting = begin(agent.remote.disk.freeze)
    wire.cut()
    with pytest.raises(BackendError, match=r"n1: the agent is gone \(its last words\)"):
        waiting()
    with pytest.raises(BackendError, match="n1: the agent is gone"):
        agent.remote.disk.thaw()


def test_what_was_under_way_has_failed_and_what_is_ordered_meanwhile_waits_for_the_new_connection() -> None:
    first, second, may_come = Wire("first"), Wire("second"), threading.Event()

    def again() -> tuple[Callable[[bytes], None], Iterable[bytes]]:
        assert may_come.wait(60.0)
        return second.send, second.lines()

    agent = over(first, again)
    first.silent = True
    under_way, harmless = begin(agent.remote.disk.freeze), begin(agent.remote.process.probe)
    first.cut()
    with pytest.raises(BackendError, match="n1: the connection was lost"):
        under_way()
    meanwhile = begin(agent.remote.disk.thaw)
    assert second.got == []
    may_come.set()
    assert meanwhile() == "second"
    assert harmless() == "second"
    assert (first.got, second.got) == (["disk.freeze", "process.probe"], ["process.probe", "disk.thaw"])


def test_a_connection_that_cannot_be_made_anew_fails_what_waited_for_it() -> None:
    first, tried = Wire("first"), threading.Event()

    def again() -> tuple[Callable[[bytes], None], Iterable[bytes]]:
        assert tried.wait(60.0)
        raise BackendError("n1: the agent is gone: nobody answers")

    agent = over(first, again)
    first.cut()
    while agent._parked is None:
        threading.Event().wait(0.001)
    waiting = begin(agent.remote.disk.thaw)
    tried.set()
    with pytest.raises(BackendError, match="nobody answers"):
        waiting()
    with pytest.raises(BackendError, match="nobody answers"):
        agent.remote.ping()


def test_after_quit_no_new_connection_is_made() -> None:
    first, tries = Wire("first"), list[str]()

    def again() -> tuple[Callable[[bytes], None], Iterable[bytes]]:
        tries.append("again")
        raise BackendError("not to be tried")

    agent = over(first, again)
    agent.remote.quit()
    first.cut()
    with pytest.raises(BackendError, match="n1: the agent is gone"):
        agent.remote.ping()
    assert tries == []


@pytest.fixture
def starting(monkeypatch: pytest.MonkeyPatch) -> Wire:
    """A connection to an agent that has not answered yet. Requests have no time of their own."""
    monkeypatch.setattr(connection, "offers_of", lambda _: dict.fromkeys(("hello", "quit"), Offer(within_s=0.0)))
    wire = Wire("first")
    wire.silent = True
    return wire


def test_an_agent_gets_extra_time_until_its_first_answer(starting: Wire) -> None:
    agent = over(starting)
    waiting = begin(agent.remote.hello)
    threading.Timer(0.05, starting.answers.put, [b'{"id": 1, "ok": true, "result": "late"}']).start()
    assert waiting() == "late"
    with pytest.raises(BackendError, match="within 0 s"):
        agent.remote.hello()


def test_the_wait_for_a_start_is_bounded(starting: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connection, "START_TIMEOUT_S", 0.01)
    with pytest.raises(BackendError, match=r"'hello' within 0\.01 s"):
        over(starting).remote.hello()


def test_quitting_does_not_wait_for_a_start(starting: Wire) -> None:
    with pytest.raises(BackendError, match="'quit' within 0 s"):
        over(starting).remote.quit()


def test_an_agent_that_dies_while_it_starts_ends_the_wait(starting: Wire) -> None:
    waiting = begin(over(starting).remote.hello)
    starting.cut()
    with pytest.raises(BackendError, match="the agent is gone"):
        waiting()
