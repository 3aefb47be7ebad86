"""The requests of etcd's client: its two ways to read and write, and the options `reads=compared` and `rewrites=on`."""

import base64
import json
from typing import Any

import pytest

from capsize.cluster.systems.etcd import Etcd
from capsize.cluster.systems.etcd.client import ALL_KEYS, EtcdClient
from capsize.cluster.systems.etcd.watch import KEPT
from capsize.history.operation import Invocation


class Nowhere:
    """A node at an address that is never called."""

    name = "n1"

    def reach(self, port: str) -> tuple[str, int]:
        return "127.0.0.1", 1


class Scripted(EtcdClient):
    """A client that is given these answers, one after the other."""

    def __init__(self, *answers: dict[str, Any], **options: Any) -> None:
        super().__init__(Nowhere(), **options)  # type: ignore[arg-type]
        self.answers = [{"header": {"revision": "7"}, **answer} for answer in answers]
        self.asked: list[Any] = []

    def _ask(self, path: str, body: object) -> Any:
        self.asked.append(body)
        return self.answers.pop(0)


def held(key: str, value: str, revision: int) -> dict[str, str]:
    return {"key": coded(key), "value": coded(value), "mod_revision": str(revision)}


def coded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def test_a_value_is_read_again_until_a_transaction_that_only_compares_confirms_its_revision() -> None:
    old, new = {"kvs": [held("1", "10", 5)]}, {"kvs": [held("1", "20", 6)]}
    client = Scripted(old, {}, new, {"succeeded": True}, reads="compared")
    assert client.invoke(Invocation("read", 1)).result == 20
    assert [body["compare"][0]["mod_revision"] for body in client.asked[1::2]] == ["5", "6"]
    assert all(body.keys() == {"compare"} for body in client.asked[1::2])


def test_every_second_write_deletes_all_keys_and_puts_back_what_was_there() -> None:
    there = {"kvs": [held("1", "10", 5), held("2", "20", 6)]}
    client = Scripted({}, there, {}, there, {"succeeded": True}, rewrites=True)
    client.invoke(Invocation("write", 1, 11))
    client.invoke(Invocation("write", 2, 21))
    assert client.asked[0] == {"key": coded("1"), "value": coded("11")}
    deleted, *puts = client.asked[-1]["success"]
    assert deleted == {"request_delete_range": ALL_KEYS}
    assert [put["request_put"]["value"] for put in puts] == [coded("10"), coded("21")]
    assert client.asked[-1]["compare"][0]["mod_revision"] == "8"


def test_a_rewrite_demands_that_each_key_that_it_has_read_still_exists() -> None:
    client = Scripted({}, {"kvs": [held("1", "10", 5), held("2", "20", 6)]}, {"succeeded": True}, rewrites=True)
    client.invoke(Invocation("write", 3, 30))
    client.invoke(Invocation("write", 3, 31))
    exists = {"target": "VERSION", "result": "GREATER", "version": "0"}
    assert client.asked[-1]["compare"][1:] == [{"key": coded(key), **exists} for key in "12"]


@pytest.mark.parametrize(("keys", "size"), [(300, 1), (20, 200_000)])
def test_a_rewrite_stays_within_etcds_limits_and_puts_back_all_that_it_deletes(keys: int, size: int) -> None:
    there = [held(key, "7" * size, 5) for key in sorted(map(str, range(keys)))]
    client = Scripted({}, {"kvs": there}, {"succeeded": True}, rewrites=True)
    client.invoke(Invocation("write", 0, 11))
    client.invoke(Invocation("write", 0, 12))
    deleted, *puts = client.asked[-1]["success"]
    assert 3 < 1 + len(puts) <= 128
    assert len(client.asked[-1]["compare"]) <= 128
    assert len(json.dumps(client.asked[-1])) < 1_500_000
    first = base64.b64decode(deleted["request_delete_range"]["key"])
    gone = {entry["key"] for entry in there if base64.b64decode(entry["key"]) >= first}
    assert {put["request_put"]["key"] for put in puts} == gone | {coded("0")}


def test_a_rewrite_covers_every_key_of_a_client_but_not_those_of_kept_leases() -> None:
    first = base64.b64decode(ALL_KEYS["key"])
    assert all(KEPT + b"n1" < first <= json.dumps(key).encode() for key in (7, -1, "", " ", None, True, [1], {"a": 1}))


def test_every_second_request_is_a_transaction() -> None:
    there = {"kvs": [held("1", "10", 5)]}
    client = Scripted(there, {"responses": [{"response_range": there}]}, there, {}, {}, {})
    reads = [client.invoke(Invocation("read", 1)) for _ in range(3)]
    assert {read.result for read in reads} == {10}
    assert {read.meta["revision"] for read in reads} == {5}
    for value in (20, 21, 22):
        client.invoke(Invocation("write", 1, value))
    assert ["success" in body for body in client.asked] == [False, True, False, True, False, True]
    assert client.asked[3] == {"success": [{"request_put": {"key": coded("1"), "value": coded("20")}}]}


def test_the_next_client_of_a_process_continues_with_the_other_kind_of_request() -> None:
    system = Etcd()
    forms = [next(system.client(Nowhere(), 4).turns) % 2 for _ in range(3)]  # type: ignore
    assert forms == [0, 1, 0]


def test_a_read_of_local_data_or_of_an_old_revision_is_never_a_transaction() -> None:
    client = Scripted({}, {}, reads="serializable")
    assert [client.invoke(Invocation("read", 1)).result for _ in range(2)] == [None, None]
    client = Scripted({}, {})
    assert [client.invoke(Invocation("read", 1, 3)).result for _ in range(2)] == [None, None]
    assert all("success" not in body for body in client.asked)
