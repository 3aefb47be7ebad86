"""What RabbitMQ's releases need: how queues are declared, and the program `erl` that the server starts."""

import subprocess
from collections.abc import Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from capsize.cluster.node import Node
from capsize.cluster.systems import rabbitmq
from capsize.cluster.systems.rabbitmq import QueueClient, RabbitMQ
from capsize.errors import UsageError


@pytest.fixture
def debian(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The packages as if they were installed into a folder, without a server in it yet."""
    monkeypatch.setattr(rabbitmq, "installed_from_debian", lambda package: tmp_path)
    return tmp_path


def has(debian: Path, release: str) -> None:
    (debian / f"usr/lib/rabbitmq/lib/rabbitmq_server-{release}").mkdir(parents=True)


@pytest.mark.parametrize(("release", "limit"), [
    ("3.10.8", {}), ("3.13.7", {}), ("4.0.5", {"x-delivery-limit": -1}), ("10.0.1", {"x-delivery-limit": -1}),
])  # fmt: skip
def test_a_message_may_come_back_as_often_as_it_likes(debian: Path, release: str, limit: Mapping[str, int]) -> None:
    has(debian, release)
    declared: dict[str, Any] = {}
    client = QueueClient(RabbitMQ(), cast(Node, SimpleNamespace(name="n1")))
    client.connection = cast(Any, SimpleNamespace(declare=lambda queue, **arguments: declared.update(arguments)))
    client.make("q")
    assert declared == {"x-queue-type": "quorum", **limit}


def test_another_release_than_debians_is_refused(debian: Path) -> None:
    has(debian, "3.10.8")
    for asked in ({}, {"version": "3.10"}, {"version": "3.10.8"}):
        RabbitMQ(**asked).prepare()
    with pytest.raises(UsageError, match=r"version=4\.0: Debian's rabbitmq-server is 3\.10\.8 here"):
        RabbitMQ(version="4.0").prepare()


def test_a_helper_node_is_started_without_a_second_cookie_or_port_and_no_epmd_at_all(tmp_path: Path) -> None:
    (tmp_path / "erl").write_text(rabbitmq.ERL)
    (tmp_path / "erlexec").write_text('#!/bin/sh\necho "$ERL_AFLAGS / $@"\n')
    for file in tmp_path.iterdir():
        file.chmod(0o755)

    def printed(*arguments: str) -> str:
        env = {"ERL_AFLAGS": "-setcookie capsize -pa /here -start_epmd false", "PATH": "/usr/bin:/bin"}
        return subprocess.check_output([tmp_path / "erl", *arguments], env=env, text=True)

    helper = "-pa /here -start_epmd false / -hidden -user peer -dist_listen false\n"
    assert printed("-hidden", "-user", "peer") == helper
    assert printed("-sname", "epmd-starter-7", "-noinput", "-s", "erlang", "halt") == ""
