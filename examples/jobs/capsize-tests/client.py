"""A client for capsize. It reads one JSON request per line from stdin, and answers each with a line on stdout."""

import http.client
import json
import os
import socket
import sys
from urllib.parse import urljoin, urlsplit

HOST, _, PORT = sys.argv[1].rpartition(":")
TIMEOUT_S = float(os.environ.get("CAPSIZE_TIMEOUT_S", "2"))
UNSURE = (303, 408, 429, 499)  # some servers answer these although they apply the write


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
    connection = http.client.HTTPConnection(server, timeout=TIMEOUT_S)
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
        socket.create_connection((HOST, int(PORT)), TIMEOUT_S).close()
        return {"type": "ok"}
    status, body = exchange(sys.argv[1], *request_for(f, key, value))
    # If your application refuses with a status of its own, such as 409 for "sold out", that is an "ok" answer, too.
    if status < 300:
        return {"type": "ok", "result": json.loads(body.strip() or "null")}
    if status >= 500 or status in UNSURE:
        return {"type": "info", "error": f"{status} {body.strip()}"}
    not_leader = status < 400 or status == 421  # set it for every refusal that means "this node is not the leader"
    return {"type": "fail", "error": f"{status} {body.strip()}", "not_leader": not_leader}


for line in sys.stdin:
    operation = json.loads(line)
    try:
        outcome = answer(operation["f"], operation["key"], operation["value"])
    except ConnectionRefusedError as error:
        outcome = {"type": "fail", "error": str(error)}
    except Exception as error:
        outcome = {"type": "info", "error": f"{type(error).__name__}: {error}"}
    print(json.dumps({"id": operation["id"], **outcome}), flush=True)
