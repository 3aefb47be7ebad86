"""A program that answers concurrently serves all clients of its node, and keeps them apart."""

import sys
from concurrent.futures import wait

import psutil
import pytest

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.client import in_background
from capsize.cluster.protocols import shared_program
from capsize.cluster.protocols.json_lines import NotKnown, ProgramClient
from capsize.cluster.protocols.program_pool import PooledClient, ProgramPool
from capsize.errors import DefiniteError

PROGRAM = """
import json, os, sys, time
held = []
for line in sys.stdin:
    request = json.loads(line)
    f, connection = request["f"], request.get("connection", 0)
    assert connection not in [each["result"]["connection"] for each in held], "two requests on one connection"
    result = {**request, "connection": connection, "pid": os.getpid(), "held": len(held)}
    answer = {"id": request["id"], "type": sys.argv[1] if f == "open" else "ok", "concurrent": True, "result": result}
    if f == "exit":
        sys.exit("error: no more")
    if f == "hold":
        held.append(answer)
        continue
    while f == "release" and held:
        print(json.dumps(held.pop()))
    print("hello" if f == "chat" else json.dumps(answer), flush=True)
    if f == "freeze":
        time.sleep(120)
"""


@pytest.fixture
def pool():
    made = ProgramPool()
    yield made
    made.close_idle()


def new_client(pool, open_is="ok"):
    client = PooledClient(pool, ProgramClient([sys.executable, "-IS", "-c", PROGRAM, open_is]))
    client.timeout_s = 60.0
    return client


def opened(pool):
    client = new_client(pool)
    client.open()
    return client


def holding(pool, count):
    """Return clients whose requests wait in the program, and their future answers."""
    watcher, clients = opened(pool), [opened(pool) for _ in range(count)]
    answers = [in_background("hold", lambda each=each: each.request("hold", id(each))) for each in clients]
    assert wait_until(lambda: watcher.request("look")["held"] == count, 60.0)
    watcher.close()
    return clients, answers


def time_out(client, f="hold", value=None):
    client.timeout_s = 0.05
    with pytest.raises(TimeoutError):
        client.request(f, value)


def test_clients_that_begin_together_start_one_program(pool):
    clients = [task.result() for task in [in_background("open", lambda: opened(pool)) for _ in range(8)]]
    answers = [client.request("look") for client in clients]
    assert len({answer["pid"] for answer in answers}) == 1
    assert sorted(answer["connection"] for answer in answers) == list(range(8))


def test_a_program_whose_node_refuses_is_shared_too(pool):
    clients = [new_client(pool, "fail") for _ in range(2)]
    for client in clients:
        with pytest.raises(DefiniteError):
            client.open()
    assert len({client.request("look")["pid"] for client in clients}) == 1


def test_answers_in_any_order_reach_their_own_clients(pool):
    clients, answers = holding(pool, 3)
    opened(pool).request("release")
    assert [answer.result(60)["value"] for answer in answers] == list(map(id, clients))


def test_each_request_has_the_timeout_of_its_client(pool):
    first, second = opened(pool), opened(pool)
    second.timeout_s = 90.0
    assert [client.request("look")["timeout_s"] for client in (first, second)] == [60.0, 90.0]


def test_a_connection_is_used_again_only_after_its_late_answer(pool, monkeypatch):
    monkeypatch.setattr(shared_program, "OVERDUE_S", 600.0)
    late = opened(pool)
    time_out(late)
    late.close()
    assert opened(pool).request("release")["connection"] == 1
    answer = opened(pool).request("look")
    assert (answer["f"], answer["connection"]) == ("look", 0)


def test_a_client_that_goes_on_after_a_timeout_waits_for_the_late_answer_and_drops_it(pool):
    late, other = opened(pool), opened(pool)
    time_out(late)
    time_out(late, "look")
    other.request("release")
    late.timeout_s = 60.0
    assert late.request("look", 7)["value"] == 7


def test_closing_a_client_ends_its_wait_and_no_other(pool):
    clients, answers = holding(pool, 2)
    clients[0].close()
    assert isinstance(answers[0].exception(60), ConnectionResetError)
    opened(pool).request("release")
    assert answers[1].result(60)["f"] == "hold"


@pytest.mark.parametrize(("f", "error"), [("exit", ConnectionResetError), ("chat", NotKnown)])
def test_an_exit_or_an_invalid_line_leaves_all_open_requests_unknown(pool, f, error):
    _, answers = holding(pool, 2)
    with pytest.raises(error):
        opened(pool).request(f)
    assert [type(answer.exception(60)) for answer in answers] == [error, error]
    assert opened(pool).request("look")["f"] == "look"


def test_a_program_that_owes_an_answer_for_too_long_ends_with_its_last_client(pool, monkeypatch):
    monkeypatch.setattr(shared_program, "OVERDUE_S", -1.0)
    late, other = opened(pool), opened(pool)
    pid = other.request("look")["pid"]
    time_out(late)
    late.close()
    assert opened(pool).request("look")["pid"] != pid
    assert other.request("look")["pid"] == pid
    other.close()
    assert not psutil.pid_exists(pid)


def test_a_program_that_reads_nothing_is_replaced(pool):
    client = opened(pool)
    pid = client.request("freeze")["pid"]
    time_out(client, "look", "a" * 2**21)
    assert wait_until(lambda: not psutil.pid_exists(pid), 60.0)
    assert opened(pool).request("look")["pid"] != pid


def test_a_program_without_clients_ends(pool, monkeypatch):
    monkeypatch.setattr(shared_program, "IDLE_S", 0.01)
    client = opened(pool)
    pid = client.request("look")["pid"]
    client.close()
    assert wait_until(lambda: not psutil.pid_exists(pid), 60.0)


def test_the_end_of_a_cluster_ends_a_program_that_is_in_use(pool):
    pid = opened(pool).request("look")["pid"]
    _, answers = holding(pool, 1)
    pool.close_idle()
    assert not psutil.pid_exists(pid)
    assert not wait(answers, 60).not_done
