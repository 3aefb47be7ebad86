"""Objects that a system does not have, built on its key-value map: each is the value of a key, changed by cas.

Every change reads the value, and replaces it if it has not changed. A failed cas certainly had no effect, so another
attempt with a fresh read is safe. A failed read had no effect either. Only a cas can have an unknown outcome; then the
whole operation has.
"""

from typing import Any, ClassVar, Protocol

from capsize.cluster.client import Client
from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import Invocation, Reply

TRIES = 8


class MapObject(Protocol):
    """The part of a `Workload` that describes its object as the value of a key."""

    reads: ClassVar[tuple[str, ...]]

    def on_map(self, op: Invocation, held: Any, process: int) -> tuple[Any, Any]: ...


class OnMap(Client):
    """A client for the operations of a workload with `on_map`. `of_map` is the system's client for its map.

    `write` goes to the map unchanged: capsize uses it to check whether the cluster is ready.
    """

    def __init__(self, workload: MapObject, of_map: Client, process: int) -> None:
        self.workload = workload
        self.of_map = of_map
        self.process = process
        self.start_s, self.reuses_program = of_map.start_s, of_map.reuses_program

    def open(self) -> None:
        self.of_map.timeout_s = self.timeout_s
        self.of_map.open()

    def close(self) -> None:
        self.of_map.close()

    def invoke(self, op: Invocation) -> Reply:
        self.of_map.timeout_s = self.timeout_s
        if op.f == "write":
            return self.of_map.invoke(op)
        if op.f in self.workload.reads:
            reply = self.of_map.invoke(Invocation("read", op.key))
            return Reply(self.workload.on_map(op, reply.result, self.process)[1], reply.meta)
        return self._change(op)

    def _change(self, op: Invocation) -> Reply:
        """Apply `op` to the value of its key."""
        for _ in range(TRIES):
            try:
                read = self.of_map.invoke(Invocation("read", op.key))
            except NotLeader:
                raise
            except Exception as error:  # a client call: whatever went wrong, nothing has been written yet
                raise DefiniteError(f"nothing was written, because the read before it failed: {error}") from error
            wanted, answer = self.workload.on_map(op, read.result, self.process)
            if wanted == read.result:
                return Reply(answer, read.meta)
            swapped = self.of_map.invoke(Invocation("cas", op.key, (read.result, wanted)))
            if swapped.result is True:
                return Reply(answer, swapped.meta)
        raise DefiniteError(f"nothing was written: cas failed {TRIES} times; if it always does, run `capsize doctor`")
