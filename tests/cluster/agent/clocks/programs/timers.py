"""Waits in every usual way: first for an hour, then for 50 ms. Prints "NAME SECONDS-ASKED SECONDS-WAITED" for each."""

import asyncio
import contextlib
import os
import queue
import select
import socket
import threading
import time


def by_queue(seconds):
    with contextlib.suppress(queue.Empty):
        queue.SimpleQueue().get(timeout=seconds)


def by_socket(seconds):
    reader, _writer = socket.socketpair()
    reader.settimeout(seconds)
    with contextlib.suppress(TimeoutError):
        reader.recv(1)


WAYS = {
    "sleep": time.sleep,
    "event": lambda seconds: threading.Event().wait(seconds),
    "queue": by_queue,
    "socket": by_socket,
    "select": lambda seconds: select.select([], [], [], seconds),
    "asyncio": lambda seconds: asyncio.run(asyncio.sleep(seconds)),
}


def wait_twice(name):
    for seconds in (3600, 0.05):
        began = time.monotonic()
        WAYS[name](seconds)
        os.write(1, f"{name} {seconds} {time.monotonic() - began}\n".encode())


if __name__ == "__main__":
    os.write(1, f"ways {len(WAYS)}\n".encode())
    for way in WAYS:
        threading.Thread(target=wait_twice, args=(way,)).start()
    threading.Event().wait()
