"""The outcome of an operation (ok, fail or info), and which process continues after it."""

import asyncio
import itertools
import json
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import pytest

from capsize.checker.checker import Checker
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.client import Client
from capsize.cluster.protocols.json_lines import parse_reply
from capsize.errors import DefiniteError
from capsize.history import load_history
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation, Reply, Value
from capsize.history.recorder import Recorder
from capsize.test.clients.load import Load
from capsize.test.clients.worker import Worker
from capsize.waiter import Waiter
from capsize.workloads import Workload
from capsize.workloads.lock import Locks

WRITE, READ = Invocation("write", 1, 5), Invocation("read", 1)


class Scripted(Client):
    def __init__(self, opened: Exception | None, answer: Reply | BaseException) -> None:
        self.opened, self.answer, self.closed = opened, answer, False

    def open(self) -> None:
        if self.opened is not None:
            raise self.opened

    def invoke(self, op: Invocation) -> Reply:
        if isinstance(self.answer, BaseException):
            raise self.answer
        return self.answer

    def close(self) -> None:
        self.closed = True


class Bench:
    def __init__(self, tmp_path: Path, make: Callable[[], Client], *, timeout_s: float = 0.1) -> None:
        self.path = tmp_path / "history.jsonl"
        self.made: list[Client] = []

        def made(node: str, process: int) -> Client:
            self.made.append(make())
            return self.made[-1]

        clock = MonotonicClock()
        self.recorder = Recorder(self.path, clock)
        self.worker = Worker(
            "n4", processes=itertools.count(3, 10), make=made, recorder=self.recorder, reads=frozenset({"read"}),
            timeout_s=timeout_s, clock=clock,
        )  # fmt: skip

    def events(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.path.read_text().splitlines()[1:]]


def refused() -> Exception:
    return ConnectionRefusedError("nobody listens")


@pytest.mark.parametrize(
    ("op", "opened", "answer", "outcome", "next_process"),
    [
        (WRITE, None, Reply(None), "ok", 3),
        (WRITE, None, DefiniteError("not the leader"), "fail", 3),
        (WRITE, None, TimeoutError("timed out"), "info", 13),
        (WRITE, None, ConnectionResetError("reset"), "info", 13),
        (WRITE, None, ValueError("a client's own bug"), "info", 13),
        (READ, None, TimeoutError("timed out"), "fail", 3),
        (WRITE, DefiniteError("connection refused"), Reply(None), "fail", 3),
        (WRITE, refused(), Reply(None), "fail", 3),
        (WRITE, TimeoutError("connecting"), Reply(None), "fail", 3),
        (WRITE, None, Reply(b"no JSON value"), "info", 13),  # type: ignore[arg-type]
    ],
)
def test_each_exception_has_its_outcome_and_an_unknown_one_ends_the_process(
    tmp_path: Path, op: Invocation, opened: Exception | None, answer: Any, outcome: str, next_process: int
) -> None:
    bench = Bench(tmp_path, lambda: Scripted(opened, answer))
    assert bench.worker.perform(op).outcome == outcome
    assert bench.worker.process == next_process
    invoke, completion = bench.events()
    assert (invoke["type"], invoke["process"], invoke["node"]) == ("invoke", 3, "n4")
    assert (completion["type"], completion["process"]) == (outcome, 3)
    assert completion["time_ns"] >= invoke["time_ns"]


def test_after_anything_but_ok_the_next_operation_gets_a_new_connection(tmp_path: Path) -> None:
    bench = Bench(tmp_path, lambda: Scripted(None, DefiniteError("no")))
    bench.worker.perform(WRITE)
    bench.worker.perform(WRITE)
    assert len(bench.made) == 2
    assert all(isinstance(client, Scripted) and client.closed for client in bench.made)


def test_a_connection_that_works_is_kept_and_the_timeout_is_the_clients(tmp_path: Path) -> None:
    bench = Bench(tmp_path, lambda: Scripted(None, Reply(7)))
    bench.worker.perform(READ)
    bench.worker.perform(READ, final=True)
    assert len(bench.made) == 1
    assert bench.made[0].timeout_s == 0.1
    assert [event.get("final") for event in bench.events()] == [None, None, True, None]


def test_the_invocation_is_on_disk_before_the_client_is_asked(tmp_path: Path) -> None:
    seen: list[int] = []

    class Looks(Client):
        def invoke(self, op: Invocation) -> Reply:
            seen.append(len((tmp_path / "history.jsonl").read_text().splitlines()))
            return Reply(None)

    Bench(tmp_path, Looks).worker.perform(WRITE)
    assert seen == [2]


def test_keys_and_values_of_every_shape_are_recorded(tmp_path: Path) -> None:
    big = 2**80
    bench = Bench(tmp_path, lambda: Scripted(None, Reply((1, (2, None)))))
    bench.worker.perform(Invocation("cas", "käse", (None, big)))
    invoke, completion = bench.events()
    assert (invoke["key"], invoke["value"]) == ("käse", [None, big])
    assert completion["result"] == [1, [2, None]]


class Blocks(Client):
    """Fails, and then waits in `close` for a server that is held still."""

    def __init__(self, answer: BaseException) -> None:
        self.answer, self.let_go = answer, threading.Event()

    def invoke(self, op: Invocation) -> Reply:
        raise self.answer

    def close(self) -> None:
        self.let_go.wait(30)


def test_a_client_that_never_lets_go_is_left_behind_and_its_answer_stands(tmp_path: Path) -> None:
    made: list[Blocks] = []

    def make() -> Client:
        made.append(Blocks(TimeoutError("no answer")))
        return made[-1]

    bench = Bench(tmp_path, make, timeout_s=0.0)
    thread = threading.Thread(target=bench.worker.perform, args=(WRITE,), daemon=True)
    thread.start()
    for _ in range(3000):
        if bench.worker.abandon_if_stuck():
            break
        thread.join(0.02)
    else:
        pytest.fail("a client that blocks in close() was never given up")
    assert bench.worker.epoch == 1
    assert [event["type"] for event in bench.events()] == ["invoke", "info"]
    made[0].let_go.set()


class Unspeakable(Exception):
    def __str__(self) -> str:
        raise KeyError("message")


@pytest.mark.parametrize("error", [asyncio.CancelledError(), SystemExit(3), KeyboardInterrupt(), Unspeakable()])
def test_whatever_a_client_raises_its_operation_is_completed(tmp_path: Path, error: BaseException) -> None:
    bench = Bench(tmp_path, lambda: Scripted(None, error))
    assert bench.worker.perform(WRITE).outcome == "info"
    assert [event["type"] for event in bench.events()] == ["invoke", "info"]
    assert type(error).__name__ in bench.events()[1]["error"]


@pytest.mark.parametrize(
    ("error", "meta"),
    [(KeyError("x"), {"broke": True}), (TimeoutError("no answer"), None), (DefiniteError("no"), {"refused": True})],
)
def test_a_final_read_says_whether_a_node_or_the_client_itself_was_the_reason(
    tmp_path: Path, error: Exception, meta: object
) -> None:
    bench = Bench(tmp_path, lambda: Scripted(None, error))
    bench.worker.perform(READ, final=True)
    assert bench.events()[1].get("meta") == meta


@pytest.mark.parametrize(("field", "meta"), [({"not_leader": True}, {"not_leader": True}), ({}, None)])
def test_only_the_field_of_an_answer_says_that_a_node_does_not_lead(
    tmp_path: Path, field: dict[str, bool], meta: object
) -> None:
    with pytest.raises(DefiniteError) as refusal:
        parse_reply({"id": 1, "type": "fail", "error": "not the leader", **field})
    bench = Bench(tmp_path, lambda: Scripted(None, refusal.value))
    assert (bench.worker.perform(WRITE).outcome, bench.events()[1].get("meta")) == ("fail", meta)


def test_meta_that_is_not_a_dictionary_is_refused(tmp_path: Path) -> None:
    class Slips(Client):
        def invoke(self, op: Invocation) -> Reply:
            return Reply(7, "n2")  # type: ignore[arg-type]

    bench = Bench(tmp_path, Slips)
    assert bench.worker.perform(READ).outcome == "fail"
    assert "meta is 'n2'; expected a dict" in bench.events()[1]["error"]


def test_bytes_that_are_no_text_are_recorded_and_read_again(tmp_path: Path) -> None:
    torn = b"ab\xff".decode("utf-8", "surrogateescape")
    bench = Bench(tmp_path, lambda: Scripted(None, Reply(torn, {"node": torn})))
    bench.worker.perform(WRITE)
    bench.worker.perform(READ)
    read = load_history(bench.path).operation(1)
    assert (read.result, read.meta) == (torn, {"node": torn})


class Finite(Workload):
    """Two requests, and then `after`."""

    name, reads, after = "finite", frozenset({"read"}), StopIteration

    def requests(self, thread: int) -> Iterator[Invocation]:
        yield from (WRITE, READ)
        if self.after is not StopIteration:
            raise self.after("nothing comes to mind")

    def final_reads(self, keys: Iterable[Value]) -> list[Invocation]:
        return [Invocation("read", key) for key in keys]

    def checkers(self) -> list[Checker]:
        return []


def load_of(tmp_path: Path, workload: Workload, make: Callable[[str, int], Client]) -> Load:
    clock = MonotonicClock()
    recorder = Recorder(tmp_path / "history.jsonl", clock)
    return Load(
        workload, ["n1"], make=make, recorder=recorder, clock=clock, rate=1000.0, timeout_s=0.0,
        processes=itertools.count(),
    )  # fmt: skip


def test_a_workload_that_breaks_ends_the_load_with_its_own_words(tmp_path: Path) -> None:
    workload = Finite(1, 1)
    workload.after = KeyError  # type: ignore[assignment]
    load = load_of(tmp_path, workload, lambda node, process: Scripted(None, Reply(1)))
    load.start()
    deadline = time.monotonic() + 60
    while load.failure is None and time.monotonic() < deadline:
        time.sleep(0.01)
    load.stop()
    assert str(load.failure) == "the workload finite broke: KeyError: 'nothing comes to mind'"


def test_with_one_client_per_node_the_others_begin_when_the_load_is_resumed(tmp_path):
    connected = []
    load = load_of(tmp_path, Finite(1, 3), lambda node, process: connected.append(process) or Scripted(None, Reply(1)))
    load.start(one_per_node=True)
    assert wait_until(lambda: load.has_written, 60)
    load.pause()
    assert connected == [0]
    load.resume()
    assert wait_until(lambda: {0, 1, 2} <= {*connected}, 60)
    load.stop()


@pytest.mark.parametrize("interrupt", [Load.pause, Load.end])
@pytest.mark.parametrize(("skipped", "following"), [("", "release"), ("release", "acquire")])
def test_a_lock_is_released_although_the_load_pauses_or_ends(tmp_path, interrupt, skipped, following):
    sent = []

    class Interrupts(Client):
        def invoke(self, op):
            sent.append(op)
            interrupt(load)
            return Reply(1)

    workload = Locks(1, 1)
    workload.skip_operations(skipped)
    load = load_of(tmp_path, workload, lambda node, process: Interrupts())
    load.start()
    assert wait_until(lambda: len(sent) >= 2, 30)
    load.stop()
    assert [op.f for op in sent] == ["acquire", following]


def test_final_reads_go_on_with_a_new_client_when_one_never_lets_go(tmp_path: Path) -> None:
    clients: list[Client] = [Blocks(TimeoutError("no answer")), *(Scripted(None, Reply(1)) for _ in range(3))]
    load = load_of(tmp_path, Finite(1, 1), lambda node, process: clients.pop(0))
    assert load.read_finally([1, 2, 3], timeout_s=20.0, waiter=Waiter()) == 0


def test_a_final_reader_may_end_at_any_moment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    class EndsAfterEachLook(threading.Thread):
        looks = 0

        def is_alive(self) -> bool:
            self.join()
            self.looks += 1
            return self.looks == 1

    load = load_of(tmp_path, Finite(1, 1), lambda node, process: Scripted(None, Reply(1)))
    monkeypatch.setattr(threading, "Thread", EndsAfterEachLook)
    assert load.read_finally([1], timeout_s=20.0, waiter=Waiter()) == 0


def test_the_first_of_three_clients_waits_longer_than_an_election(tmp_path: Path) -> None:
    workload, made = Finite(1, 3), dict[int, Client]()
    workload.clients_per_node = 3
    clock = MonotonicClock()
    load = Load(
        workload, ["n1"], make=lambda node, process: made.setdefault(process, Scripted(None, Reply(1))),
        recorder=Recorder(tmp_path / "history.jsonl", clock), clock=clock, rate=1000.0, timeout_s=1.0,
        processes=itertools.count(), election_s=3.0,
    )  # fmt: skip
    load.start()
    assert wait_until(lambda: load.has_written, 60)
    assert wait_until(lambda: len(made) == 3 and all("timeout_s" in vars(client) for client in made.values()), 60)
    load.stop()
    assert [made[process].timeout_s for process in range(3)] == [4.0, 1.0, 1.0]


def test_two_threads_at_one_worker_never_share_a_process_id(tmp_path: Path) -> None:
    asked, answer = threading.Event(), threading.Event()

    class SlowWrites(Client):
        def invoke(self, op: Invocation) -> Reply:
            if op == WRITE:
                asked.set()
                answer.wait(60)
            return Reply(1)

    bench = Bench(tmp_path, SlowWrites)
    first = threading.Thread(target=bench.worker.perform, args=(WRITE,))
    first.start()
    assert asked.wait(60)
    assert bench.worker.perform(READ).outcome == "ok"
    answer.set()
    first.join(60)
    assert [(op.process, op.outcome) for op in load_history(bench.path)] == [(3, "info"), (13, "ok")]


def test_a_request_that_is_chosen_after_the_load_has_stopped_is_not_sent(tmp_path: Path, monkeypatch) -> None:
    choosing, stopped = list[threading.Thread](), threading.Event()

    class Hesitant(Finite):
        def requests(self, thread: int) -> Iterator[Invocation]:
            choosing.append(threading.current_thread())
            stopped.wait(60)
            yield WRITE

    monkeypatch.setattr("capsize.test.clients.load.GRACE_S", 0.0)
    load = load_of(tmp_path, Hesitant(1, 1), lambda node, process: Scripted(None, Reply(1)))
    load.start()
    assert wait_until(lambda: choosing, 60)
    load.stop()
    stopped.set()
    choosing[0].join(60)
    assert len(load_history(tmp_path / "history.jsonl")) == 0
