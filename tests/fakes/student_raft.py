"""A Raft as students write it for Maelstrom: the log is in memory, and the leader answers reads from its own map.

A leader that is cut off does not notice that another one was elected, and its reads are stale. Arguments: `log` sends
reads through the log instead, which is correct; a number is the shortest election timeout in seconds.
"""

import json
import random
import select
import sys
import time

BEAT_S = 0.05
THROUGH_LOG = "log" in sys.argv
ELECTION_S = next((float(word) for word in sys.argv[1:] if word != "log"), 0.3)

me, nodes = "", []
role, term, vote, leader = "follower", 0, None, None
log = [{"term": 0, "request": None}]
commit = applied = 0
votes, next_index, match_index = set(), {}, {}
store = {}
deadline = beat_at = 0.0


def deliver(message):
    sys.stdout.write(json.dumps(message) + "\n")
    sys.stdout.flush()


def send(to, body):
    deliver({"src": me, "dest": to, "body": body})


def answer(request, **body):
    send(request["src"], {"in_reply_to": request["body"]["msg_id"], **body})


def wait_for_leader():
    global deadline
    deadline = time.monotonic() + ELECTION_S * (1 + random.random())


def follow(new_term):
    global role, term, vote
    if new_term > term:
        term, vote = new_term, None
    role = "follower"
    wait_for_leader()


def campaign():
    global role, term, vote, votes, leader
    role, term, vote, votes, leader = "candidate", term + 1, me, {me}, None
    wait_for_leader()
    for node in others():
        send(node, {"type": "request_vote", "term": term, "last_index": len(log) - 1, "last_term": log[-1]["term"]})


def lead():
    global role, leader, next_index, match_index
    role, leader = "leader", me
    next_index, match_index = dict.fromkeys(others(), len(log)), dict.fromkeys(others(), 0)
    log.append({"term": term, "request": None})  # commits the entries of earlier terms
    replicate()


def replicate():
    global beat_at
    beat_at = time.monotonic() + BEAT_S
    for node in others():
        at = next_index[node]
        previous = {"prev_index": at - 1, "prev_term": log[at - 1]["term"]}
        send(node, {"type": "append_entries", "term": term, **previous, "entries": log[at:], "commit": commit})


def others():
    return [node for node in nodes if node != me]


def apply():
    global applied
    while applied < commit:
        applied += 1
        request = log[applied]["request"]
        if request:
            result = execute(request["body"])
            if role == "leader":
                answer(request, **result)


def execute(body):
    kind, key = body["type"], body["key"]
    if kind == "write":
        store[key] = body["value"]
    elif key not in store:
        return {"type": "error", "code": 20, "text": "no such key"}
    elif kind == "read":
        return {"type": "read_ok", "value": store[key]}
    elif store[key] != body["from"]:
        return {"type": "error", "code": 22, "text": f"holds {store[key]}"}
    else:
        store[key] = body["to"]
    return {"type": f"{kind}_ok"}


def on_request(message):
    if role != "leader" and leader:
        deliver({**message, "dest": leader})  # the leader answers the client itself
    elif role != "leader":
        answer(message, type="error", code=11, text="no leader is known")
    elif message["body"]["type"] == "read" and not THROUGH_LOG:
        answer(message, **execute(message["body"]))
    else:
        log.append({"term": term, "request": message})
        replicate()


def on_vote_request(sender, body):
    global vote
    current = (body["last_term"], body["last_index"]) >= (log[-1]["term"], len(log) - 1)
    granted = body["term"] == term and vote in (None, sender) and current
    if granted:
        vote = sender
        wait_for_leader()
    send(sender, {"type": "request_vote_res", "term": term, "granted": granted})


def on_entries(sender, body):
    global leader, commit
    if body["term"] < term:
        send(sender, {"type": "append_entries_res", "term": term, "success": False, "match": 0})
        return
    follow(body["term"])
    leader, at = sender, body["prev_index"]
    if at >= len(log) or log[at]["term"] != body["prev_term"]:
        send(sender, {"type": "append_entries_res", "term": term, "success": False, "match": 0})
        return
    for number, entry in enumerate(body["entries"], at + 1):
        if number >= len(log) or log[number]["term"] != entry["term"]:
            log[number:] = [entry]
    match = at + len(body["entries"])
    commit = max(commit, min(body["commit"], match))
    send(sender, {"type": "append_entries_res", "term": term, "success": True, "match": match})
    apply()


def on_answer(sender, body):
    global commit
    if role != "leader" or body["term"] != term:
        return
    if not body["success"]:
        next_index[sender] = max(1, next_index[sender] - 20)
        return
    match_index[sender] = max(match_index[sender], body["match"])
    next_index[sender] = match_index[sender] + 1
    shared = sorted([*match_index.values(), len(log) - 1], reverse=True)[len(nodes) // 2]
    if shared > commit and log[shared]["term"] == term:
        commit = shared
        apply()


def on_message(message):
    global me, nodes
    sender, body = message["src"], message["body"]
    kind = body["type"]
    if kind == "init":
        me, nodes = body["node_id"], body["node_ids"]
        answer(message, type="init_ok")
        wait_for_leader()
    elif kind in ("read", "write", "cas"):
        on_request(message)
    else:
        if body["term"] > term:
            follow(body["term"])
        if kind == "request_vote":
            on_vote_request(sender, body)
        elif kind == "append_entries":
            on_entries(sender, body)
        elif kind == "append_entries_res":
            on_answer(sender, body)
        elif role == "candidate" and body["term"] == term and body["granted"]:
            votes.add(sender)
            if len(votes) > len(nodes) // 2:
                lead()


rest = b""
while True:
    if select.select([sys.stdin], [], [], BEAT_S / 2)[0]:
        data = sys.stdin.buffer.raw.read(1 << 16)
        if not data:
            break
        *lines, rest = (rest + data).split(b"\n")
        for line in lines:
            on_message(json.loads(line))
    if me and role == "leader" and time.monotonic() >= beat_at:
        replicate()
    elif me and role != "leader" and time.monotonic() >= deadline:
        campaign()
