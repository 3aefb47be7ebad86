"""Pebble with lasting connections, and without a flag for the address that it advertises.

Arguments: name, address to listen on, data folder, members. Once the file `snapshot` is in its data folder, a leader
sends its own entry of the members to its followers, which use that address from then on.
"""

import asyncio
import json
import sys
from collections import defaultdict
from pathlib import Path

from pebble import Pebble, address


class Spreading(Pebble):
    def __init__(self, name, members, data):
        self.own, self.snapshot, self.idle = members.pop(name), Path(data, "snapshot"), defaultdict(list)
        super().__init__(name, members, data, "quorum")

    def on_append(self, asked):
        self.peers[asked["from"]] = tuple(asked.get("address", self.peers[asked["from"]]))
        return super().on_append(asked)

    async def call(self, peer, message, within_s):
        if self.snapshot.exists():
            message = {**message, "address": self.own}
        return await asyncio.wait_for(self.exchange(self.peers[peer], message), within_s)

    async def exchange(self, place, message):
        idle = self.idle[place]
        reader, writer = idle.pop() if idle else await asyncio.open_connection(*place, limit=1 << 24)
        try:
            writer.write(json.dumps(message).encode() + b"\n")
            answer = json.loads(await reader.readline())
        except BaseException:
            writer.close()
            raise
        idle.append((reader, writer))
        return answer


async def main(name, listen, data, members):
    entries = (each.partition("=") for each in members.split(","))
    node = Spreading(name, {member: address(place) for member, _, place in entries}, data)
    async with await asyncio.start_server(node.serve, *address(listen), limit=1 << 24) as server:
        await asyncio.gather(server.serve_forever(), node.watch())


asyncio.run(main(*sys.argv[1:]))
