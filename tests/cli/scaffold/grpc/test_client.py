"""The generated gRPC client reports the right outcomes, and keeps every kind of value."""

import itertools
import re
import subprocess
import sys
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from client_outcome import meaning, outcome, with_replies

from capsize.cli.scaffold.grpc.files import grpc_client
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.client import in_background
from capsize.cluster.protocols.json_lines import ProgramClient
from capsize.cluster.protocols.program_pool import PooledClient, ProgramPool
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation

pytestmark = pytest.mark.slow
SERVER = Path(__file__).parents[3] / "fakes" / "grpc_server.py"
PROTO = """
syntax = "proto3";
package shop;
import "google/protobuf/wrappers.proto";
import "google/protobuf/duration.proto";
service Shelf {
  rpc Put(Item) returns (Item);
  rpc Get(Item) returns (Item);
  rpc Mirror(All) returns (All);
  rpc Watch(Start) returns (stream Changes);
}
message Start { uint64 from_revision = 1; }
message Changes { uint64 revision = 1; repeated Item items = 2; }
message Item { string key = 1; string value = 2; string error = 3; }
message All {
  enum Colour { NONE = 0; RED = 1; }
  uint64 big = 1;
  sint64 small = 2;
  bytes raw = 3;
  repeated Colour colours = 4;
  map<int32, bytes> by_number = 5;
  oneof choice { bool flag = 6; All inner = 7; }
  optional string from = 8;
  google.protobuf.BytesValue wrapped = 9;
  google.protobuf.Duration lifetime = 10;
  double ratio = 11;
}
"""
REJECTED = ("INVALID_ARGUMENT", "UNAUTHENTICATED", "UNIMPLEMENTED")
ABOUT_THE_STATE = ("NOT_FOUND", "ALREADY_EXISTS", "OUT_OF_RANGE")
UNSURE = (
    "FAILED_PRECONDITION",
    "PERMISSION_DENIED",
    "UNAVAILABLE",
    "DEADLINE_EXCEEDED",
    "CANCELLED",
    "UNKNOWN",
    "INTERNAL",
    "RESOURCE_EXHAUSTED",
    "ABORTED",
    "DATA_LOSS",
)


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """It has both clients, keys.py and operations.py, and a class in which `get` is a query."""
    folder = tmp_path_factory.mktemp("grpc")
    (folder / "shelf.proto").write_text(PROTO)
    for name in ("keys", "operations"):
        files = grpc_client(folder, folder, None, spec=name == "operations")
        (folder / f"{name}.py").write_text(files.texts["client.py"])
    (folder / "spec.py").write_text(re.sub(r"@command(.*# a query)", r"@query\1", files.texts["spec.py"]))
    (folder / "api.binpb").write_bytes(files.generated["api.binpb"])
    return folder


def serve(stack, folder, port=0):
    argv = [sys.executable, SERVER, str(port)]
    server = stack.enter_context(subprocess.Popen(argv, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    return server, int(server.stdout.readline())


def connect(stack, folder, name, port, timeout_s=30.0):
    client = ProgramClient([sys.executable, f"{name}.py", f"127.0.0.1:{port}"], cwd=folder)
    client.timeout_s, client.start_s = timeout_s, 60.0
    stack.enter_context(closing(client)).open()
    client.timeout_s = 60.0  # the program keeps its own
    return client


@pytest.fixture(scope="module")
def port(folder):
    with ExitStack() as stack:
        yield serve(stack, folder)[1]


@pytest.fixture(scope="module")
def keys(folder, port):
    with ExitStack() as stack:
        yield connect(stack, folder, "keys", port)


@pytest.fixture(scope="module")
def spec(folder, port):
    with ExitStack() as stack:
        yield connect(stack, folder, "operations", port)


def write(client, key):
    return outcome(client, Invocation("write", key, 1))


def read(client, key):
    return outcome(client, Invocation("read", key))


def put(client, key):
    return outcome(client, Invocation("put", 0, {"key": key}))


def test_a_reply_that_cannot_be_parsed_is_quoted_as_a_success(keys):
    assert read(keys, "damaged {7") == ("fail", "OK: {7 (not in REPLIES of keys.py)")
    assert read(keys, "damaged")[1].startswith("OK: \ufffd")


def test_one_program_serves_other_connections_while_a_request_hangs(folder):
    with ExitStack() as stack:
        pool, port = ProgramPool(), serve(stack, folder)[1]
        stack.callback(pool.close_idle)
        model = ProgramClient([sys.executable, "keys.py", f"127.0.0.1:{port}"], cwd=folder)
        hanging, other = PooledClient(pool, model), PooledClient(pool, model)
        for client in (hanging, other):
            client.timeout_s = 100.0
            client.open()
        silent, reads = in_background("write", lambda: write(hanging, "silent")), itertools.count()
        assert wait_until(lambda: read(other, "calls")[1] > next(reads), 60.0)
        assert write(other, "UNAVAILABLE now")[0] == "info"  # it replaces only its own channel
        assert read(other, 3) == ("ok", None)
        assert (len(pool._shared), silent.done()) == (1, False)


def test_keys_are_read_and_written(keys):
    assert read(keys, 3) == ("ok", None)
    for value in (0, 17, "ä word"):
        assert outcome(keys, Invocation("write", 3, value)) == ("ok", None)
        assert read(keys, 3) == ("ok", value)
    assert outcome(keys, Invocation("incr", 3, 1)) == ("fail", "unknown operation incr")


def test_only_a_rejection_is_fail_and_no_request_is_repeated(keys):
    expected = dict.fromkeys(REJECTED, "fail") | dict.fromkeys((*UNSURE, *ABOUT_THE_STATE), "info")
    before = read(keys, "calls")[1]
    for code, kind in expected.items():
        actual, error = write(keys, f"{code} because")
        assert (actual, error.startswith(f"{code}: because")) == (kind, True)
    assert read(keys, "calls")[1] == before + len(expected) + 1


def test_a_read_that_finds_no_key_is_null_but_not_one_that_finds_no_leader(keys):
    assert {read(keys, key) for key in ("NOT_FOUND", "UNKNOWN key not found", "error key not found")} == {("ok", None)}
    unknown = ("NOT_FOUND leader not found", "UNKNOWN cluster not found", "INTERNAL node not found", "error disk")
    assert {meaning(keys, Invocation("read", key)) for key in unknown} == {"fail?"}


def test_a_reply_is_unknown_until_a_line_settles_it(folder, port, spec):
    expected = {
        "FAILED_PRECONDITION not the leader": "not leader",
        "FAILED_PRECONDITION leadership lost while committing log": "info",
        "FAILED_PRECONDITION the lock is held": "ok",
        "INVALID_ARGUMENT not the leader": "not leader",
        "NOT_FOUND no leader": "info?",
        "error sold out": "ok",
        "error context deadline exceeded": "info?",
    }
    lines = ["not-leader *: not the leader", "info *leadership lost*", "ok *is held", 'ok put {"error": "sold out"}']
    (folder / "edited.py").write_text(with_replies((folder / "operations.py").read_text(), lines))
    assert {meaning(spec, Invocation("put", 0, {"key": key})) for key in expected} == {"info?"}
    with ExitStack() as stack:
        client = connect(stack, folder, "edited", port)
        assert {key: meaning(client, Invocation("put", 0, {"key": key})) for key in expected} == expected
        assert put(client, "PERMISSION_DENIED it is held") == ("ok", {"error": "PERMISSION_DENIED"})
        assert put(client, "error sold out") == ("ok", {"key": "", "value": "", "error": "sold out"})


def test_for_a_class_a_refusal_about_the_state_is_an_answer(spec):
    for code in ABOUT_THE_STATE:
        assert put(spec, f"{code} on n2") == ("ok", {"error": code})
    assert {put(spec, code)[0] for code in REJECTED} == {"fail"}
    assert {put(spec, code)[0] for code in UNSURE} == {"info"}
    assert meaning(spec, Invocation("get", 0, {"key": "UNKNOWN"})) == "fail?"


def has_streams(client, open_and_opened):
    query = Invocation("get", 0, {"key": "streams"})
    return wait_until(lambda: outcome(client, query)[1]["value"] == open_and_opened, 30)


def test_a_watch_keeps_its_stream_until_it_is_no_longer_asked_for(folder):
    source = (folder / "operations.py").read_text()
    (folder / "few.py").write_text(source.replace("= 30.0, 64", "= 3600, 2"))
    (folder / "brief.py").write_text(source.replace("= 30.0, 64", "= 0.5, 64"))

    def watch(client, key, revision):
        answers = (outcome(client, Invocation("watch", key, revision)) for _ in range(3000))
        kind, events = next(answer for answer in answers if answer != ("ok", []))
        return [(revision, event["key"]) for revision, event in events] if kind == "ok" else kind

    with ExitStack() as stack:
        port = serve(stack, folder)[1]
        client = connect(stack, folder, "few", port)
        put(client, "a")
        assert watch(client, 7, 1) == [(1, "a"), (1, "a")]
        assert put(client, "UNAVAILABLE")[0] == "info"
        client.open()
        put(client, "b")
        assert watch(client, 7, 2) == [(2, "b"), (2, "b")]
        assert has_streams(client, "1/1")
        assert [watch(client, key, 2)[0] for key in (7, 8, 9)] == [(2, "b")] * 3
        assert has_streams(client, "2/4")
        assert watch(client, 9, 5000) == "fail"
        brief = connect(stack, folder, "brief", port)
        assert watch(brief, 7, 2)
        assert has_streams(brief, "1/6")


def test_every_kind_of_field_comes_back_as_it_was_sent(spec):
    def mirror(**arguments):
        return outcome(spec, Invocation("mirror", 0, arguments))

    empty = {"big": 0, "small": 0, "raw": "", "colours": [], "by_number": {}, "ratio": 0.0}
    empty |= dict.fromkeys(("flag", "inner", "from", "wrapped", "lifetime"))
    assert mirror() == ("ok", empty)
    fields = {"big": 2**64 - 1, "small": -(2**63), "raw": "a\x00\xff", "colours": ["RED", "NONE"], "ratio": 0.5}
    fields |= {"by_number": {"7": "x"}, "wrapped": "y"}
    assert mirror(**fields) == ("ok", empty | fields)
    assert mirror(choice={"inner": {"raw": "z"}}, from_="") == (
        "ok",
        empty | {"inner": empty | {"raw": "z"}, "from": ""},
    )
    assert mirror(lifetime="60s", ratio="NaN") == (
        "ok",
        empty | {"lifetime": {"seconds": 60, "nanos": 0}, "ratio": "nan"},
    )
    for wrong in ({"bug": 1}, {"big": -1}, {"colours": ["BLUE"]}):
        assert mirror(**wrong)[0] == "fail"


def test_a_lost_answer_is_info_a_refused_connection_is_fail_and_a_new_server_is_asked_at_once(folder):
    with ExitStack() as stack:
        server, port = serve(stack, folder)
        client = connect(stack, folder, "keys", port)
        kind, error = write(client, "exit")
        assert (kind, error.partition(":")[0]) == ("info", "UNAVAILABLE")
        assert "REPLIES" not in error
        server.wait(60)
        assert {write(client, 1)[0] for _ in range(5)} == {"fail"}
        with pytest.raises(DefiniteError):
            client.open()
        serve(stack, folder, port)
        assert write(client, 1) == ("ok", None)


def test_a_timeout_with_a_fraction_of_a_millisecond_ends_the_wait(folder, port):
    with ExitStack() as stack:
        kind, error = write(connect(stack, folder, "keys", port, timeout_s=0.300123), "silent")
    assert (kind, error.partition(":")[0]) == ("info", "DEADLINE_EXCEEDED")
