"""Each service is as weak as Maelstrom's, and no weaker."""

import random
from typing import Any

import pytest

from capsize.checker.workloads.eventual import everything_is_counted
from capsize.cluster.network.services import STATES, Services
from capsize.history.columns import History
from capsize.history.operation import Operation

NODES = ("n1", "n2", "n3")


def value_of(services: Services, service: str, node: str, key: str = "x") -> Any:
    return services.answer(service, node, {"type": "read", "key": key}).get("value")


def write(services: Services, service: str, node: str, value: Any, key: str = "x") -> None:
    assert services.answer(service, node, {"type": "write", "key": key, "value": value}) == {"type": "write_ok"}


def written(service: str, seed: int = 1) -> tuple[Services, list[Any]]:
    """Write 0 to 49, each read by another node; return what it saw."""
    services, seen = Services(seed), list[Any]()
    for number in range(50):
        write(services, service, "n1", number)
        value = value_of(services, service, "n2")
        seen.append(-1 if value is None else value)
    return services, seen


def test_seq_kv_shows_the_past_and_never_goes_back() -> None:
    services, seen = written("seq-kv")
    assert seen == sorted(seen) != list(range(50))
    assert value_of(services, "seq-kv", "n1") == 49  # its own writes


def test_seq_kv_shows_the_newest_state_only_to_a_node_that_changed_something() -> None:
    services, _ = written("seq-kv")
    assert {value_of(services, "seq-kv", "n2") for _ in range(200)} <= set(range(49))
    write(services, "seq-kv", "n2", "same", "y")
    assert value_of(services, "seq-kv", "n2") == 49
    write(services, "seq-kv", "n1", 50)
    write(services, "seq-kv", "n2", "same", "y")  # changes nothing, so it may meet an old state
    assert value_of(services, "seq-kv", "n2") == 49


def test_seq_kv_remembers_32_states() -> None:
    services, _ = written("seq-kv")
    seen = {value_of(services, "seq-kv", f"new {number}") for number in range(400)}
    assert seen == set(range(50 - STATES, 49))


def test_a_seq_kv_write_that_changes_nothing_is_ordered_into_the_past() -> None:
    """The example in Maelstrom's documentation of its services."""
    seen = set[Any]()
    for seed in range(50):
        services = Services(seed)
        write(services, "seq-kv", "n1", 1)
        write(services, "seq-kv", "n2", "now n2 sees x", "y")
        assert services.answer("seq-kv", "n2", {"type": "cas", "key": "x", "from": 1, "to": 2}) == {"type": "cas_ok"}
        write(services, "seq-kv", "n1", 1)
        seen.add(value_of(services, "seq-kv", "n2"))
    assert seen == {2}


def sums_are_wrong(seed: int, *, syncs: bool) -> bool:
    """Count on `seq-kv`, as `tests/fakes/counter_on_seq_kv.py` does; return whether the last reads are wrong."""
    services, dice, operations = Services(seed), random.Random(seed), list[Operation]()
    totals = dict.fromkeys(NODES, 0)

    def record(f: str, node: str, value: int | None = None, result: int | None = None, **meta: Any) -> None:
        at = len(operations) * 10
        operations.append(Operation(0, f, None, value, at, at + 5, "ok", result, node=node, meta=meta))

    for _ in range(40):
        node, delta = dice.choice(NODES), dice.randint(1, 9)
        totals[node] += delta
        write(services, "seq-kv", node, totals[node], node)
        record("add", node, delta)
    for number, node in enumerate(NODES):
        if syncs:
            write(services, "seq-kv", node, number, f"sync of {node}")
        record("read", node, None, sum(value_of(services, "seq-kv", node, each) or 0 for each in NODES), final=True)
    return bool(list(everything_is_counted(History.of(operations))))


@pytest.mark.parametrize("seed", range(20))
def test_a_counter_on_seq_kv_is_right_only_if_it_writes_before_it_reads(seed: int) -> None:
    assert sums_are_wrong(seed, syncs=False)
    assert not sums_are_wrong(seed, syncs=True)


def test_lww_kv_forgets_and_agrees_after_enough_requests() -> None:
    services, seen = written("lww-kv")
    assert seen != sorted(seen)
    for _ in range(200):
        value_of(services, "lww-kv", "n1")
    assert len({value_of(services, "lww-kv", "n1") for _ in range(50)}) == 1


def test_lww_kv_never_creates_a_key_by_cas() -> None:
    create = {"type": "cas", "key": "x", "from": 0, "to": 1, "create_if_not_exists": True}
    answers = {name: Services().answer(name, "n1", create) for name in ("lin-kv", "seq-kv", "lww-kv")}
    assert answers["lin-kv"] == answers["seq-kv"] == {"type": "cas_ok"}
    assert answers["lww-kv"]["code"] == 20


@pytest.mark.parametrize("service", ["lin-kv", "seq-kv", "lww-kv"])
def test_cas_distinguishes_true_from_1(service: str) -> None:
    services = Services()
    for _ in range(100):  # every replica has it in the end
        write(services, service, "n1", 1)
    swap = {"type": "cas", "key": "x", "from": True, "to": 2}
    assert services.answer(service, "n1", swap) == {"type": "error", "code": 22, "text": "expected true, but had 1"}
    assert services.answer(service, "n1", swap | {"from": 1}) == {"type": "cas_ok"}


def test_lin_kv_and_lin_tso_are_linearizable() -> None:
    services, seen = written("lin-kv")
    assert seen == list(range(50))
    swap = {"type": "cas", "key": "x", "from": 48, "to": 1}
    assert services.answer("lin-kv", "n1", swap)["code"] == 22
    assert services.answer("lin-kv", "n1", swap | {"key": "y"})["code"] == 20
    assert services.answer("lin-kv", "n1", {"type": "cas", "key": "x"})["code"] == 12
    assert [services.answer("lin-tso", "n1", {"type": "ts"})["ts"] for _ in range(3)] == [0, 1, 2]
