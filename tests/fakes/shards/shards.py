"""A store with many small Raft groups: g0, g1 … hold the keys, and `meta` holds none. Each has three voters.

    shards.py NAME CLIENT_ADDRESS PEER_ADDRESS DATA GROUPS BUG PEER=ADDRESS…

Every node forwards requests to the voters of their group, and reads go through the log. A request to a group without a
leader gets no answer. BUG is planted in g1 alone:

    stall        a node that has heard of a leader never stands for election
    stale-read   a node that believes to lead answers reads by itself
    lost-write   a write is acknowledged, but not stored if its key has a value

With `wrong-group` the store is sound, but misreports where its keys are.
"""

import asyncio
import contextlib
import json
import random
import sys
import time
import zlib
from pathlib import Path

NAME, CLIENT_ADDRESS, PEER_ADDRESS, DATA, COUNT, BUG, *PEERS = sys.argv[1:]
ADDRESSES = dict(peer.split("=") for peer in PEERS)
NODES = sorted([NAME, *ADDRESSES])
VOTERS = {f"g{number}": [NODES[(number + step) % len(NODES)] for step in range(3)] for number in range(int(COUNT))}
VOTERS["meta"] = NODES[:3]
HEARTBEAT_S, ELECTION_S, LIFETIME_S = 0.15, (0.6, 1.2), 900
JOURNAL = Path(DATA) / "journal"
links, waiting = {}, {}


def group_of(key, shift=0):
    number = key if isinstance(key, int) else zlib.crc32(str(key).encode())
    return f"g{(number + shift) % int(COUNT)}"


def send(node, kind, group, **fields):
    message = {"kind": kind, "group": group, "sender": NAME, **fields}
    if node == NAME:
        receive(message)
    elif node in links and not links[node].is_closing():
        links[node].write(json.dumps(message).encode() + b"\n")


class Replica:
    def __init__(self, group):
        self.group, self.bug = group, BUG if group == "g1" else None
        self.peers = [node for node in VOTERS[group] if node != NAME]
        self.term, self.vote, self.log = 0, None, [[0, None]]
        self.role, self.leader, self.commit, self.values, self.next = "follower", None, 0, {}, {}
        self.tickets = set()
        self.reset_timer()

    def reset_timer(self):
        self.deadline = time.monotonic() + random.uniform(*ELECTION_S)

    def save(self, start=None):
        start = len(self.log) if start is None else start
        with JOURNAL.open("a") as file:
            file.write("\n" + json.dumps([self.group, self.term, self.vote, start, self.log[start:]]))

    def last(self):
        return [self.log[-1][0], len(self.log)]

    def tick(self):
        if self.role == "leader":
            self.replicate()
        elif time.monotonic() > self.deadline and not (self.bug == "stall" and self.leader):
            self.role, self.term, self.vote = "candidate", self.term + 1, NAME
            self.save()
            self.reset_timer()
            for peer in self.peers:
                send(peer, "campaign", self.group, term=self.term, last=self.last())

    def on_campaign(self, message):
        if self.vote in (None, message["sender"]) and message["last"] >= self.last():
            self.vote = message["sender"]
            self.save()
            self.reset_timer()
            send(self.vote, "vote", self.group, term=self.term)

    def on_vote(self, message):
        if self.role == "candidate":  # with its own vote, two of three
            self.role, self.leader, self.next = "leader", NAME, dict.fromkeys(self.peers, len(self.log))
            self.propose(None)

    def propose(self, request):
        self.log.append([self.term, request])
        self.save(len(self.log) - 1)
        self.replicate()

    def replicate(self):
        for peer, start in self.next.items():
            fields = {"start": start, "before": self.log[start - 1][0], "entries": self.log[start:]}
            send(peer, "append", self.group, term=self.term, commit=self.commit, **fields)
            self.next[peer] = len(self.log)

    def on_append(self, message):
        self.role, self.leader, start, entries = "follower", message["sender"], message["start"], message["entries"]
        self.reset_timer()
        if start > len(self.log) or self.log[start - 1][0] != message["before"]:
            send(self.leader, "mismatch", self.group, term=self.term, commit=self.commit)
            return
        if self.log[start : start + len(entries)] != entries:
            self.log[start:] = entries
            self.save(start)
        index = start + len(entries) - 1
        self.apply(min(message["commit"], index))
        if index > message["commit"]:
            send(self.leader, "stored", self.group, term=self.term, index=index)

    def on_mismatch(self, message):
        if self.role == "leader":
            self.next[message["sender"]] = message["commit"] + 1

    def on_stored(self, message):
        if self.role == "leader" and self.log[message["index"]][0] == self.term:
            self.apply(message["index"])

    def apply(self, index):
        for _, request in self.log[self.commit + 1 : index + 1]:
            self.commit += 1
            if request is not None and request["ticket"] not in self.tickets:  # two leaders may have logged it
                self.tickets.add(request["ticket"])
                self.answer(request, self.execute(request))

    def execute(self, request):
        key, value = repr(request["key"]), request.get("value")
        if request["f"] == "read":
            return self.values.get(key)
        if self.bug != "lost-write" or key not in self.values:
            self.values[key] = value
        return None

    def answer(self, request, result):
        if self.role == "leader":
            send(request["origin"], "answer", self.group, ticket=request["ticket"], result=result)

    def on_request(self, message):
        request = message["request"]
        if self.role != "leader":
            return
        if self.bug == "stale-read" and request["f"] == "read":
            self.answer(request, self.execute(request))
        else:
            self.propose(request)

    def status(self):
        return {"role": self.role, "term": self.term, "applied_index": self.commit, "voters": VOTERS[self.group]}


replicas = {group: Replica(group) for group, voters in VOTERS.items() if NAME in voters}


def receive(message):
    if message["kind"] == "answer":
        if message["ticket"] in waiting:
            reply(*waiting.pop(message["ticket"]), type="ok", result=message["result"])
        return
    replica = replicas[message["group"]]
    term = message.get("term", replica.term)
    if term > replica.term:
        replica.role, replica.term, replica.vote = "follower", term, None
        replica.save()
    if term == replica.term:
        getattr(replica, f"on_{message['kind']}")(message)


def reply(writer, request, **fields):
    writer.write(json.dumps({"id": request["id"], **fields}).encode() + b"\n")


def serve(request, writer):
    if request["f"] == "status":
        reply(writer, request, type="ok", result={"groups": {name: each.status() for name, each in replicas.items()}})
    elif request["f"] == "group_of":
        reply(writer, request, type="ok", result=group_of(request["value"], 2 if BUG == "wrong-group" else 0))
    elif request["f"] in ("read", "write"):
        group, ticket = group_of(request["key"]), random.getrandbits(60)
        waiting[ticket] = writer, request
        for node in VOTERS[group]:  # only a leader takes it
            send(node, "request", group, request={**request, "origin": NAME, "ticket": ticket})
    else:
        reply(writer, request, type="fail", error="unknown operation")


async def listen(address, handle):
    async def read(reader, writer):
        with contextlib.suppress(OSError, ValueError), contextlib.closing(writer):
            async for line in reader:
                handle(json.loads(line), writer)

    return await asyncio.start_server(read, *address.split(":"), limit=1 << 26)


async def connect(node):
    for _ in range(10 * LIFETIME_S):
        with contextlib.suppress(OSError):
            reader, links[node] = await asyncio.open_connection(*ADDRESSES[node].split(":"))
            with contextlib.closing(links[node]):
                await reader.read()
        await asyncio.sleep(0.1)


async def main():
    for line in JOURNAL.read_text().splitlines() if JOURNAL.exists() else ():
        with contextlib.suppress(ValueError):  # a kill has cut it short
            group, term, vote, start, entries = json.loads(line)
            replicas[group].term, replicas[group].vote, replicas[group].log[start:] = term, vote, entries
    running = [await listen(PEER_ADDRESS, lambda message, _: receive(message)), await listen(CLIENT_ADDRESS, serve)]
    running += [asyncio.create_task(connect(node)) for node in ADDRESSES]
    for _ in range(int(LIFETIME_S / HEARTBEAT_S)):
        await asyncio.sleep(HEARTBEAT_S)
        for replica in replicas.values():
            replica.tick()


asyncio.run(main())
