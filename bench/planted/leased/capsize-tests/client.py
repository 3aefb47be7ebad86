"""A gRPC client for capsize. It reads one JSON request per line from stdin, and answers each with a line on stdout.

Each of capsize's connections has a thread here. To get one program for each instead, remove "concurrent" below.

api.binpb holds your .proto files, compiled. After you change them, repeat the `capsize init` command to update it.
More: docs/how-to/test-a-grpc-server.md
"""

import base64
import json
import math
import os
import re
import socket
import sys
import threading
from collections import defaultdict
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

try:
    import grpc
    from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
    from google.protobuf.message import Message
except ImportError as missing:
    sys.exit(f"error: {missing}; run: {sys.executable} -m pip install grpcio protobuf")

SERVER = sys.argv[1]
TIMEOUT_S = float(os.environ.get("CAPSIZE_TIMEOUT_S", "2"))  # for a request without its own
current = threading.local()  # the timeout of this thread's request
WRAPPERS = "google/protobuf/wrappers.proto"
METHODS = {
    "acquire": "leased.Leases/Acquire",
    "renew": "leased.Leases/Renew",
    "release": "leased.Leases/Release",
    "get": "leased.Leases/Get",
    "status": "leased.Leases/Status",
    "snapshot": "leased.Leases/Snapshot",
}
NOT_LEADER = []
"""Parts of the errors with which a follower refuses. List one only if the server sends it before it logs anything."""
SPEC = Path(__file__).with_name("spec.py")
QUERIES = re.findall(r"(?ms)^ +@query\b.*?^ +def (\w+)", SPEC.read_text(encoding="utf-8") if SPEC.exists() else "")


def request_for(f, key, value):
    """(2) HOW TO ASK YOUR SERVER: return a name in METHODS, and the fields of its request."""
    if key is not None and f in METHODS:  # a method of the class in spec.py; `value` holds its arguments by name
        return f, {**value, "name": f"lock-{key}"}
    if f in ("status", "snapshot"):
        return f, {}
    # Hooks such as "status" and "snapshot" have no key. They allow more faults: docs/reference/client-protocol.md
    return None


def result_of(f, reply):
    """Return the result for capsize. `reply` is a dict with all fields of the server's message."""
    if f == "status":
        return {
            "role": reply["state"].lower(),
            "term": reply["term"],
            "leader": reply["leader"] or None,
            "commit_index": reply["commit_index"],
            "applied_index": reply["applied_index"],
        }
    return reply


def reports_error(f, reply):
    """Return whether a reply with the status OK says that the request did not succeed."""
    return reply.get("ok") is False


# gRPC defines these codes as rejections. Any other, UNAVAILABLE included, may come after the request took effect.
ABOUT_THE_STATE = {"NOT_FOUND", "ALREADY_EXISTS", "OUT_OF_RANGE"}
REJECTED = {"INVALID_ARGUMENT", "FAILED_PRECONDITION", "PERMISSION_DENIED", "UNAUTHENTICATED", "UNIMPLEMENTED"}
ABOUT_THE_CLUSTER = re.compile(r"leader|follower|redirect|quorum|time.?out|timed.?out|unavailable", re.IGNORECASE)
LIKE_NOT_LEADER = re.compile(r"(?i)(not|wrong|n't).?(\w+ ){0,2}leader|leader.?(is|hint|addr|id)|follower|redirect")


def answer(f, key, value):
    """Return the outcome. ok: it happened. fail: it did not and never will. info: unknown.

    An error that you do not know is "info", with every server: after a wrong "fail", capsize blames your Raft.
    """
    try:
        if f == "open":
            connection.open()
            return {"type": "ok"}
        if f == "watch":
            return {"type": "ok", "result": watches[threading.get_ident()].since(f"lock-{key}", value)}
        request = request_for(f, key, value)
        if request is None:
            return {"type": "fail", "error": f"unknown operation {f}"}
        send = connection.prepare(*request)
    except Exception as error:  # nothing was sent
        return {"type": "fail", "error": f"{type(error).__name__}: {error}"}
    try:
        reply = plain(send())
    except grpc.RpcError as error:
        code = error.code().name
        if code not in REJECTED | ABOUT_THE_STATE:
            connection.close()
        return outcome_of_error(f, code, f"{code}: {error.details()}")
    if reports_error(f, reply):
        return outcome_of_error(f, "OK", json.dumps({name: v for name, v in reply.items() if v or v is False}), reply)
    return {"type": "ok", "result": result_of(f, reply)}


def outcome_of_error(f, code, text, reply=None):
    """Return the outcome of an error status, or of a `reply` that reports an error."""
    if any(part in text for part in NOT_LEADER):
        return {"type": "fail", "error": text, "not_leader": True}
    words = re.sub(r'"(is_?)?(wrong|not|redirect)\w*": false', "", text, flags=re.IGNORECASE)  # they deny it
    if (code == "OK" or code in ABOUT_THE_STATE) and not ABOUT_THE_CLUSTER.search(words):
        return {"type": "ok", "result": reply or {"error": code}}  # the application's refusal is an answer
    is_like_not_leader = LIKE_NOT_LEADER.search(words) is not None
    if code in REJECTED | ABOUT_THE_STATE or f in QUERIES:
        return {"type": "fail", "error": text, "not_leader": is_like_not_leader}
    advice = " (if a follower refused, add this error to NOT_LEADER in client.py)" if is_like_not_leader else ""
    return {"type": "info", "error": text + advice}


TYPES = descriptor_pool.DescriptorPool()
for file in descriptor_pb2.FileDescriptorSet.FromString(Path(__file__).with_name("api.binpb").read_bytes()).file:
    TYPES.Add(file)


class Connection(threading.local):
    """A thread's channel to the node. An error replaces it, because gRPC waits ever longer before it reconnects."""

    OPTIONS = (
        ("grpc.enable_retries", 0),
        ("grpc.enable_http_proxy", 0),
        ("grpc.service_config_disable_resolution", 1),
        ("grpc.use_local_subchannel_pool", 1),  # or a new channel would inherit the old one's delay
        ("grpc.max_receive_message_length", -1),
    )

    channel = None

    def open(self):
        """Raise OSError if the node takes no connection. gRPC says UNAVAILABLE both for that and for a lost answer."""
        self.close()
        host, _, port = SERVER.rpartition(":")
        socket.create_connection((host.strip("[]"), int(port)), current.timeout_s).close()
        self.channel = grpc.insecure_channel(SERVER, self.OPTIONS)  # for TLS, use grpc.secure_channel

    def close(self):
        if self.channel is not None:
            self.channel.close()
        self.channel = None

    def prepare(self, name, fields):
        """Return a function that sends the request."""
        method = TYPES.FindMethodByName(METHODS[name].replace("/", "."))
        request, reply = (message_factory.GetMessageClass(each) for each in (method.input_type, method.output_type))
        message = json_format.ParseDict(as_proto_json(method.input_type, fields), request(), descriptor_pool=TYPES)
        if self.channel is None:
            self.open()
        call = self.channel.unary_unary(f"/{METHODS[name]}", response_deserializer=reply.FromString)
        content = message.SerializeToString()
        return lambda: call(content, timeout=current.timeout_s)


def as_proto_json(message_type, fields):
    """Return the fields of a request in protobuf's JSON. The name of a oneof stands for the one field in its value."""
    if message_type.file.name == WRAPPERS:  # a StringValue is "a", or as a whole request {"value": "a"}
        return field_as_proto_json(message_type.fields[0], fields["value"] if isinstance(fields, dict) else fields)
    if message_type.full_name.startswith("google.protobuf."):  # these have short forms, such as "60s"
        return fields
    converted = {}
    for name, value in fields.items():
        if name not in message_type.fields_by_name and name not in message_type.oneofs_by_name:
            name = name.removesuffix("_")  # `from_` stands for `from`, which Python reserves
        if name in message_type.oneofs_by_name:
            converted |= as_proto_json(message_type, value or {})
        elif name in message_type.fields_by_name:
            converted[name] = field_as_proto_json(message_type.fields_by_name[name], value)
        else:
            raise ValueError(f"{message_type.full_name} has no field {name}")
    return converted


def field_as_proto_json(field, value):
    if value is None:
        return None
    if field.message_type and field.message_type.GetOptions().map_entry:
        return {key: field_as_proto_json(field.message_type.fields[1], item) for key, item in value.items()}
    if isinstance(value, list) and field.is_repeated:
        return [field_as_proto_json(field, item) for item in value]
    if field.type == field.TYPE_BYTES:
        return base64.b64encode(value.encode("latin-1")).decode()
    return as_proto_json(field.message_type, value) if field.message_type else value


def plain(value, field=None):
    """Return a reply as JSON. Numbers of 64 bits stay numbers, enums become names, and each byte one character."""
    if isinstance(value, Message):
        fields = value.DESCRIPTOR.fields
        if value.DESCRIPTOR.file.name == WRAPPERS:
            return plain(value.value)
        is_set = {each.name for each in fields if not each.has_presence or value.HasField(each.name)}
        return {each.name: plain(getattr(value, each.name), each) if each.name in is_set else None for each in fields}
    if isinstance(value, Mapping):
        return {str(key): plain(value[key], field.message_type.fields[1]) for key in sorted(value)}
    if isinstance(value, bytes):
        return value.decode("latin-1")
    if isinstance(value, Sequence) and not isinstance(value, str):
        return [plain(item, field) for item in value]
    if field is not None and field.enum_type and value in field.enum_type.values_by_number:
        return field.enum_type.values_by_number[value].name
    return str(value) if isinstance(value, float) and not math.isfinite(value) else value


class Watch:
    """One stream for all names, on its own channel. After an error, it goes on from its last revision."""

    def __init__(self):
        self.link, self.thread, self.error, self.next, self.events = Connection(), None, None, 1, {}

    def read(self, channel):
        method = TYPES.FindMethodByName("leased.Leases.Watch")
        request, event = (message_factory.GetMessageClass(each) for each in (method.input_type, method.output_type))
        call = channel.unary_stream("/leased.Leases/Watch", request.SerializeToString, event.FromString)
        try:
            for fields in map(plain, call(request(from_revision=self.next))):
                name, revision = fields.pop("name"), fields.pop("revision")
                self.events.setdefault(name, []).append([revision, fields])
                self.next = revision + 1
        except grpc.RpcError as error:
            self.error = f"{error.code().name}: {error.details()}"

    def since(self, name, revision):
        if self.thread is None:
            self.link.open()
            self.thread = threading.Thread(target=self.read, args=(self.link.channel,), daemon=True)
            self.thread.start()
        self.thread.join(0.02)
        if not self.thread.is_alive():
            self.thread = None
            raise OSError(self.error)
        return [each for each in self.events.get(name, []) if each[0] >= revision]


connection = Connection()
watches = defaultdict(Watch)  # by thread


def serve(operation):
    current.timeout_s = 0.9 * operation.get("timeout_s", TIMEOUT_S)  # the rest is left to report the error
    head = {"id": operation["id"], "concurrent": True}
    try:
        outcome = answer(operation["f"], operation["key"], operation["value"])
        line = json.dumps(head | outcome)
    except Exception as error:
        line = json.dumps(head | {"type": "info", "error": f"{type(error).__name__}: {error}"})
    with printing:
        print(line, flush=True)


printing, threads = threading.Lock(), defaultdict(lambda: ThreadPoolExecutor(1))
for operation in map(json.loads, sys.stdin):
    threads[operation.get("connection", 0)].submit(serve, operation)
