"""A client for capsize. It reads one JSON request per line from stdin, and answers each with a line on stdout.

Each of capsize's connections has a thread here. To get one program for each instead, remove "concurrent" below.
"""

import http.client
import json
import os
import re
import socket
import sys
import threading
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urljoin, urlsplit

HOST, _, PORT = sys.argv[1].rpartition(":")
TIMEOUT_S = float(os.environ.get("CAPSIZE_TIMEOUT_S", "2"))  # for a request without its own
current = threading.local()  # the timeout of this thread's request; keep your own connection here, too
# What your server's replies mean, one per line; `capsize doctor` prints the lines. Example: not-leader 503 ask *
# ok: a success, or the application's refusal. absent: a read found no key. fail: it did nothing, and never will.
# not-leader: the same, from a follower. info: it may still take effect. * is any text; the longest pattern wins.
REPLIES = r"""
"""


def request_for(f, key, value):
    """(2) HOW TO ASK YOUR SERVER: return method, path and body.

    `answer` reads the reply: change it if values are wrapped, as in {"value": 5}.
    To use your own client library, call it in `answer`, with its retries switched off.
    """
    if f == "status":  # with `status = true` in system.toml; answers {"role": "leader", "term": 4, "leader": "n2"}
        return "GET", "/status", None
    # Each of these allows more faults. Switch it on under [client] in system.toml. `value` names the node: "n2".
    if f in ("members", "replica"):  # answer ["n1", "n2", "n3"], the voters; and [applied index, "digest of the data"]
        return "GET", f"/{f}", None
    if f in ("snapshot", "transfer", "add_member", "remove_member"):  # answer a removal only when it is committed
        return "POST", f"/{f}", json.dumps(value)
    # `f` is a method of the class in spec.py, `key` names the object, and `value` holds the arguments by name.
    return "POST", f"/queues/{key}/{f}", json.dumps(value)


def exchange(server, method, path, body, redirects=3):
    """Send a request, and follow redirects: a follower may name the leader."""
    connection = http.client.HTTPConnection(server, timeout=current.timeout_s)
    connection.request(method, path, body, {"Content-Type": "application/json"} if body else {})
    reply = connection.getresponse()
    if reply.status in (301, 302, 307, 308) and reply.headers["Location"] and redirects:
        leader = urlsplit(urljoin(f"http://{server}{path}", reply.headers["Location"]))
        path = f"{leader.path}?{leader.query}" if leader.query else leader.path
        return exchange(leader.netloc, method, path, body, redirects - 1)
    return reply.status, reply.read().decode(errors="replace")


def answer(f, key, value):
    """Return the outcome. ok: it happened. fail: it did not and never will. info: unknown.

    An error that you do not know is "info", with every server: after a wrong "fail", capsize blames your Raft.
    """
    if f == "open":
        socket.create_connection((HOST, int(PORT)), current.timeout_s).close()
        return {"type": "ok"}
    request = request_for(f, key, value)
    if request is None:
        return {"type": "fail", "error": f"unknown operation {f}"}
    status, body = exchange(sys.argv[1], *request)
    text = " ".join(f"{status} {body}".split())
    meaning = listed_meaning(f, text) or usual_meaning(f, key, value, status, body)
    if meaning == "ok":
        return {"type": "ok", "result": value_of(body) if status < 300 else {"error": status}}
    if meaning in ("fail", "not-leader"):
        return {"type": "fail", "error": text, "not_leader": meaning == "not-leader"}
    return {"type": "info", "error": text, "unlisted": None if meaning == "info" else "client.py"}


def is_json(body):
    try:
        json.loads(body)
    except ValueError:
        return False
    return True


def value_of(body):
    """Return the JSON value in a body; else its text, or None if it is empty."""
    return json.loads(body) if is_json(body) else body.strip() or None


def listed_meaning(f, text):
    """Return what REPLIES says about a reply; None if no line matches."""
    lines = [line.strip().split(None, 1) for line in REPLIES.splitlines() if line.strip()]
    for meaning, pattern in sorted(lines, key=lambda line: -len(line[1])):
        if re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), text) and (meaning != "absent" or f == "read"):
            return meaning
    return None


def usual_meaning(f, key, value, status, body):
    """Return what a reply means with every server; None if only REPLIES can tell."""
    if status in (301, 302, 307, 308, 421):
        return "not-leader"
    if status in (401, 405, 415):
        return "fail"
    if f == "remove_member" and (status == 202 or re.search("leader|false", body.lower())):  # perhaps not committed
        return None
    if key is not None and "leader" in body.lower():
        return None
    if key is not None and body.strip() and not is_json(body):
        return None
    reports_error = re.search(r'"err(or)?":("[^"]|[{t1-9-])|"success":false', "".join(body.lower().split()))
    return "ok" if status < 300 and (status != 202 or key is None) and not reports_error else None


def serve(operation):
    current.timeout_s = operation.get("timeout_s", TIMEOUT_S)
    head = {"id": operation["id"], "concurrent": True}
    try:
        outcome = answer(operation["f"], operation["key"], operation["value"])
        line = json.dumps(head | outcome)
    except ConnectionRefusedError as error:
        line = json.dumps(head | {"type": "fail", "error": str(error)})
    except Exception as error:
        line = json.dumps(head | {"type": "info", "error": f"{type(error).__name__}: {error}"})
    with printing:
        print(line, flush=True)


printing, threads = threading.Lock(), defaultdict(lambda: ThreadPoolExecutor(1))
for operation in map(json.loads, sys.stdin):
    threads[operation.get("connection", 0)].submit(serve, operation)
