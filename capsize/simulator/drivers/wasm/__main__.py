"""The driver around a compiled module: `python -m capsize.simulator.drivers.wasm MODULE` speaks the protocol."""

import sys
import threading
import time
from pathlib import Path
from typing import Any

import orjson

from capsize.simulator.drivers.wasm.incarnation import Ended, Incarnation, Program, Spinning

RUN_IDS = 64
"""The ids of a run begin at a multiple of this. A module always gets those of the first run: a longer id would change
what Go allocates for an event, and then the run would depend on its place in a batch."""
SPIN_S = 3.0
"""CPU time after which one event counts as a loop without an end. A usual event takes 0.1 ms."""


class Host:
    """Keeps the running nodes, and answers their events."""

    def __init__(self, program: Program) -> None:
        self._program = program
        self._incarnations: dict[int, Incarnation] = {}
        self._events = 0

    def answer(self, event: list[Any]) -> bytes:
        """Return the answer to one event, as JSON. Raises Spinning."""
        node, kind = event[0], event[2]
        self._events += 1
        if kind in ("boot", "hello", "end") and node in self._incarnations:
            self._incarnations.pop(node).close()
        if kind == "end":
            return b"{}"
        if kind != "hello":
            event[0] = RUN_IDS + node % RUN_IDS
        try:
            if kind in ("boot", "hello"):
                incarnation = self._incarnations[node] = Incarnation(self._program, event[1], event[3])
                event[3]["disk"] = incarnation.keys
                incarnation.start()
            return self._incarnations[node].step(event)
        except Ended as ended:
            self._incarnations.pop(node).close()
            if kind == "hello":
                sys.exit(1)  # stderr has the reason
            return orjson.dumps({ended.key: str(ended)})

    def watch(self) -> None:
        """Interrupt an event that computes for too long. Runs in a thread until then."""
        events, since_s = -1, 0.0
        while events != self._events or time.process_time() - since_s < SPIN_S:
            if events != self._events:
                events, since_s = self._events, time.process_time()
            time.sleep(0.25)
        self._program.engine.increment_epoch()


def main() -> None:
    """Answer lines of events until stdin ends."""
    host = Host(Program(Path(sys.argv[1])))
    threading.Thread(target=host.watch, daemon=True).start()
    try:
        for line in sys.stdin.buffer:
            answers = b",".join([host.answer(event) for event in orjson.loads(line)])
            sys.stdout.buffer.write(b"[" + answers + b"]\n")
            sys.stdout.buffer.flush()
    except Spinning as spinning:  # the node would spin again after each restart, so the whole driver ends
        sys.exit(str(spinning))
    except KeyboardInterrupt, BrokenPipeError:
        pass  # capsize has ended


if __name__ == "__main__":
    main()
