"""The doctor with the client that `init` writes, on a server whose followers redirect, and that wants JSON."""

import contextlib
import os
import re
from pathlib import Path

import pytest

from capsize.cli.scaffold.clients import http_client
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.cluster import Cluster
from capsize.cluster.failed_start import WRONG_REQUEST
from capsize.cluster.loading.find import make
from capsize.doctor import examine
from capsize.doctor.examined_cluster import ExaminedCluster
from capsize.doctor.keys import MIXED_UP
from capsize.doctor.session import DoctorSession, Settings
from capsize.errors import AdapterError
from capsize.history.operation import Invocation

from .test_doctor import bad

pytestmark = [pytest.mark.slow, pytest.mark.realtime]
SERVER = Path(__file__).parents[1] / "fakes" / "redirecting_server.py"
DESCRIPTION = f"""
name = "shop"
files = ["{SERVER}"]
ports = ["http"]
lacks = ["cas", "get", "put", "delete", "append", "incr"]
election_s = 1
node.command = ["{{python}}", "{{install}}/{SERVER.name}", "{{name}}", "{{listen.http}}", "{{founder.http}}", "TYPE"]
client = {{command = ["{{python}}", "client.py", "{{reach.http}}"], reconnects = true}}
"""


@pytest.fixture
def system(tmp_path):
    def describe(content_type="application/json", client_edit=("", "")):
        client = http_client(tmp_path, "python", spec=False).texts["client.py"].replace("/kv/{key}", "/kv?key={key}")
        assert client_edit[0] in client
        (tmp_path / "client.py").write_text(client.replace(*client_edit))
        (tmp_path / "system.toml").write_text(DESCRIPTION.replace("TYPE", content_type))
        return lambda: make(str(tmp_path / "system.toml"), {})

    return describe


def problems(make_system):
    return bad(examine(make_system, lambda label: LocalBackend(label, disk="plain"), nodes=2, only=["answers"]))


def test_the_client_is_healthy(system):
    assert problems(system()) == {}


def test_a_client_that_drops_the_query_of_a_redirect_mixes_up_keys(system):
    assert MIXED_UP in problems(system(client_edit=("if leader.query", "if False")))["answers"]


@pytest.mark.long
def test_a_failed_start_quotes_the_server_before_it_advises_a_longer_timeout(system, monkeypatch):
    monkeypatch.setattr(ExaminedCluster, "wait_ready", lambda cluster, *_, **__: Cluster.wait_ready(cluster, 4.0))
    problem = problems(system("text/plain"))["start"]
    assert re.search(f"415 unsupported media type.*{WRONG_REQUEST}", problem), problem


def test_the_log_of_a_node_that_does_not_answer_is_quoted(system, tmp_path):
    backend = LocalBackend(f"quoted-log-{os.getpid()}", disk="plain")
    try:
        with contextlib.closing(DoctorSession(Settings(system(), 1, 3.0, tmp_path / "store"), backend)) as session:
            session.open()
            session.cluster.kill_all()
            with pytest.raises(AdapterError, match=r"n1 has ended .*serving on") as raised:
                session.query(session.nodes[0], Invocation("read", 1), within_s=0.1)
    finally:
        backend.destroy()
    assert "rejoin_s" not in str(raised.value)
