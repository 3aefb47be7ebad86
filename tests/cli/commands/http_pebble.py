"""Pebble behind HTTP, with GET and PUT of /kv/KEY. It accepts the flags that `capsize init` writes."""

from __future__ import annotations

import argparse
import asyncio
import contextlib
from typing import Any

from pebble import Pebble, address

STATUS = {"OK": 200, "NO": 421}


class HttpPebble(Pebble):  # type: ignore[misc]
    async def http(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, ValueError, asyncio.IncompleteReadError):
            method, path, _ = (await reader.readline()).decode().split()
            length = 0
            while (line := await reader.readline()).strip():
                name, _, value = line.decode().partition(":")
                length = int(value) if name.lower() == "content-length" else length
            key, value = path.removeprefix("/kv/"), (await reader.readexactly(length)).decode()
            told = await self.answer(["SET", key, value] if method == "PUT" else ["GET", key])
            word, _, rest = told.partition(" ")
            status = 404 if (method, told) == ("GET", "OK null") else STATUS.get(word.strip(","), 504)
            writer.write(f"HTTP/1.1 {status} .\r\nContent-Length: {len(rest)}\r\n\r\n{rest}".encode())
            await writer.drain()
        writer.close()


async def main() -> None:
    parser = argparse.ArgumentParser()
    for name in ("id", "raft", "http", "data", "peers"):
        parser.add_argument(f"--{name}", required=True)
    given: Any = parser.parse_args()
    peers = {name: address(place) for name, _, place in (peer.partition("=") for peer in given.peers.split(","))}
    node = HttpPebble(given.id, peers, given.data, "quorum")
    raft = await asyncio.start_server(node.serve, *address(given.raft), limit=1 << 24)
    clients = await asyncio.start_server(node.http, *address(given.http))
    await asyncio.gather(raft.serve_forever(), clients.serve_forever(), node.watch())


if __name__ == "__main__":
    asyncio.run(main())
