"""A gRPC client for capsize. It reads one JSON request per line from stdin, and answers each with a line on stdout.

Each of capsize's connections has a thread here. To get one program for each instead, remove "concurrent" below.

api.binpb holds your .proto files, compiled. After you change them, repeat the `capsize init` command to update it.
More: docs/how-to/test-a-grpc-server.md
"""

import base64
import contextlib
import json
import math
import os
import queue
import re
import socket
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

try:
    import grpc
    from google.protobuf import descriptor, descriptor_pb2, descriptor_pool, json_format, message_factory
    from google.protobuf.message import DecodeError, Message
except ImportError as missing:
    sys.exit(f"error: {missing}; run: {sys.executable} -m pip install grpcio protobuf")
if not hasattr(descriptor.FieldDescriptor, "is_repeated"):
    sys.exit(f"error: protobuf is too old; run: {sys.executable} -m pip install --upgrade protobuf")

SERVER = sys.argv[1]
TIMEOUT_S = float(os.environ.get("CAPSIZE_TIMEOUT_S", "2"))  # for a request without its own
current = threading.local()  # the timeout of this thread's request
WRAPPERS = "google/protobuf/wrappers.proto"
METHODS = {
    # @METHODS@
}
STATUS = None  # the name in METHODS that says whether a node leads; see `status_of`, and `status` in system.toml
ANSWER_FIELDS = {}  # for an operation, the fields of its reply that hold its answer, and never report a refusal
# What your server's replies mean, one per line; `capsize doctor` prints the lines. Example: not-leader *: ask *
# ok: a success, or the application's refusal. absent: there is no such key. fail: it did nothing, and never will.
# not-leader: the same, from a follower. info: it may still take effect. * is any text; the longest pattern wins.
REPLIES = r"""
# @IF SPEC@
# @ELSE@
absent read {"found": false}
absent *key not found*
# @END@
"""
# @IF SPEC@
SPEC = Path(__file__).with_name("spec.py")
QUERIES = re.findall(r"(?ms)^ +@query\b.*?^ +def (\w+)", SPEC.read_text(encoding="utf-8") if SPEC.exists() else "")
MAY_BE_ABSENT = ["read"]
# @ELSE@
QUERIES = ["read"]
MAY_BE_ABSENT = ["read", "delete", "cas"]
# @END@


def request_for(f, key, value, request_id=None):
    """(2) HOW TO ASK YOUR SERVER: return a name in METHODS, and the fields of its request."""
    # @IF SPEC@
    # @WATCH_REQUEST@
    if key is not None and f in METHODS:  # a method of the class in spec.py; `value` holds its arguments by name
        return f, value
    # @ELSE@
    # @REQUESTS@
    # @END@
    if f == "status" and STATUS:
        return STATUS, {}
    # Hooks such as "snapshot" have no key. They allow more faults: docs/reference/client-protocol.md
    return None


def result_of(f, reply):
    """Return the result for capsize. `reply` is a dict with all fields of the server's message."""
    # @IF SPEC@
    return reply
    # @ELSE@
    # @RESULTS@
    return None
    # @END@


def status_of(reply):
    """Return a node's status. Only `role` is required; docs/reference/hooks.md has all fields."""
    return {"role": "leader" if reply["is_leader"] else "follower", "term": reply["term"]}


# @IF WATCH@
def events_of(key, message):
    """Return [revision, event] for each event in a message of the stream. Leave out those of other objects."""
    return []  # @EVENTS@


# @END WATCH@
ERROR_NAME = re.compile(r"(?i)(^|_)err(or|no)?(?-i:$|_|[A-Z])|^(is_?)?(wrong|not(?-i:[_A-Z])|redirect|failed)")
CODE_NAME = re.compile(r"(?i)code$|^status$")
SUCCESS = re.compile(r"(?i)(?!.*not_)(.*_|is)?(ok|success(ful)?|succeeded|no_?error)")
ABOUT_THE_CLUSTER = re.compile(r"(?i)leader|follower|redirect|quorum|cluster|timed?.?out|unavailable")
"""These words never decide an outcome. They only make a reply unknown until REPLIES lists it."""


def answer(f, key, value, request_id=None):
    """Return the outcome. ok: it happened. fail: it did not and never will. info: unknown.

    An error that you do not know is "info", with every server: after a wrong "fail", capsize blames your Raft.
    """
    # @IF WATCH@
    watches.close_idle()
    if f == "watch":
        return watches.answer(key, value)
    # @END WATCH@
    try:
        if f == "open":
            connection.open()
            return {"type": "ok"}
        request = request_for(f, key, value, request_id)
        if request is None:
            return {"type": "fail", "error": f"unknown operation {f}"}
        send = connection.prepare(*request)
    except Exception as error:  # nothing was sent
        return {"type": "fail", "error": f"{type(error).__name__}: {error}"}
    try:
        return outcome_of_reply(f, key, request[0], plain(send()))
    except DecodeError:
        return outcome_of(f, None, "OK: \ufffd (the bytes are no message of this method)")
    except json.JSONDecodeError as error:  # the stored value
        text = " ".join(f"OK: {error.doc}".split())
        meaning = listed_meaning(f, text)
        return {"type": "ok", "result": error.doc} if meaning == "ok" else outcome_of(f, meaning, text)
    except grpc.RpcError as error:
        code, text = error.code().name, text_of(error)
        meaning = listed_meaning(f, text) or meaning_of_status(f, key, code, error.details() or "")
        if meaning == "ok":
            # @IF SPEC@
            return {"type": "ok", "result": {"error": code}}
            # @ELSE@
            return outcome_of(f, "absent", text)  # a refusal, such as that of a cas whose key had another value
            # @END@
        if meaning != "absent":
            connection.close()
        return outcome_of(f, meaning, text)


def outcome_of_reply(f, key, name, reply):
    """Return the outcome of a reply with the status OK to the method `name`."""
    unclear = unclear_fields(f, key, connection.method(name), reply)
    text = " ".join(f"{f} {json.dumps(unclear or reply)}".split())
    meaning = listed_meaning(f, text) or (None if unclear else "ok")
    if meaning != "ok":
        return outcome_of(f, meaning, text)
    return {"type": "ok", "result": status_of(reply) if f == "status" and key is None else result_of(f, reply)}


def outcome_of(f, meaning, text):
    """Return the outcome of a reply without a result. `unlisted` makes capsize show the line for REPLIES."""
    if meaning == "absent":
        return {"type": "ok", "result": False if f == "cas" else None}
    if meaning in ("fail", "not-leader"):
        return {"type": "fail", "error": text, "not_leader": meaning == "not-leader"}
    outcome = {"type": "fail" if f in QUERIES else "info", "error": text}
    return outcome if meaning == "info" else outcome | {"unlisted": Path(__file__).name}


def text_of(error):
    return " ".join(f"{error.code().name}: {error.details() or ''}".split())


def listed_meaning(f, text):
    """Return what REPLIES says about a reply; None if no line matches."""
    lines = [line.strip().split(None, 1) for line in REPLIES.splitlines() if line.strip()]
    for meaning, pattern in sorted(lines, key=lambda line: -len(line[1])):
        applies = meaning != "absent" or f in MAY_BE_ABSENT
        if applies and re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), text):
            return meaning
    return None


def meaning_of_status(f, key, code, details):
    """Return what a status means with every server; None if servers use it in different ways."""
    is_from_grpc = re.search("Socket closed|Stream removed|(recv|send)msg|failed to connect to all addresses", details)
    if is_from_grpc or code in ("DEADLINE_EXCEEDED", "CANCELLED"):
        return "info"
    if ABOUT_THE_CLUSTER.search(details):
        return None
    # @IF SPEC@
    if code in ("NOT_FOUND", "ALREADY_EXISTS", "OUT_OF_RANGE"):
        return "fail" if key is None else "ok"
    # @ELSE@
    if code == "NOT_FOUND" and f in MAY_BE_ABSENT:
        return "absent"
    # @END@
    return "fail" if code in ("INVALID_ARGUMENT", "UNAUTHENTICATED", "UNIMPLEMENTED") else None


def unclear_fields(f, key, method, reply):
    """Return the fields of a reply with the status OK that may say that the request did not succeed."""
    if not isinstance(reply, dict):  # a wrapper, such as BoolValue
        reply = {"value": reply}
    fields = [each for each in own_fields(method.output_type, reply) if each[0] not in ANSWER_FIELDS.get(f, ())]
    unclear = {name for name, field, value in fields if reports_error(field, value)}
    others = [each for each in fields if each[1].name not in method.input_type.fields_by_name or each[2] is False]
    if key is not None:  # the answer to a hook may well name a leader
        says_success = any(SUCCESS.fullmatch(field.name if value is True else str(value)) for _, field, value in others)
        for name, field, value in others:
            is_overruled = says_success and (value is not False or f in QUERIES)
            if not is_overruled and not ERROR_NAME.search(field.name) and may_refuse(f, field, value, reply):
                unclear.add(name)
    if unclear:  # its texts tell one reason from another
        unclear |= {name for name, _, value in others if isinstance(value, str) and value}
    return {
        name: "*" if ABOUT_THE_CLUSTER.search(name) and not isinstance(value, bool) else value
        for name, _, value in fields
        if name in unclear
    }


def own_fields(message_type, reply, prefix=""):
    """Yield name, descriptor and value of each field that is set, also of those in a header."""
    for field in message_type.fields:
        value = reply[field.name]
        is_header = field.name.lower() in ("header", "status") and not field.containing_oneof and not field.is_repeated
        if is_header and isinstance(value, dict):
            yield from own_fields(field.message_type, value, f"{prefix}{field.name}.")
        elif value is not None and not field.is_repeated:
            yield prefix + field.name, field, value


def reports_error(field, value):
    """Return whether a field that is meant for the outcome does not say "success"."""
    if isinstance(value, str) and SUCCESS.fullmatch(value):
        return False
    if field.enum_type:
        names = [each.name for each in field.enum_type.values]
        return any(map(SUCCESS.fullmatch, names)) or bool(ERROR_NAME.search(field.name) and value != names[0])
    if ERROR_NAME.search(field.name) or (type(value) is int and CODE_NAME.search(field.name)):
        return value not in ("", 0, 200)
    return value is False and SUCCESS.fullmatch(field.name) is not None


def may_refuse(f, field, value, reply):
    """Return whether any other field may be a refusal: a false flag, a text, or a later choice of a oneof."""
    choices = field.containing_oneof.fields if field.containing_oneof else [field]
    is_later_choice = field != next(each for each in choices if not ERROR_NAME.search(each.name))
    is_about_cluster = ABOUT_THE_CLUSTER.search(f"{field.name} {value if isinstance(value, str) else ''}") is not None
    # @IF SPEC@
    if isinstance(value, bool):
        return is_later_choice or (not value and (is_about_cluster or f not in QUERIES))
    if is_later_choice or (field.enum_type and f not in QUERIES):
        return True
    return value not in ("", 0) and (is_about_cluster or (field.type == field.TYPE_STRING and " " in value))
    # @ELSE@
    if f == "read" and result_of(f, reply) is not None:
        return False
    if isinstance(value, bool):  # beside an empty list of values, a false flag only says that no more follow
        return is_later_choice or (not value if f != "read" or is_about_cluster else value or [] not in reply.values())
    if isinstance(value, str):  # a number is the value that was there before
        return is_later_choice or (value != "" and (is_about_cluster or not re.fullmatch(r'\d+|".*"', value)))
    return is_later_choice or (is_about_cluster and value != 0)
    # @END@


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

    def method(self, name):
        return TYPES.FindMethodByName(METHODS[name].replace("/", "."))

    def prepare(self, name, fields):
        """Return a function that sends the request."""
        method = self.method(name)
        request, reply = (message_factory.GetMessageClass(each) for each in (method.input_type, method.output_type))
        message = json_format.ParseDict(as_proto_json(method.input_type, fields), request(), descriptor_pool=TYPES)
        if self.channel is None:
            self.open()
        path, content = f"/{METHODS[name]}", message.SerializeToString()
        if method.server_streaming:
            return lambda: self.channel.unary_stream(path, response_deserializer=reply.FromString)(content)
        return lambda: reply.FromString(self.channel.unary_unary(path)(content, timeout=current.timeout_s))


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


# @IF WATCH@
class Stream:
    """The open stream of one object. A thread collects its events, and in the end its error."""

    def __init__(self, call, key, revision):
        self.call, self.next_revision, self.asked_at = call, revision, time.monotonic()
        self.batches, self.error = queue.SimpleQueue(), None
        threading.Thread(target=self.collect, args=(key,), daemon=True).start()

    def collect(self, key):
        try:
            for message in self.call:
                if events := events_of(key, plain(message)):
                    self.batches.put(events)
            self.error = EOFError("the server ended the stream")
        except Exception as error:
            self.error = error
        self.batches.put([])

    def take(self, wait_s):
        """Return the new events. It waits for a pause, because the events of one revision may come one by one."""
        events, self.asked_at = [], time.monotonic()
        with contextlib.suppress(queue.Empty):
            while time.monotonic() < self.asked_at + current.timeout_s / 2:
                if not (batch := self.batches.get(timeout=Watches.PAUSE_S if events else wait_s)):
                    break
                events += batch
        if not events and self.error is not None and self.batches.empty():
            raise self.error
        self.next_revision = max([self.next_revision, *(revision + 1 for revision, _ in events)])
        return events


class Watches(threading.local):
    """Keeps a stream open for each object that capsize still asks for. Errors of other requests do not end them."""

    IDLE_S, MAX_STREAMS = 30.0, 64  # lower MAX_STREAMS if your server takes fewer streams at once
    FIRST_EVENT_S, PAUSE_S = 0.1, 0.01

    def __init__(self):
        self.connection, self.streams = Connection(), {}

    def answer(self, key, revision):
        try:
            return {"type": "ok", "result": self.events_from(key, revision)}
        except grpc.RpcError as error:
            text, is_broken = text_of(error), error.code().name == "UNAVAILABLE"
        except Exception as error:
            text, is_broken = f"{type(error).__name__}: {error}", False
        for each in list(self.streams) if is_broken else [key]:
            self.close(each)
        if not self.streams:
            self.connection.close()
        return {"type": "fail", "error": text, "not_leader": listed_meaning("watch", text) == "not-leader"}

    def events_from(self, key, revision):
        if key in self.streams and self.streams[key].next_revision == revision:
            return self.streams[key].take(self.PAUSE_S)
        self.close(key)
        if len(self.streams) >= self.MAX_STREAMS:
            self.close(min(self.streams, key=lambda each: self.streams[each].asked_at))
        send = self.connection.prepare(*request_for("watch", key, revision))
        self.streams[key] = Stream(send(), key, revision)
        return self.streams[key].take(min(self.FIRST_EVENT_S, current.timeout_s / 2))

    def close_idle(self):
        for key, stream in list(self.streams.items()):
            if time.monotonic() > stream.asked_at + self.IDLE_S:
                self.close(key)

    def close(self, key):
        if key in self.streams:
            self.streams.pop(key).call.cancel()


watches = Watches()
# @END WATCH@
connection = Connection()


def serve(operation):
    current.timeout_s = 0.9 * operation.get("timeout_s", TIMEOUT_S)  # the rest is left to report the error
    head = {"id": operation["id"], "concurrent": True}
    try:
        outcome = answer(operation["f"], operation["key"], operation["value"], operation.get("request_id"))
        line = json.dumps(head | outcome)
    except Exception as error:
        line = json.dumps(head | {"type": "info", "error": f"{type(error).__name__}: {error}"})
    with printing:
        print(line, flush=True)


printing, threads = threading.Lock(), defaultdict(lambda: ThreadPoolExecutor(1))
for operation in map(json.loads, sys.stdin):
    threads[operation.get("connection", 0)].submit(serve, operation)
