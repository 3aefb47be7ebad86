"""Requests are pure functions of the seed; values are never reused; keys are short-lived and shared."""

from collections import Counter
from itertools import islice
from typing import Any

import pytest
from mentions import mentions_only

from capsize.cluster.client import Client
from capsize.cluster.node import Node
from capsize.cluster.systems.maelstrom import Maelstrom
from capsize.errors import AdapterError, DefiniteError
from capsize.history.operation import Invocation, Outcome, Reply, Value
from capsize.workloads import WORKLOADS, Workload
from capsize.workloads.framework.on_map import OnMap
from capsize.workloads.framework.workload import LIVE_KEYS

EVERY = sorted(WORKLOADS)
SINGLE = sorted(name for name, workload in WORKLOADS.items() if workload.model)
"""Those that are judged by linearizability."""
UNIQUE = sorted(set(WORKLOADS) - {"counter", "lock", "bank", "echo", "unique-ids", "g-counter", "pn-counter"})
"""Those that write values."""


def asked(workload: Workload, count: int = 300) -> list[list[Invocation]]:
    return [list(islice(workload.requests(thread), count)) for thread in range(workload.threads)]


@pytest.mark.slow
@pytest.mark.parametrize("word", EVERY)
def test_the_same_seed_asks_the_same(word: str) -> None:
    assert asked(WORKLOADS[word](7, 10)) == asked(WORKLOADS[word](7, 10))
    if word != "unique-ids":  # which only ever asks for one
        assert asked(WORKLOADS[word](7, 10)) != asked(WORKLOADS[word](8, 10))


def test_a_system_that_lacks_cas_is_asked_for_writes_instead_and_for_the_same_otherwise() -> None:
    whole, without = WORKLOADS["register"](7, 4), WORKLOADS["register"](7, 4)
    without.lacks = frozenset({"cas"})
    for mine, theirs in zip(asked(without), asked(whole), strict=True):
        assert {op.f for op in mine} == {"read", "write"}
        assert [op for op in theirs if op.f != "cas"] == [
            op for op, other in zip(mine, theirs, strict=True) if other.f != "cas"
        ]
        instead = [(op.key, op.value) for op, other in zip(mine, theirs, strict=True) if other.f == "cas"]
        assert instead == [(op.key, written(op)[0]) for op in theirs if op.f == "cas"]


def test_keys_are_created_only_if_the_systems_own_clients_can() -> None:
    class Creating(Maelstrom):
        has = frozenset({"create"})

    class OtherClient(Creating):
        def client(self, node: Node, process: int) -> Client:
            return Stored()

    def created(system: Maelstrom) -> list[Invocation]:
        workload = WORKLOADS["register"](7, 10)
        workload.fit(system)
        return [op for ops in asked(workload) for op in ops if isinstance(op.value, tuple) and op.value[0] is None]

    keys = Counter(op.key for op in created(Creating(bin="echo")))
    assert min(keys.values()) >= 2  # so that only one client can succeed
    assert not created(OtherClient(bin="echo"))
    assert not created(Maelstrom(bin="echo"))


@pytest.mark.parametrize("word", EVERY)
def test_every_workload_says_what_it_cannot_do_without(word: str) -> None:
    workload = WORKLOADS[word](7, 10)
    words = {op.f for thread in asked(workload) for op in thread} | ({"incr"} if word == "bank" else set[str]())
    optional = {"register": {"cas"}, "large": {"cas"}, "kv": {"cas", "delete", "append", "incr"}}.get(word, set())
    assert workload.needs == ({"read", "cas"} if workload.built_on_map else words - optional)


def parts(op: Invocation) -> list[Invocation]:
    """Return what a transaction is made of; anything else as it is."""
    return [Invocation(f, key, value) for f, key, value in op.value] if op.f == "txn" else [op]  # type: ignore


def written(op: Invocation) -> list[Any]:
    if op.f == "txn":
        return [part.value for part in parts(op) if part.f != "r"]
    if op.f in ("write", "put", "append", "add", "enqueue", "broadcast", "send"):
        return [op.value]
    return [op.value[1]] if op.f == "cas" and isinstance(op.value, tuple) else []


@pytest.mark.parametrize("word", UNIQUE)
def test_no_value_is_ever_written_twice(word: str) -> None:
    values = [value for ops in asked(WORKLOADS[word](7, 10)) for op in ops for value in written(op)]
    assert len(values) == len(set(values)) > 500


@pytest.mark.slow
@pytest.mark.parametrize("word", SINGLE)
def test_every_key_sees_its_share_of_operations_and_several_live_at_once(word: str) -> None:
    # Threads in step, as an undisturbed run has them.
    workload = WORKLOADS[word](7, 10)
    ops = [op for turn in zip(*asked(workload, 600), strict=True) for op in turn]
    per_key = Counter(op.key for op in ops)
    twice = 2 if word == "lock" else 1  # a release for each acquire
    assert all(0.5 < count / twice / workload.ops_per_key < 1.7 for count in per_key.values())
    for start in range(0, len(ops) - 100, 500):
        assert 2 <= len({op.key for op in ops[start : start + 100]}) <= 2 * LIVE_KEYS


def test_a_register_is_read_written_and_compared() -> None:
    counts = Counter(op.f for ops in asked(WORKLOADS["register"](7, 10)) for op in ops)
    total = sum(counts.values())
    assert set(counts) == {"read", "write", "cas"}
    assert all(share / total > 0.1 for share in counts.values())


@pytest.mark.parametrize("word", ["register", "kv", "append", "counter", "set"])
def test_the_last_of_several_clients_on_a_node_only_reads_what_the_others_write(word: str) -> None:
    workload = WORKLOADS[word](7, 10)
    workload.clients_per_node = 2
    requests = asked(workload)
    writers, readers = requests[:5], requests[5:]
    assert {op.f for ops in readers for op in ops} == {workload.reads[0]}
    assert all(sum(op.f != workload.reads[0] for op in ops) > len(ops) / 2 for ops in writers)
    slow = {op.key for ops in writers for op in ops[:150]}  # a client that waits for its writes is behind
    assert all(sum(op.key in slow for op in ops[200:]) > 10 for ops in readers)
    assert requests == asked(workload)


def step(held: Value, op: Invocation) -> Value:
    """Return the value of a key after `op`, which writes a whole value."""
    if op.f != "cas" or not isinstance(op.value, tuple):
        return op.value
    return op.value[1] if held == op.value[0] else held


@pytest.mark.parametrize("word", ["register", "kv"])
def test_half_of_the_cas_expect_what_another_client_wrote_and_both_kinds_succeed_and_fail(word: str) -> None:
    workload = WORKLOADS[word](7, 10)
    workload.clients_per_node = 2
    held: dict[Value, Value] = {}
    outcomes: Counter[tuple[bool, bool]] = Counter()
    for turn in zip(*asked(workload, 1000), strict=True):  # clients in step, as `Pace` keeps them
        for thread, op in enumerate(turn):
            if isinstance(op.value, tuple) and isinstance(op.value[0], int):
                own = op.value[0] % workload.threads == (thread + 1) % workload.threads
                outcomes[own, held.get(op.key) == op.value[0]] += 1
            if op.f in ("write", "put", "cas", "delete"):
                held[op.key] = step(held.get(op.key), op)
    own, foreign = ([outcomes[kind, True], outcomes[kind, False]] for kind in (True, False))
    assert 0.4 < sum(own) / (sum(own) + sum(foreign)) < 0.65
    assert 0.2 < own[0] / sum(own) < 0.8
    assert 0.2 < foreign[0] / sum(foreign) < 0.8


def test_some_clients_keep_one_lock_for_longer_than_its_lease() -> None:
    workload = WORKLOADS["lock"](7, 15)
    workload.lease_s = 2.0  # type: ignore[attr-defined]
    requests = asked(workload)
    keepers = [thread for thread, ops in enumerate(requests) if any(op.value for op in ops)]
    assert len({thread % 5 for thread in keepers}) == len({thread % 3 for thread in keepers}) == len(keepers) == 3
    kept = [op for thread in keepers for op in requests[thread]]
    assert {op.key for op in kept} == {-1}
    assert all(2.0 < op.value <= 5.0 for op in kept if op.f == "acquire")  # type: ignore[operator]
    assert all(op.key != -1 for thread, ops in enumerate(requests) if thread not in keepers for op in ops)


class Stored(Client):
    """A map that keeps what it is sent."""

    def __init__(self) -> None:
        self.held: dict[Value, Any] = {}

    def invoke(self, op: Invocation) -> Reply:
        if op.f == "read":
            return Reply(self.held.get(op.key))
        matches = op.f == "write" or self.held.get(op.key) == op.value[0]  # type: ignore[index]
        self.held[op.key] = step(self.held.get(op.key), op)
        return Reply(matches if op.f == "cas" else None)


def test_large_values_are_long_in_the_system_and_numbers_in_the_history() -> None:
    stored = Stored()
    spelling = WORKLOADS["large"](7, 2).spelling
    assert spelling is not None
    client = spelling.wrap(stored, 0)
    client.invoke(Invocation("write", 1, 64))
    assert len(stored.held[1]) == 50_000
    assert client.invoke(Invocation("read", 1)).result == 64
    assert client.invoke(Invocation("cas", 1, (64, 65))).result is True
    assert client.invoke(Invocation("read", 1)).result == 65
    stored.held[1] = stored.held[1][:-1]
    assert client.invoke(Invocation("read", 1)).result == f"damaged, 499 characters: {stored.held[1][:12]}"


def test_a_map_is_asked_for_everything_it_can() -> None:
    ops = [op for ops in asked(WORKLOADS["kv"](7, 10), 800) for op in ops]
    assert {op.f for op in ops} == {"get", "put", "delete", "cas", "append", "incr"}
    kinds: dict[Any, set[str]] = {}
    for op in ops:
        kinds.setdefault(op.key, set()).add(op.f)
    for fs in kinds.values():
        assert len([group for group in ({"append"}, {"incr"}, {"put", "cas", "delete"}) if fs & group]) <= 1


@pytest.mark.parametrize("word", SINGLE)
def test_final_reads_ask_for_every_key_and_change_nothing(word: str) -> None:
    workload = WORKLOADS[word](7, 10)
    reads = workload.final_reads([1, 2, 3])
    assert [op.key for op in reads] == [1, 2, 3]
    assert {op.f for op in reads} <= set(workload.reads)


def test_transactions_are_read_in_the_end_key_by_key_and_held_to_what_the_system_claims() -> None:
    workload = WORKLOADS["txn-append"](7, 10)
    workload.isolation = "snapshot-isolation"
    keys = {part.key for ops in asked(workload, 20) for op in ops for part in parts(op)}
    reads = workload.final_reads(sorted(keys))
    assert {op.key for op in reads} == keys
    assert all(op.value == (("r", op.key, None),) for op in reads)
    (checker,) = workload.judges()
    assert str(checker.level) == "snapshot-isolation"  # type: ignore[attr-defined]


def test_nodes_that_may_show_the_past_are_given_time_before_they_are_read_in_the_end() -> None:
    for level, settles_s in (("strict-serializable", 0.0), ("strong-session-serializable", 10.0), ("causal", 10.0)):
        workload = WORKLOADS["txn-register"](7, 10)
        workload.fit(Maelstrom(bin="echo", isolation=level))
        assert workload.settles_s == settles_s


def test_an_adapters_client_of_a_workload_may_be_its_maps() -> None:
    class OneClient(Maelstrom):
        def own_client(self, workload: str, node: Node, process: int) -> Client | None:
            return self.client(node, process) if workload == "queue" else None

        def client(self, node: Node, process: int) -> Client:
            return Map({}, [])

    queue: Any = WORKLOADS["queue"](7, 2).fit(OneClient(bin="echo"))
    assert isinstance(queue.client(None, 0), Map)


@pytest.mark.parametrize("word", ["set", "large", "watch"])
def test_a_client_that_a_workload_builds_on_is_named_if_it_answers_nonsense(word: str) -> None:
    class Nonsense(Client):
        def invoke(self, op: Invocation) -> Any:
            return 7

    class Mine(Maelstrom):
        lacks = frozenset()

        def client(self, node: Node, process: int) -> Client:
            return Nonsense()

        def own_client(self, workload: str, node: Node, process: int) -> None:
            return None

    system: Any = WORKLOADS[word](7, 2).fit(Mine(bin="echo"))
    with pytest.raises(AdapterError, match="Nonsense returned 7"):
        system.client(None, 0).invoke(Invocation("write", 1, 2))


def test_no_transfer_makes_money() -> None:
    for ops in asked(WORKLOADS["bank"](7, 4)):
        assert all(sum(part.value or 0 for part in parts(op)) == 0 for op in ops)
        assert all(len({part.key[0] for part in parts(op)}) == 1 for op in ops)  # of one bank


@pytest.mark.parametrize("word", SINGLE)
def test_a_workload_is_judged_by_a_checker_and_named_after_a_model(word: str) -> None:
    workload = WORKLOADS[word](7, 10)
    checker, *_ = workload.judges()
    assert checker.name == "linearizability"
    assert workload.model is not None
    asked_for = {op.f for ops in asked(workload) for op in ops}
    assert asked_for | set(workload.reads) <= workload.model.words


def test_a_lock_is_given_back_after_it_was_asked_for() -> None:
    for ops in asked(WORKLOADS["lock"](7, 4)):
        for acquire, release in zip(ops[::2], ops[1::2], strict=True):
            assert (acquire.f, release.f, acquire.key) == ("acquire", "release", release.key)


class Map(Client):
    """One linearizable register map for all clients; `cuts` connections when a cas has been carried out."""

    def __init__(self, held: dict[Value, Value], cuts: list[int]) -> None:
        self.held, self.cuts = held, cuts

    def invoke(self, op: Invocation) -> Reply:
        if op.f == "read":
            return Reply(self.held.get(op.key))
        assert op.f == "cas"
        assert isinstance(op.value, tuple)
        if self.held.get(op.key) != op.value[0]:
            return Reply(False)
        self.held[op.key] = op.value[1]
        if self.cuts and self.cuts.pop():
            raise ConnectionResetError("cut")
        return Reply(True)


def clients(word: str, of_map: Map, count: int = 2) -> list[OnMap]:
    return [OnMap(WORKLOADS[word](7, 2), of_map, process) for process in range(count)]


def outcome(client: Client, f: str, key: Value = 0, value: Value = None) -> tuple[Outcome, Value]:
    try:
        return "ok", client.invoke(Invocation(f, key, value)).result
    except DefiniteError as error:
        return "fail", str(error)
    except ConnectionError:
        return "info", None


def test_a_set_a_queue_and_a_lock_are_built_of_read_and_cas() -> None:
    held: dict[Value, Value] = {}
    one, other = clients("set", Map(held, []))
    assert [outcome(one, "add", "s", 1), outcome(other, "add", "s", 2)] == [("ok", None)] * 2
    assert outcome(one, "read", "s") == ("ok", (1, 2))
    one, other = clients("queue", Map(held, []))
    assert [outcome(one, "enqueue", "q", 3), outcome(one, "enqueue", "q", 4)] == [("ok", None)] * 2
    assert [outcome(other, "dequeue", "q") for _ in range(3)] == [("ok", 3), ("ok", 4), ("ok", None)]
    assert outcome(one, "read", "q") == ("ok", ())
    one, other = clients("lock", Map(held, []))
    assert outcome(one, "acquire", "l") == ("ok", 1)
    assert outcome(other, "acquire", "l") == ("fail", "process 0 holds the lock")
    assert outcome(other, "release", "l") == ("fail", "this process does not hold the lock")
    assert outcome(one, "release", "l") == ("ok", None)
    assert outcome(other, "acquire", "l") == ("ok", 2)
    assert outcome(one, "read", "l") == ("ok", 2)


def test_a_cas_whose_answer_was_lost_leaves_the_operation_unknown_and_is_not_tried_again() -> None:
    held: dict[Value, Value] = {}
    (client,) = clients("set", Map(held, [1]), 1)
    assert outcome(client, "add", "s", 1) == ("info", None)
    assert held == {"s": (1,)}


def test_others_who_are_always_quicker_leave_nothing_done() -> None:
    class Never(Map):
        def invoke(self, op: Invocation) -> Reply:
            return Reply(None) if op.f == "read" else Reply(False)

    status, error = outcome(clients("queue", Never({}, []))[0], "enqueue", "q", 1)
    assert status == "fail"
    assert mentions_only(str(error), "nothing was written", "8 times", "capsize doctor")


def test_registers_are_deleted_only_if_the_cluster_can_and_only_one_key_of_four() -> None:
    workload = WORKLOADS["register"](7, 4)
    assert not [op for ops in asked(workload) for op in ops if op.f == "delete"]
    workload.confirmed = frozenset({"delete"})
    assert {op.key % LIVE_KEYS for ops in asked(workload) for op in ops if op.f == "delete"} == {LIVE_KEYS - 1}


def test_the_second_of_three_clients_of_a_node_hammers_one_key() -> None:
    workload = WORKLOADS["register"](7, 9)
    workload.clients_per_node = 3
    used = [{op.key % LIVE_KEYS for op in ops} for ops in asked(workload)]
    assert [thread for thread, keys in enumerate(used) if keys == {0}] == [3, 4, 5]


@pytest.mark.parametrize("lacks", [{"append", "incr"}, {"cas"}, {"delete"}])
def test_kv_leaves_out_what_the_system_lacks(lacks: set[str]) -> None:
    workload = WORKLOADS["kv"](7, 4)
    workload.lacks = frozenset(lacks)
    assert {op.f for ops in asked(workload) for op in ops} == {"get", "put", "delete", "cas", "append", "incr"} - lacks
    assert workload.needs.isdisjoint(lacks)
