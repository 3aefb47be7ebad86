"""Start etcd: grow.py NUMBER SEEN FIRST-MEMBER MY-PEER-URL OLDER NEWER ARGUMENT…

The first time, the members after the first one ask it to be taken in, one after the other; the second one writes 5 MB
to it before. Later it is started as the newer version, with its data as it is.
"""

import contextlib
import json
import os
import sys
import time
import urllib.request
from pathlib import Path
from typing import Any

LARGE = {"key": "bGFyZ2U=", "value": "eHh4" * 15000}


def main(number: int, seen: str, first: str, mine: str, older: str, newer: str, *arguments: str) -> None:
    """Become the server."""
    if Path(seen).exists():
        os.execv(newer, [newer, *arguments])
    name = arguments[arguments.index("--name") + 1]
    known = f"{name}={mine}" if number == 1 else joined(number, first, mine, name)
    Path(seen).touch()
    state = "new" if number == 1 else "existing"
    cluster = ["--initial-cluster", known, "--initial-cluster-state", state, "--snapshot-count", "100000"]
    os.execv(older, [older, *arguments, *cluster])


def joined(number: int, first: str, mine: str, name: str) -> str:
    """Return the members, once this one is among them."""
    while True:
        with contextlib.suppress(OSError):  # not up yet, or waiting for the one that joined before
            if len(ask(first, "/v3/cluster/member/list", {})["members"]) == number - 1:
                for _ in range(130 if number == 2 else 0):
                    ask(first, "/v3/kv/put", LARGE)
                members = ask(first, "/v3/cluster/member/add", {"peerURLs": [mine]})["members"]
                return ",".join(f"{member.get('name', name)}={member['peerURLs'][0]}" for member in members)
        time.sleep(0.5)


def ask(first: str, path: str, body: object) -> Any:
    with urllib.request.urlopen(first + path, json.dumps(body).encode(), timeout=5) as answer:
        return json.load(answer)


if __name__ == "__main__":
    main(int(sys.argv[1]), *sys.argv[2:])
