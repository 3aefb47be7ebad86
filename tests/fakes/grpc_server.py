"""A gRPC server for the file api.binpb in its folder. Its argument is its port, which it prints once it serves.

Mirror answers its request. The other methods keep values, unless the key asks for something else:
`calls` counts the requests, `silent` never answers, `exit` ends the process, `CODE text` answers that status, and
`error text` reports an error in the reply. `damaged text` has this value, and `damaged` is no message. Watch sends two
events for each Put; `streams` reads how many of them are open, and how many were opened.
"""

import itertools
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from google.protobuf import descriptor_pb2, message_factory

TYPES = message_factory.GetMessages(descriptor_pb2.FileDescriptorSet.FromString(Path("api.binpb").read_bytes()).file)
calls, values = itertools.count(), {}
log, streams, changed = [], [], threading.Condition()


def watch(content, context):
    streams.append(context)
    for revision in itertools.count(TYPES["shop.Start"].FromString(content).from_revision):
        if revision > 1000:
            context.abort(grpc.StatusCode.OUT_OF_RANGE, "no such revision")
        with changed:
            while len(log) < revision and context.is_active():
                changed.wait(0.05)
        if not context.is_active():
            return
        yield TYPES["shop.Changes"](revision=revision, items=[log[revision - 1]] * 2).SerializeToString()


def answer(method, content, context):
    if method == "Mirror":
        return content
    item, number = TYPES["shop.Item"].FromString(content), next(calls)
    word, _, text = item.key.partition(" ")
    if word == "exit":
        os._exit(0)
    if word == "damaged":
        return TYPES["shop.Item"](value=text).SerializeToString() if text else b"\xff\xff"
    if word == "silent":
        threading.Event().wait(120)
    if word in grpc.StatusCode.__members__:
        context.abort(grpc.StatusCode[word], text)
    if method == "Put":
        values[item.key] = item.value
        log.append(item)
    values["streams"] = f"{sum(each.is_active() for each in streams)}/{len(streams)}"
    value = str(number) if word == "calls" else values.get(item.key)
    return TYPES["shop.Item"](value=value, error=text if word == "error" else "").SerializeToString()


class Handler(grpc.GenericRpcHandler):
    def service(self, details):
        method = details.method.removeprefix("/shop.Shelf/")
        if method == "Watch":
            return grpc.unary_stream_rpc_method_handler(watch)
        return grpc.unary_unary_rpc_method_handler(lambda content, context: answer(method, content, context))


server = grpc.server(ThreadPoolExecutor(8), [Handler()])
port = server.add_insecure_port(f"127.0.0.1:{sys.argv[1]}")
server.start()
os.write(1, b"%d\n" % port)
sys.stdin.read()
os._exit(0)
