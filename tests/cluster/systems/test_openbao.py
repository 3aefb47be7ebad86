"""What OpenBao's answers mean, without a server."""

import json
from types import SimpleNamespace
from typing import Any, cast

import pytest

from capsize.cluster.node import Node
from capsize.cluster.protocols.http_client import HttpStatusError
from capsize.cluster.systems.openbao import OpenBao, OpenBaoClient
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation

NODE = cast(Node, SimpleNamespace(reach=lambda port: ("127.0.0.1", 1)))


class Http:
    """Answers as OpenBao does, or refuses."""

    timeout_s = 1.0

    def __init__(self, refusal: str = "") -> None:
        self.refusal = refusal
        self.held: dict[str, Any] = {}

    def exchange(self, method: str, path: str, body: bytes | None) -> Any:
        if self.refusal:
            raise HttpStatusError(500, {"errors": [self.refusal]})
        if body is not None:
            self.held[path] = json.loads(body)
            return {"data": {"version": 1}}
        if path not in self.held:
            raise HttpStatusError(404, "")
        return {"data": self.held[path]}


def client(store: str, http: Http, **options: int) -> OpenBaoClient:
    made = cast(OpenBaoClient, OpenBao(store=store, **options).client(NODE, 1))
    made.http = cast(Any, http)
    return made


def test_a_user_holds_any_value_as_their_policy() -> None:
    users = client("users", Http())
    assert users.invoke(Invocation("read", 1)).result is None
    for value in (7, "yes", None):
        users.invoke(Invocation("write", 1, value))
        assert users.invoke(Invocation("read", 1)).result == value
    assert users.invoke(Invocation("read", 2)).result is None
    with pytest.raises(DefiniteError, match="does not support the operation"):
        users.invoke(Invocation("cas", 1, (1, 2)))


def test_only_where_a_write_is_one_transaction_does_a_refused_one_mean_that_nothing_was_done() -> None:
    refusing = Http("1 error occurred:\n\t* transaction commit failed\n\n")
    with pytest.raises(DefiniteError):
        client("users", refusing).invoke(Invocation("write", 1, 7))
    with pytest.raises(HttpStatusError):
        client("kv", refusing).invoke(Invocation("write", 1, 7))


def test_a_value_may_weigh_more_than_it_says() -> None:
    http = Http()
    client("kv", http, value_kb=3).invoke(Invocation("write", 1, 7))
    (held,) = (written["data"] for written in http.held.values())
    assert json.loads(held["value"]) == 7
    assert len(json.dumps(held)) > 3 << 10
