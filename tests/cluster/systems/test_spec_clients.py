"""The clients for etcd's and NATS's own APIs report the right outcomes, and the real servers agree with the classes."""

import json
import subprocess
import sys
from types import SimpleNamespace

import pytest
from retry import expect_exit

from capsize.cluster.loading.find import make
from capsize.cluster.protocols.http_client import HttpStatusError
from capsize.cluster.systems.etcd import Etcd, gateway
from capsize.cluster.systems.etcd.spec_clients import AuthClient
from capsize.cluster.systems.nats.client import JetStreamError, Message
from capsize.cluster.systems.nats.spec_client import StreamsClient
from capsize.config import RunConfig
from capsize.errors import DefiniteError, Refused
from capsize.history.operation import Invocation, thaw
from capsize.test.plan.facts import check_system
from capsize.workloads.framework import loading
from capsize.workloads.registry import SYSTEM_SPECS

NODE = SimpleNamespace(name="n1")
PUT = Invocation("put", 3, {"key": "a", "value": "v1"})


def etcd_error(code, reason):
    return HttpStatusError(400, {"code": code, "message": f"etcdserver: {reason}"})


def etcd_answers(monkeypatch, *answers):
    """Let etcd give these answers in turn; return the list of the paths and tokens that it gets."""
    requests = []

    def send(node, path, body, timeout_s, token=None):
        answer = answers[len(requests)]
        requests.append((path, token))
        if isinstance(answer, Exception):
            raise answer
        return answer

    monkeypatch.setattr(gateway, "send", send)
    return requests


def logged_in():
    return AuthClient(NODE, gateway.Gateway(True, {"n1": "old"}), opened=lambda: None)


@pytest.mark.parametrize(
    ("error", "result"),
    [
        (etcd_error(7, "permission denied"), {"error": "permission denied"}),
        (etcd_error(3, "revision of auth store is old"), "try again"),
    ],
)
def test_a_refusal_of_etcd_is_an_answer(error, result, monkeypatch):
    etcd_answers(monkeypatch, error)
    assert thaw(logged_in().invoke(PUT).result) == result


@pytest.mark.parametrize(
    ("error", "raised"),
    [(etcd_error(14, "request timed out"), HttpStatusError), (etcd_error(8, "too many requests"), DefiniteError)],
)
def test_a_request_is_not_repeated_after_any_other_error(error, raised, monkeypatch):
    requests = etcd_answers(monkeypatch, error)
    with pytest.raises(raised):
        logged_in().invoke(PUT)
    assert requests == [("kv/put", "old")]


def test_root_logs_in_again_when_a_member_has_forgotten_its_token(monkeypatch):
    requests = etcd_answers(monkeypatch, etcd_error(16, "invalid auth token"), {"token": "new"}, {})
    logged_in().invoke(PUT)
    assert requests == [("kv/put", "old"), ("auth/authenticate", None), ("kv/put", "new")]


@pytest.mark.parametrize("recovery", ["restore", "force_alone"])
def test_no_token_outlives_the_cluster_that_gave_it(recovery, monkeypatch):
    monkeypatch.setattr("capsize.cluster.systems.etcd.backups.restore", lambda *given, **how: None)
    monkeypatch.setattr("capsize.cluster.systems.etcd.releases.etcdutl", lambda version: None)
    node = SimpleNamespace(name="n1", process=lambda: SimpleNamespace(pid=1), reach=lambda *_, **__: ("node", 1))
    etcd = Etcd()
    etcd._gateway = gateway.Gateway(True, {"n1": "old"})
    etcd.restore(node, b"") if recovery == "restore" else etcd.force_alone(node)
    requests = etcd_answers(monkeypatch, {"token": "new"}, {})
    etcd.own_client("etcd-auth", node, 0).invoke(PUT)
    assert requests == [("auth/authenticate", None), ("kv/put", "new")]


def test_a_request_had_no_effect_if_its_login_timed_out(monkeypatch):
    etcd_answers(monkeypatch, etcd_error(16, "invalid auth token"), TimeoutError())
    with pytest.raises(DefiniteError):
        logged_in().invoke(PUT)


def test_enabling_authentication_continues_after_a_lost_answer(monkeypatch):
    etcd_answers(monkeypatch, {}, {}, {}, TimeoutError(), *[etcd_error(3, "user name is empty")] * 4)
    cluster = gateway.Gateway()
    with pytest.raises(TimeoutError):
        cluster.enable_auth(NODE, 1.0)
    assert not cluster.is_auth_enabled
    cluster.enable_auth(NODE, 1.0)
    assert cluster.is_auth_enabled


def delete_stream(**error):
    message = Message(0, {}, json.dumps({"error": error}).encode())
    connection = SimpleNamespace(tcp=SimpleNamespace(), request=lambda *_: message)
    client = StreamsClient(SimpleNamespace(node=NODE, connection=connection), set(), is_everywhere=True)
    return thaw(client.invoke(Invocation("delete_stream", 0, {})).result)


def test_a_refusal_of_jetstream_is_an_answer_unless_it_is_unavailable():
    assert delete_stream(code=404, description="stream not found") == {"error": "stream not found"}
    with pytest.raises(JetStreamError):
        delete_stream(code=503, description="insufficient resources")


def test_a_server_with_jetstream_disabled_does_not_claim_to_have_no_copy(monkeypatch):
    page = {}
    monkeypatch.setattr("capsize.cluster.systems.nats.api_client.get_json", lambda *_, **__: page)
    client = StreamsClient(SimpleNamespace(node=SimpleNamespace(name="n1", reach=str)), set(), is_everywhere=True)
    assert client.invoke(Invocation("local_copy", 0, {})).result is None
    page["disabled"] = True
    with pytest.raises(DefiniteError, match="disabled"):
        client.invoke(Invocation("local_copy", 0, {}))


def test_a_pull_that_the_consumer_holds_back_is_answered_in_time():
    def held_back(subject, request):
        if not 0 < json.loads(request).get("expires", 0) < connection.tcp.timeout_s * 10**9:
            raise TimeoutError
        return Message(408, {}, b"")

    connection = SimpleNamespace(tcp=SimpleNamespace(), fetch=held_back)
    client = StreamsClient(SimpleNamespace(node=NODE, connection=connection), set(), is_everywhere=True)
    assert client.invoke(Invocation("fetch", 0, {"consumer": "first"})).result is None


@pytest.mark.parametrize("workload", SYSTEM_SPECS)
def test_the_client_has_each_operation_of_the_class(workload):
    client = make(workload.partition("-")[0], {}).own_client(workload, NODE, 0)
    assert [name for name in loading.make(workload, 1, 1).definition.methods if not hasattr(client, name)] == []


def test_the_workload_of_a_different_system_is_refused():
    with pytest.raises(Refused, match="has no client for nats-streams"):
        check_system(RunConfig(seed=1), make("etcd", {}), loading.make("nats-streams", 1, 1))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.download
@pytest.mark.parametrize("workload", ["etcd-leases", "etcd-auth", "etcd-expiry", "nats-expiry"])
def test_a_system_agrees_with_its_class_while_leaders_are_killed(workload, tmp_path):
    system = workload.partition("-")[0]
    line = f"run --system {system} --workload {workload} --backend local --nodes 3 --faults kill-leader --time-limit 10"
    argv = [sys.executable, "-m", "capsize", *line.split()]
    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, timeout=280, check=False)
    expect_exit(done.returncode, 0, done.stdout + done.stderr)
