"""What `init` makes of the .proto files of a project."""

import ast
import importlib.util
import itertools
import re
import tempfile
import tomllib
from pathlib import Path
from types import SimpleNamespace

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

from capsize.cli import invoke
from capsize.cli.scaffold.grpc.files import grpc_client, unused_services_notes
from capsize.history.operation import thaw
from capsize.workloads.framework.spec_workload import workload_of

HEAD = 'syntax = "proto3";\npackage shop;\n'
SHELF = """
service Shelf { rpc Put(Item) returns (Item); rpc Get(Item) returns (Item); }
message Item { string key = 1; string value = 2; }
"""
RAFT = """
service Raft { rpc RequestVote(Ballot) returns (Ballot); rpc AppendEntries(Ballot) returns (Ballot); }
message Ballot { uint64 term = 1; string candidate_id = 2; }
"""


@pytest.fixture
def generate(tmp_path):
    def generate(protos, *, spec=True, lang=None):
        for name, content in protos.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_bytes(content if isinstance(content, bytes) else content.encode())
        return grpc_client(tmp_path, Path("tests"), lang, spec=spec)

    return generate


def active(files):
    return re.findall(r"^    def (\w+)", files.texts["spec.py"], re.MULTILINE)


def switched_off(files):
    return re.findall(r"^    # def (\w+)", files.texts["spec.py"], re.MULTILINE)


def client_of(files):
    """Return the client's functions and constants, without its loop."""
    body = ast.parse(files.texts["client.py"].replace("sys.argv[1]", '""')).body[:-1]
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "api.binpb").write_bytes(files.generated["api.binpb"])
        names = {"__file__": f"{folder}/client.py"}
        exec(compile(ast.Module(body, []), "client", "exec"), names)
    return SimpleNamespace(**names)


def answer_to(client, f, value, reply):
    """Return the client's answer if the server sends these fields."""
    reply_type = client.connection.method(client.request_for(f, 3, value)[0]).output_type
    message = message_factory.GetMessageClass(reply_type)()
    json_format.ParseDict(client.as_proto_json(reply_type, reply), message)
    client.connection.prepare = lambda *request: lambda: message
    return client.answer(f, 3, value)


def test_a_project_without_a_service_for_clients_gets_no_grpc_client(generate):
    assert generate({}) is None
    assert generate({"log.proto": HEAD + "message Entry {} // service Old { rpc Put(Entry) returns (Entry); }"}) is None
    assert generate({"raft.proto": HEAD + RAFT, "vendor/other/shelf.proto": HEAD + SHELF}) is None
    assert generate({"brpc.proto": f"{HEAD}option cc_generic_services = true;{SHELF}"}) is None
    assert generate({"raft.proto": HEAD + RAFT + "service Node { rpc Join(Id) returns (Id); } message Id {}"}) is None


def test_another_language_gets_its_http_client_and_a_way_on(generate):
    files = generate({"shelf.proto": HEAD + SHELF}, lang="go", spec=False)
    assert list(files.texts) == ["client.go"]
    assert re.search(r"gRPC.*--lang.*test-a-grpc-server", files.notes[0])


@pytest.mark.parametrize("lack", ["the extra", "a current protobuf"])
def test_init_fails_if_it_cannot_write_a_client(lack, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no.sock")
    if lack == "the extra":
        monkeypatch.setattr(importlib.util, "find_spec", lambda name: None)
    else:
        monkeypatch.delattr("google.protobuf.descriptor.FieldDescriptor.is_repeated")
    Path("shelf.proto").write_text(HEAD + SHELF)
    assert invoke(["init", "--lang", "python"]) == 254
    assert re.search(r"pip install .*grpcio-tools.*--http", capsys.readouterr().err)
    assert not Path("capsize-tests").exists()
    assert invoke(["init", "--http"]) == 0
    assert invoke(["init"]) == 0, "it has a client now"


def test_the_error_of_protoc_is_shown_with_its_line(generate):
    files = generate({"shelf.proto": HEAD + "/* two\nlines */\nservice S { rpc Put(Missing) returns (Missing); }"})
    assert files.texts == {}
    assert re.search(r'shelf.proto:5:\d+: "Missing" is not defined', files.problem)


@pytest.mark.slow
def test_imports_and_annotations_need_no_build(generate):
    service = """
    import "google/api/annotations.proto";
    import "google/rpc/status.proto";
    import public "github.com/acme/shop/types/item.proto";
    import 'google/protobuf/empty.proto';
    option (gogoproto.marshaler_all) = true;
    service Shelf {
      option (acme.owner) = { team: "a;}" };
      rpc Put(Item) returns (Outcome) { option (google.api.http) = { post: "/v1//get" body: "*" }; }
      rpc Fetch(Item) returns (Item) { option (google.api.http) = { get: "/v1/{key}" }; }
      rpc Total(google.protobuf.Empty) returns (Item) { option idempotency_level = NO_SIDE_EFFECTS; }
      rpc GetNextId(google.protobuf.Empty) returns (Item);
    }
    message Outcome { google.rpc.Status detail = 1; }
    """
    item = """
    import "validate/validate.proto";
    message Item { // größer
      string key = 1 [(validate.rules).string = {in: ["a", "b"], min_len: 1}, json_name = "k"];
      map<string, string> labels = 2 [(gogoproto.nullable) = false];
    }
    """
    files = generate(
        {
            "proto/v1/shelf.proto": (HEAD + service).replace("\n", "\r\n").encode("utf-8-sig"),
            "types/item.proto": (HEAD + item).encode("utf-16"),
            "old/item.proto": "broken",
            "status.proto": "broken",
            "web/copy/of/shelf.proto": HEAD + service,
            "examples/shelf.proto": HEAD + SHELF,
        }
    )
    assert active(files) == ["put", "fetch", "total", "get_next_id"]
    assert re.findall(r"@query.*\n    def (\w+)", files.texts["spec.py"]) == ["fetch", "total"]
    notes = "\n".join(files.notes)
    assert re.search(r"google/rpc/status.proto.*skips google.rpc.Status", notes)
    assert "web/copy/of/shelf.proto is left out" in notes


def test_methods_for_peers_are_left_out_and_dangerous_ones_switched_off(generate):
    services = """
    import "raftpb/raft.proto";
    service Node {
      rpc Sync(Ballot) returns (Item);
      rpc Deliver(raftpb.Message) returns (Item);
      rpc Vote(Item) returns (Item);
      rpc JoinRoom(Item) returns (Item);
      rpc GetJobStatus(Item) returns (Item);
      rpc Put(Item) returns (Item);
      rpc Watch(Item) returns (stream Item);
      rpc Notify(Hook) returns (Item);
      rpc Join(Item) returns (Item);
      rpc TransferLeadership(Item) returns (Item);
      rpc GetStatus(Item) returns (Item);
      rpc GetState(Nothing) returns (Ballot);
    }
    service Admin { rpc Wipe(Item) returns (Item); }
    message Nothing {}
    message Hook { message Target { repeated string callbackURLs = 1; } Target target = 1; }
    """
    files = generate({"api.proto": HEAD + SHELF + RAFT + services})
    assert active(files) == ["shelf_put", "get", "vote", "join_room", "get_job_status", "node_put"]
    assert switched_off(files) == ["notify", "join", "transfer_leadership", "get_status", "get_state", "wipe"]
    assert set(client_of(files).METHODS) == {*active(files), *switched_off(files), "watch"}


def test_each_request_of_the_class_is_a_valid_message(generate):
    services = """
    import "google/protobuf/any.proto";
    import "google/protobuf/duration.proto";
    import "google/protobuf/struct.proto";
    import "google/protobuf/timestamp.proto";
    import "google/protobuf/wrappers.proto";
    service Jobs {
      rpc Open(Job) returns (Created);
      rpc Import(Job) returns (Created);
      rpc Command(Ref) returns (Job);
      rpc Query(Ref) returns (Job);
      rpc Count(google.protobuf.StringValue) returns (Job);
    }
    enum Kind { KIND_UNSPECIFIED = 0; FAST = 1; }
    message Created { fixed64 job_id = 1; }
    message Ref { fixed64 job_id = 1; }
    message Step { repeated Step next = 1; oneof does { bytes run = 2; Kind wait_for = 3; } }
    message Job {
      bytes from = 1; Kind kind = 2; repeated Step steps = 3; map<bool, Step> branches = 4; float self = 5;
      oneof target { string queue = 6; Step first = 7; }
      google.protobuf.Duration ttl = 8; google.protobuf.Timestamp start = 9; google.protobuf.Any extra = 10;
      google.protobuf.Struct labels = 11; google.protobuf.Int64Value weight = 12; optional bool local = 13;
      int32 request_id = 14; bytes payload = 15; uint32 lifetime_ms = 16;
    }
    """
    files = generate({"jobs.proto": HEAD + services})
    text = files.texts["spec.py"]
    assert active(files) == ["jobs_open", "jobs_import", "jobs_command", "jobs_query", "count"]
    assert all(words in text for words in ('seen("jobs_open.job_id")', "lifetime_ms=[3600000]", "request_id=unique()"))
    names = {}
    exec(re.sub(r"@command(.*# a query\?)", r"@query\1", text), names)
    types, client, workload = descriptor_pool.DescriptorPool(), client_of(files), workload_of(names["Api"])(1, 1)
    for file in descriptor_pb2.FileDescriptorSet.FromString(files.generated["api.binpb"]).file:
        types.Add(file)
    sent = set()
    for op in itertools.islice(workload.requests(0), 500):
        request = types.FindMethodByName(client.METHODS[op.f].replace("/", ".")).input_type
        fields = client.as_proto_json(request, thaw(op.value))
        message = json_format.ParseDict(fields, message_factory.GetMessageClass(request)())
        sent |= {op.f, *(field.name for field, _ in message.ListFields())}
        workload.on_answer(0, op, "ok", {"job_id": 2**63})
    job = {field.name for field in types.FindMessageTypeByName("shop.Job").fields}
    assert sent >= {*active(files), "job_id", "value", *job} - {"start", "extra"}


@pytest.mark.parametrize(
    ("messages", "write", "replies"),
    [
        (
            "message W { Pair pair = 1; } message R { repeated Pair kvs = 1; bool success = 2; }",
            {"pair": {"key": "3", "value": "17"}},
            [({"kvs": [{"value": "17"}], "success": True}, 17), ({"kvs": [], "success": False}, "error")],
        ),
        (
            "message W { string key = 1; int64 value = 2; } enum Err { OK = 0; WrongLeader = 1; }"
            "message R { int64 value = 1; Err err = 2; }",
            {"key": "3", "value": 18},
            [({"value": 18, "err": "OK"}, 17), ({"value": 0, "err": "OK"}, None), ({"err": "WrongLeader"}, "error")],
        ),
        (
            "message W { bytes k = 1; bytes val = 2; } message R { int32 retcode = 1; bytes val = 2; }",
            {"k": "3", "val": "17"},
            [({"retcode": 0, "val": "17"}, 17), ({"retcode": -3, "val": ""}, "error")],
        ),
    ],
)
def test_keys_and_values_are_found_in_the_messages(generate, messages, write, replies):
    service = "service KV { rpc SetValue(W) returns (R); rpc GetValue(Pair) returns (R); }"
    proto = f"{HEAD}{service} message Pair {{ bytes key = 1; bytes value = 2; }} {messages}"
    client = client_of(generate({"kv.proto": proto}, spec=False))
    assert client.request_for("write", 3, 17) == ("set_value", write)
    assert client.request_for("read", 3, None) == ("get_value", {"key": "3"})
    for reply, result in replies:
        assert answer_to(client, "read", None, reply).get("result", "error") == result


def test_each_write_has_a_new_id_if_the_server_drops_repeated_ones(generate):
    proto = HEAD + SHELF.replace("string key = 1;", "int32 key = 1; string client_id = 3; int64 seq_num = 4;")
    client = client_of(generate({"kv.proto": proto}, spec=False))
    first, second = (client.request_for("write", key, 1)[1] for key in (1, "doctor-1"))
    assert first["client_id"] == second["client_id"] != ""
    assert (first["seq_num"] < second["seq_num"], first["key"] != second["key"]) == (True, True)


REPLY_SHAPES = [
    ("bool committed = 1; string current_leader = 2;", {"committed": True}, [{}, {"current_leader": "n1"}]),
    ("bool applied = 1; string try_at = 2;", {"applied": True}, [{"try_at": "n1"}]),
    ("oneof result { uint64 revision = 1; Item elsewhere = 2; }", {"revision": 1}, [{"elsewhere": {}}]),
    ("oneof result { Item error = 1; Item done = 2; }", {"done": {}}, [{"error": {}}]),
    ("bool wrongLeader = 1; string err = 2;", {"err": "OK"}, [{"wrongLeader": True}, {"err": "context canceled"}]),
    ("bool success = 1; string leader_id = 2;", {"success": True, "leader_id": "n1"}, [{}, {"leader_id": "n1"}]),
    ("uint64 leader_hint = 1; string reason = 2;", {}, [{"leader_hint": 2}, {"reason": "no majority"}]),
    ("enum E { UNSET = 0; E_OK = 1; BUSY = 2; } E outcome = 1;", {"outcome": "E_OK"}, [{}, {"outcome": "BUSY"}]),
    ("message H { int32 code = 1; int64 term = 2; } H header = 1;", {"header": {"term": 4}}, [{"header": {"code": 5}}]),
]


def test_a_reply_that_may_be_a_refusal_is_an_unknown_outcome(generate):
    methods = "".join(f"rpc Do{number}(Item) returns (R{number});" for number in range(len(REPLY_SHAPES)))
    messages = "".join(f"message R{number} {{ {shape[0]} }}" for number, shape in enumerate(REPLY_SHAPES))
    protos = {"api.proto": f"{HEAD}{SHELF} service More {{ {methods} }} {messages}"}
    for spec, f in ((False, "write"), (True, "put")):
        client = client_of(generate(protos, spec=spec))
        for number, (fields, success, refusals) in enumerate(REPLY_SHAPES):
            client.METHODS["put"] = f"shop.More/Do{number}"
            assert answer_to(client, f, {}, success)["type"] == "ok", (f, fields)
            for refusal in refusals:
                answer = answer_to(client, f, {}, refusal)
                assert (answer["type"], answer.get("unlisted")) == ("info", "client.py"), (f, fields, refusal)


def test_a_read_without_a_value_is_null_only_if_nothing_else_explains_it(generate):
    reply = "message R { oneof result { string value = 1; Item elsewhere = 2; } bool found = 3; string hint = 4; }"
    client = client_of(generate({"a.proto": HEAD + SHELF.replace("(Item); }", "(R); }") + reply}, spec=False))
    replies = [{"value": "7", "found": True, "hint": "n1"}, {}, {"elsewhere": {}}, {"hint": "n1"}]
    assert [answer_to(client, "read", None, each).get("result", "?") for each in replies] == [7, None, "?", "?"]


def test_each_empty_field_of_a_read_or_a_write_is_named(generate):
    services = """
    service Shelf { rpc PutAppend(Write) returns (Item); rpc Get(Read) returns (Item); }
    message Item { string key = 1; string value = 2; int64 lease = 3; }
    message Write { Item item = 1; string op = 2; }
    message Read { string key = 1; bool linearizable = 2; }
    """
    (todo,) = generate({"api.proto": HEAD + services}, spec=False).todo
    assert todo.endswith(": PutAppend.op, PutAppend.item.lease, Get.linearizable")


def test_what_is_doubtful_in_a_class_is_named(generate):
    services = """
    service Locks { rpc Release(Ref) returns (Ref); rpc Swap(Write) returns (Ref); }
    service RaftServer { rpc AskForVotes(Ballot) returns (Ref); rpc Push(Ref) returns (Ref); }
    message Ballot { uint64 prev_entry_term = 1; }
    message Ref { int64 version = 1; }
    message Options { bool sync = 1; int64 timeout = 2; }
    message Write { string expected = 1; string client_id = 2; uint64 seq = 3; Options options = 4; int64 sent_at = 5; }
    """
    files = generate({"api.proto": HEAD + services})
    notes = "\n".join(files.notes)
    assert switched_off(files) == ["ask_for_votes"]
    assert re.search(r"Raft's own.*: Push\n", notes)
    assert "left empty: Swap.sent_at, Swap.options.timeout\n" in notes
    assert re.search(r"made-up.*Release.version, Swap.expected", notes)
    assert "client_id=unique(" in files.texts["spec.py"]
    assert "needs a query" in files.todo[0]


def test_a_method_that_may_stop_the_server_or_skip_the_log_is_switched_off_or_named(generate):
    def service(name, methods, request="Item"):
        return f"service {name} {{ {' '.join(f'rpc {each}({request}) returns (Item);' for each in methods.split())} }}"

    services = [
        service("Jobs", "Submit Terminate GracefulStop Exit StopJob Close Apply LoadState"),
        service("StateMachine", "Lookup"),
        service("Backend", "ApplyEntry Digest"),
        service("Worker", "Execute", "Entry"),
        "message Entry { uint64 log_index = 1; }",
    ]
    files = generate({"api.proto": HEAD + SHELF + "\n".join(services)})
    notes = "\n".join([*files.notes, ""])
    assert switched_off(files) == ["terminate", "graceful_stop", "exit", "apply_entry"]
    assert "in the class: Put, Get, Submit\n" in notes
    assert "stop the server: StopJob, Close\n" in notes
    assert re.search(r"inner interface.*: Apply, LoadState, Lookup, Digest, Execute\n", notes)


def test_reads_and_writes_of_an_inner_interface_are_named(generate):
    notes = generate({"api.proto": HEAD + SHELF.replace("Shelf", "KvFsm")}, spec=False).notes
    assert re.search(r"inner interface.*: Get, Put", "\n".join(notes))


@pytest.mark.parametrize("flags", [[], ["--http"], ["--lang", "go"]])
def test_init_names_every_service_that_it_passes_over(flags, generate, tmp_path, monkeypatch, capsys):
    def service(name, head=HEAD):
        return head + SHELF.replace("Shelf", name)

    protos = {
        "api.proto": service("Shelf") + "// service Old {}",
        "vendor/lib/a.proto": service("Vendored"),
        "examples/b.proto": service("Example"),
        "c.proto": service("Brpc", f"{HEAD}option cc_generic_services = true;"),
        "d.proto": service("Health", HEAD.replace("shop", "grpc.health.v1")),
    }
    generate(protos)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no.sock")
    assert invoke(["init", *flags]) == 0
    out = capsys.readouterr().out
    passed_over = re.findall(r"(\w+) in \S+\.proto", "".join(re.findall(r"passed over.*\n", out)))
    assert set(passed_over) == {"Vendored", "Example", "Brpc", "Health", *(["Shelf"] if "--http" in flags else [])}
    assert "api.proto" in out


def test_the_name_of_a_package_does_not_hide_its_service(generate, tmp_path):
    assert active(generate({"api.proto": HEAD.replace("shop", "raftpb") + SHELF})) == ["put", "get"]
    assert generate({"api.proto": HEAD + RAFT}) is None
    assert "Raft.AppendEntries in api.proto" in unused_services_notes(tmp_path)[0]


@pytest.mark.parametrize(
    ("start", "sent", "reply", "message"),
    [
        ("from_index", 5, "Event", {"index": 9, "id": 1}),
        ("after_index", 4, "Batch", {"last_index": 12, "events": [{"index": 9, "id": 1}]}),
    ],
)
def test_a_stream_starts_at_the_wanted_revision(generate, start, sent, reply, message):
    services = f"""
    service Feed {{ rpc Export(Item) returns (stream Item); rpc Follow(Start) returns (stream {reply}); }}
    message Start {{ uint64 id = 1; uint64 {start} = 2; }}
    message Event {{ uint64 id = 1; uint64 index = 2; }}
    message Batch {{ uint64 last_index = 1; repeated Event events = 2; }}
    """
    client = client_of(generate({"api.proto": HEAD + SHELF + services}))
    assert (client.METHODS["watch"], client.request_for("watch", 3, 5)) == (
        "shop.Feed/Follow",
        ("watch", {start: sent}),
    )
    assert client.events_of(3, message) == [[9, {"id": 1}]]


STORE = """
service Store {
  rpc Put(Write) returns (Done); rpc Get(Key) returns (Found); rpc Delete(Key) returns (Deleted);
  rpc CompareAndSwap(Swap) returns (Swapped); rpc GetStatus(Nothing) returns (State);
}
enum Role { ROLE_UNKNOWN = 0; ROLE_FOLLOWER = 1; ROLE_LEADER = 2; }
message Nothing {}
message Key { string key = 1; }
message Write { string key = 1; string value = 2; int64 ttl_ms = 3; int64 expiry = 4;
  int32 client_id = 5; int64 seq = 6; }
message Swap { string key = 1; string expected = 2; string value = 3; }
message Done { bool success = 1; }
message Found { string value = 1; }
message Deleted { bool existed = 1; }
message Swapped { bool swapped = 1; string current = 2; string error = 3; }
message State { Role role = 1; uint64 current_term = 2; uint64 commit_index = 3; }
"""


def test_the_client_deletes_and_compares_but_takes_no_refusal_for_a_mismatch(generate):
    client = client_of(generate({"api.proto": HEAD + STORE}, spec=False))
    assert client.request_for("cas", 3, [1, 2]) == ("compare_and_swap", {"key": "3", "expected": "1", "value": "2"})
    replies = [{"swapped": True}, {"current": "7"}, {"current": "7", "error": "timeout"}]
    assert [answer_to(client, "cas", [1, 2], each).get("result", "?") for each in replies] == [True, False, "?"]
    assert answer_to(client, "delete", None, {"existed": False}) == {"type": "ok", "result": None}


def test_a_flag_that_writes_have_too_does_not_tell_a_mismatch(generate):
    files = generate({"api.proto": HEAD + STORE.replace("bool swapped", "bool success")}, spec=False)
    assert client_of(files).request_for("cas", 3, [1, 2]) is None
    assert ("cas" in files.operations, "CompareAndSwap" in files.todo[-1]) == (False, True)


@pytest.mark.parametrize("spec", [False, True])
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_the_client_answers_status(generate, spec, role):
    client = client_of(generate({"api.proto": HEAD + STORE}, spec=spec))
    reply = message_factory.GetMessageClass(client.connection.method("get_status").output_type)
    client.connection.prepare = lambda *request: lambda: reply(role=f"ROLE_{role.upper()}", current_term=4)
    assert client.answer("status", None, None)["result"] == {"role": role, "term": 4, "commit_index": 0}


def test_some_writes_have_a_long_lifetime_and_a_resent_one_is_the_same(generate):
    client = client_of(generate({"api.proto": HEAD + STORE}, spec=False))
    request_id = {"client": 2**40 + 5, "seq": 9}
    writes = [client.request_for("write", 3, value, request_id)[1] for value in range(20)]
    assert {each.get("ttl_ms") for each in writes} == {None, 86_400_000}
    assert {(each["client_id"], each["seq"], "expiry" in each) for each in writes} == {(5, 9, False)}
    assert writes == [client.request_for("write", 3, value, request_id)[1] for value in range(20)]


def test_the_description_has_what_the_client_has_and_only_offers_request_ids(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no.sock")
    Path("api.proto").write_text(HEAD + STORE)
    assert invoke(["init"]) == 0
    described = tomllib.loads(Path("capsize-tests/system.toml").read_text())
    assert (described["lacks"], described["client"]["status"]) == (["get", "put", "append", "incr"], True)
    assert "deduplicates_requests" not in described
    assert re.search(r"deduplicates_requests.*Put.seq", capsys.readouterr().out)
    assert "capsize run " in Path(".github/workflows/capsize.yml").read_text()
