"""One suite for the HTTP client that `capsize init` writes, in each language. grpc/test_client.py has gRPC's."""

import json
import socket
import subprocess
import threading
from contextlib import ExitStack, closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace

import pytest
from client_outcome import meaning, outcome, with_replies

from capsize.cli.scaffold.clients import CLIENTS, http_client
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.client import in_background
from capsize.cluster.protocols.json_lines import NotKnown, ProgramClient
from capsize.cluster.protocols.program_pool import PooledClient, ProgramPool
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation
from capsize.history.unknown_replies import patterns_of, unknown_reply

WRITE = Invocation("write", 3, 17)
AWKWARD = '503 {"ask": "n2\\n", "at": "10.0.0.2:80"} (`${ä}` "# """ [a+]'
LISTED = [
    "not-leader 400 ask *",
    "info 400 ask * later",
    "ok 409 sold out",
    "fail   500 *full*disk",
    "absent 200 nothing",
    "ok 200 plain *",
    'ok 200 {"error": "sold out"}',
    'info 200 {"code": 7}',
    f"not-leader {patterns_of([AWKWARD])[AWKWARD]}",
]


def with_marks(language):
    _, run, build = CLIENTS[language]
    marks = [pytest.mark.slow, pytest.mark.long, pytest.mark.program((build or run[0]).split()[0])]
    return pytest.param(language, marks=[] if language == "python" else marks)


def reply(status, body=b"", **headers):
    """Return the bytes of an answer."""
    headers = {"content-length": len(body), "connection": "close"} | headers
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return f"HTTP/1.1 {status} Status\r\n{lines}\r\n".encode() + body


class Scripted(BaseHTTPRequestHandler):
    """Records each request, and sends the next of the server's `replies`. For None, it stays silent."""

    def answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        self.server.requests.append((self.command, self.path, body.decode()))
        self.server.content_types.append(self.headers.get("Content-Type"))
        content = self.server.replies.pop(0) if self.server.replies else reply(200, b"null")
        if content is None:
            self.rfile.read()
        else:
            self.wfile.write(content)

    do_GET = do_PUT = do_POST = answer  # noqa: N815


@pytest.fixture(scope="module", params=[with_marks(language) for language in CLIENTS])
def programs(request, tmp_path_factory):
    """The folders of the built clients, for keys and for a class."""
    folders = {spec: tmp_path_factory.mktemp(request.param) for spec in (False, True)}
    for spec, folder in folders.items():
        files = http_client(Path(), request.param, spec=spec)
        for name, text in files.texts.items():
            (folder / name).write_text(text if name == "spec.py" else with_replies(text, LISTED))
        subprocess.run(files.build, shell=True, cwd=folder, check=True, timeout=240)
    return SimpleNamespace(folders=folders, command=files.command)


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def serve(stack):
    def start(*replies):
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Scripted))
        server.replies, server.requests, server.content_types = list(replies), [], []
        server.address = f"127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(server.shutdown)
        return server

    return start


@pytest.fixture
def connect(programs, stack):
    def start(server, *, spec=False, timeout_s=30.0004):
        client = ProgramClient([*programs.command, server.address], cwd=programs.folders[spec], env={"LC_ALL": "C"})
        client.timeout_s, client.start_s = timeout_s, 60.0
        stack.enter_context(closing(client)).open()
        client.timeout_s = 60.0  # the program keeps its own
        return client

    return start


def test_values_come_back_unchanged(serve, connect):
    server = serve(reply(404))
    client = connect(server)
    assert outcome(client, Invocation("read", 3)) == ("ok", None)
    for value in (17, "a word", 'ä "€"', 2**63 + 1, [0.1234567890123456, "12345678901234567"]):
        server.replies = [reply(204), reply(200, json.dumps(value, ensure_ascii=False, indent=1).encode())]
        assert outcome(client, Invocation("write", "x", value)) == ("ok", None)
        method, path, body = server.requests[-1]
        assert (method, path, json.loads(body)) == ("PUT", "/kv/x", value)
        assert outcome(client, Invocation("read", "x")) == ("ok", value)
    assert outcome(client, Invocation("incr", 3, 1)) == ("fail", "unknown operation incr")


def test_the_operations_of_a_class_are_sent_with_their_arguments(serve, connect):
    server = serve(reply(200, b'{\r\n "job": 18446744073709551615\r\n}\n'), reply(200))
    client, arguments = connect(server, spec=True), {"key": "a", "value": [1]}
    assert outcome(client, Invocation("submit", 3, arguments)) == ("ok", {"job": 2**64 - 1})
    assert outcome(client, Invocation("claim", 3, {})) == ("ok", None)
    sent = [(method, path, json.loads(body)) for method, path, body in server.requests]
    assert sent == [("POST", "/3/submit", arguments), ("POST", "/3/claim", {})]


def test_only_a_read_can_find_a_key_absent(serve, connect):
    client = connect(serve(reply(200, b"nothing"), reply(200, b"nothing"), reply(404, b"leader not found")))
    assert outcome(client, Invocation("read", 3)) == ("ok", None)
    assert [meaning(client, op) for op in (WRITE, Invocation("read", 3))] == ["info?", "info?"]


@pytest.mark.parametrize("text", ["204", "200", "200 not found", "200 <html>empty</html>", "200 None"])
def test_a_read_without_a_json_value_quotes_its_reply(text, serve, connect):
    kind, error = outcome(connect(serve(reply(text[:3], text[4:].encode()))), Invocation("read", 3))
    assert (kind, unknown_reply(error).text) == ("info", text)


def test_only_json_is_a_value(serve, connect):
    valid = [
        '{"a": [1, -2.5e3, {}], "b\\"": null}',
        "[ ]",
        '[[["\\u00e4", true]]]',
        "-0",
        '""',
        json.dumps("a\n" * 30_000),
    ]
    damaged = [
        "{garbage}",
        '{"a": 1,}',
        "[1 2]",
        "{1: 2}",
        '"a"b"',
        '"\\x"',
        "[1,]",
        "017",
        "+1",
        "1.",
        '"',
        "[[]",
        "1 1",
    ]
    damaged += ['"a\x00"', "\x00\x01", '{"a"}', "tru"]
    client = connect(serve(*(reply(200, text.encode()) for text in valid + damaged)))
    assert [outcome(client, Invocation("read", 3))[0] for _ in valid] == ["ok"] * len(valid)
    assert {text: meaning(client, Invocation("read", 3)) for text in damaged} == dict.fromkeys(damaged, "info?")


def test_one_program_serves_its_node_while_a_request_hangs(programs, serve, stack):
    server, pool = serve(None, reply(200, b"17"), None), ProgramPool()
    stack.callback(pool.close_idle)
    model = ProgramClient([*programs.command, server.address], cwd=programs.folders[False])
    model.start_s = 60.0
    hanging, other = PooledClient(pool, model), PooledClient(pool, model)
    for client in (hanging, other):
        client.timeout_s = 600.0
        client.open()
    write = in_background("write", lambda: outcome(hanging, WRITE))
    assert wait_until(lambda: server.requests, 60.0)
    assert outcome(other, Invocation("read", 3)) == ("ok", 17)
    [(_, shared)] = pool._shared
    other.timeout_s = 0.3
    with pytest.raises((TimeoutError, NotKnown)):
        other.invoke(WRITE)
    assert wait_until(lambda: len(shared._unanswered) == 1, 60.0), "the program keeps the timeout of each request"
    assert not write.done()


@pytest.mark.parametrize(("spec", "op"), [(False, Invocation("read", 3)), (True, Invocation("claim", 3, {}))])
def test_a_body_that_is_no_json_needs_a_line_and_is_then_a_text(spec, op, serve, connect):
    client = connect(serve(reply(200, b"Done"), reply(200, b'plain "text"\n')), spec=spec)
    assert (meaning(client, op), outcome(client, op)) == ("info?", ("ok", 'plain "text"'))


def test_a_listed_refusal_is_an_answer_for_a_class(serve, connect):
    assert outcome(connect(serve(reply(409, b"sold out")), spec=True), WRITE) == ("ok", {"error": 409})


def test_hooks_are_sent(serve, connect):
    server = serve(reply(200, b'{"role": "leader"}'), reply(200, b'["n1"]'), reply(200, b"removed"))
    client = connect(server)
    answers = [client.ask("status"), client.request("members"), client.request("remove_member", "n2")]
    assert answers == [{"role": "leader"}, ["n1"], None]
    assert server.requests == [("GET", "/status", ""), ("GET", "/members", ""), ("POST", "/remove_member", '"n2"')]


@pytest.mark.parametrize("spec", [False, True])
class TestForKeysAndForAClass:
    def test_a_body_is_declared_as_json(self, spec, serve, connect):
        server = serve()
        client = connect(server, spec=spec)
        client.invoke(WRITE)
        client.request("status")
        assert server.content_types == ["application/json", None]

    def test_a_hook_may_answer_in_words(self, spec, serve, connect):
        assert meaning(connect(serve(reply(200, b"taken")), spec=spec), Invocation("snapshot", None)) == "ok"

    def test_a_removal_is_confirmed_only_by_a_reply_that_cannot_be_a_refusal(self, spec, serve, connect):
        expected = {"202 ": "info?", "200 not leader": "info?", '200 {"ok": false}': "info?", "200 removed": "ok"}
        client = connect(serve(*(reply(text[:3], text[4:].encode()) for text in expected)), spec=spec)
        assert {text: meaning(client, Invocation("remove_member", None, "n2")) for text in expected} == expected

    def test_a_redirect_keeps_method_query_body_and_type(self, spec, serve, connect):
        follower, leader = serve(), serve()
        client, path = connect(follower, spec=spec), "/kv?key=a%20b&at=3"
        for status in (301, 302, 307, 308):
            for target, host in ((leader, leader.address), (leader, f"localhost:{leader.server_port}"), (follower, "")):
                follower.requests, leader.requests = [], []
                follower.replies = [reply(status, location=f"http://{host}{path}" if host else path)]
                assert outcome(client, WRITE) == ("ok", None)
                assert target.requests[-1] == (follower.requests[0][0], path, "17")
                assert (len(follower.requests + leader.requests), target.content_types[-1]) == (2, "application/json")

    def test_a_redirect_that_leads_nowhere_is_the_refusal_of_a_follower(self, spec, serve, connect):
        server = serve(reply(307), *[reply(307, location="/again")] * 10)
        client = connect(server, spec=spec)
        assert (outcome(client, WRITE)[0], len(server.requests)) == ("not leader", 1)
        assert (outcome(client, WRITE)[0], len(server.requests)) == ("not leader", 5)

    def test_only_a_certain_refusal_is_fail_and_each_quotes_the_server(self, spec, serve, connect):
        expected = {405: "fail", 415: "fail", 421: "not leader"}
        expected |= dict.fromkeys((202, 303, 400, 404, 408, 409, 429, 499, 500, 503, 504), "info")
        server = serve(*(reply(status, b'because\n"of" \\ \xff', location="/result") for status in expected))
        client = connect(server, spec=spec)
        for status, kind in expected.items():
            actual, error = outcome(client, WRITE)
            assert (status, actual, str(status) in error, "because" in error) == (status, kind, True, True)
        assert len(server.requests) == len(expected)

    def test_a_reply_is_unknown_until_a_line_settles_it(self, spec, serve, connect):
        expected = {
            "400 leadership lost while committing log": "info?",
            '200 {"error": "context deadline exceeded"}': "info?",
            '200 {"success": false}': "info?",
            '200 {"err": 3}': "info?",
            '200 {"leader_id": 2}': "info?",
            '200 {"committed": false}': "ok" if spec else "info?",
            '200 {"committed": true, "error": "", "index": 8, "status": "OK"}': "ok",
            "400 ask\n n2\n": "not leader",
            "400 ask n2 later": "info",
            "409 sold out": "ok",
            "409 sold out?": "info?",
            "500 a full disk": "fail",
            '200 {"error": "sold out"}': "ok",
            '200 {"code": 7}': "info",
            AWKWARD: "not leader",
        }
        client = connect(serve(*(reply(text[:3], text[4:].encode()) for text in expected)), spec=spec)
        assert {text: meaning(client, WRITE) for text in expected} == expected

    def test_an_unknown_reply_is_quoted_as_the_table_must_match_it(self, spec, serve, connect):
        client = connect(serve(reply(500, AWKWARD[4:].encode())), spec=spec)
        assert unknown_reply(outcome(client, WRITE)[1]).text == f"500 {AWKWARD[4:]}"

    def test_a_lost_answer_is_info_and_the_request_is_not_repeated(self, spec, serve, connect):
        lost = [b"", b"HTTP/1.", reply(200, b"123")[:-1]]
        server = serve(reply(200), *lost)
        client = connect(server, spec=spec)
        assert [outcome(client, WRITE)[0] for _ in range(4)] == ["ok", "info", "info", "info"]
        assert len(server.requests) == 4

    def test_a_refused_connection_is_fail(self, spec, serve, connect):
        server = serve()
        client = connect(server, spec=spec)
        server.shutdown()
        server.socket.shutdown(socket.SHUT_RDWR)  # it keeps the port, so that no other test gets it
        assert outcome(client, WRITE)[0] == "fail"
        with pytest.raises(DefiniteError):
            client.open()


def test_a_timeout_with_a_fraction_of_a_millisecond_ends_the_wait(serve, connect):
    server = serve(None)
    kind, error = outcome(connect(server, timeout_s=0.300123), WRITE)
    assert kind == "info"
    assert any(word in error.lower() for word in ("time", "temporarily unavailable")), error
    assert len(server.requests) <= 1
