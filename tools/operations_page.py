"""Writes docs/reference/operations.md: what each workload requests. `make pages` runs it.

The operations and their examples come from the workloads themselves. One without an entry in `ANSWERS` is an error.
"""

import json
from itertools import islice
from pathlib import Path

from capsize.history.operation import Invocation
from capsize.workloads import WORKLOADS
from capsize.workloads.framework import loading

PAGE = Path(__file__).resolve().parents[1] / "docs" / "reference" / "operations.md"
THREADS, REQUESTS = 3, 300
INTRODUCTION = """\
# The operations of each workload

A [client](client-protocol.md) gets these requests. To offer a workload, answer its operations and list it:
`client.workloads = ["kafka"]` in a TOML file, or `workloads` in a class. capsize can build `set`, `queue` and `lock`
from `read` and `cas`. To see whether the cluster serves, capsize also writes to string keys such as
`"capsize-ready"`, unless `lacks` has `write`. Your own workload can
[choose another probe](../explanation/verdicts.md#what-probes-send).
`large` is `register` with long texts as values.

| workload | `f` | a `key` | a `value` | the client |
|---|---|---|---|---|
"""
VALUE = "returns the value, or `null`"
ELEMENTS = "returns a list of all elements"
ANSWERS = {
    "read": VALUE,
    "get": VALUE,
    "write": "stores the value",
    "put": "stores the value",
    "delete": "removes the key",
    "cas": "stores the second value if the key holds the first value; returns whether it swapped",
    "append": "appends the text",
    "incr": "adds the number; returns the sum",
    "add": "adds the value",
    "enqueue": "appends the element",
    "dequeue": "removes the oldest element and returns it, or `null`",
    "acquire": "takes the [lock](workloads.md#sets-queues-and-locks); returns a growing token, or fails if it is held",
    "release": "releases the lock that it holds",
    "txn": "runs the [steps](transactions.md) atomically; returns them, with the values that were read",
    "watch": "returns the [changes](workloads.md#watches) from the revision in `value` on",
    "broadcast": "sends the element to all nodes",
    "echo": "returns the value",
    "generate": "returns an id that no other request gets",
    "send": "appends the message to the key's log; returns its offset",
    "poll": "returns `[[offset, message], …]` from its position (`meta.from`) on, then advances its position",
    "commit": "commits its position for all clients",
    "assign": "moves to the committed position",
    "kafka read": "returns the whole log as `poll` does, with `meta.from` 0",
    "set read": ELEMENTS,
    "g-set read": ELEMENTS,
    "broadcast read": ELEMENTS,
    "queue read": f"{ELEMENTS}, oldest first",
    "counter read": "returns the sum",
    "g-counter read": "returns the sum",
    "pn-counter read": "returns the sum",
    "lock read": "returns the last token, or `null`",
    "watch read": "returns the key's value at the revision in `value`",
}
"""Operation, or workload and operation -> what a client does."""


def examples(name: str) -> list[Invocation]:
    """Return the shortest request of each operation of a workload, with those of its final reads."""
    workload = loading.make(name, 1, THREADS)
    workload.confirmed = workload.optional
    requests = [request for thread in range(THREADS) for request in islice(workload.requests(thread), REQUESTS)]
    if name == "watch":  # its own client adds the revisions, and makes the final reads from `watch`
        requests = [Invocation(op.f, op.key, 17) if op.f in ("read", "watch") else op for op in requests]
    else:
        requests += workload.final_reads([request.key for request in requests if request.key is not None])
    shortest: dict[str, Invocation] = {}
    for request in sorted(requests, key=lambda request: (request.f, len(json.dumps(request.value)))):
        shortest.setdefault(request.f, request)
    return list(shortest.values())


def page() -> str:
    """Return the text of the page."""
    rows: list[str] = []
    for name in WORKLOADS:
        if name == "large":  # it has the operations of `register`
            continue
        for request in examples(name):
            key, value = ("" if part is None else f"`{json.dumps(part)}`" for part in (request.key, request.value))
            answer = ANSWERS.get(f"{name} {request.f}") or ANSWERS[request.f]
            rows.append(f"| `{name}` | `{request.f}` | {key} | {value} | {answer} |\n")
    return INTRODUCTION + "".join(rows)


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
