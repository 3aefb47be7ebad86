"""Executes many runs side by side in one core: one line of the protocol holds an event of each.

If the core's process dies, each run that was under way is repeated alone, to find the one that killed it.
"""

from collections.abc import Callable, Iterable, Iterator

from capsize.simulator.drivers.core import MAX_NODES, Answer, Core, CoreDied, Driver, Event
from capsize.simulator.run import Run

WIDTH = 16
"""Runs that share one line of the protocol."""
Start = Callable[[int], Run]
"""Makes a run for a handle."""


class SideBySide:
    """Executes runs in a driver, which it starts anew after a crash.

    It calls `meanwhile` between any two events, and while the driver computes. That may raise an exception to give up.
    """

    def __init__(
        self, open_core: Callable[[], Core], *, width: int = WIDTH, meanwhile: Callable[[], None] = lambda: None
    ) -> None:
        self._open, self.width, self._meanwhile = open_core, width, meanwhile
        self._start()

    def _start(self) -> None:
        self.core = self._open()
        if isinstance(self.core, Driver):
            self.core.meanwhile = self._meanwhile
        self._handle = 0
        self._asking = False
        """Whether the core owes answers: after an exception, they would be taken for those to later events."""

    def execute(self, starts: Iterable[Start], width: int = 0) -> Iterator[Run]:
        """Yield the finished runs, in the order in which they end."""
        left, width = iter(starts), width or self.width
        self._meanwhile()
        if self._asking:
            self.reopen()
        active: list[tuple[Start, Run]] = []
        events: list[Event] = []
        """The next event of each run, and below the function that takes the answer."""
        answered: list[Callable[[Answer], Event]] = []
        while True:
            while len(active) < width and (start := next(left, None)) is not None:
                self._handle += MAX_NODES
                run = start(self._handle)
                steps = run.events()
                active.append((start, run))
                events.append(next(steps))
                answered.append(steps.send)
            if not active:
                return
            ended: list[int] = []
            try:
                while not ended:
                    self._meanwhile()
                    self._asking = True
                    answers = self.core.exchange(events)
                    self._asking = False
                    for index, answer in enumerate(answers):
                        try:
                            events[index] = answered[index](answer)
                        except StopIteration:
                            ended.append(index)
            except CoreDied as died:
                self.reopen()
                if len(active) == 1:
                    _, run = active[0]
                    run.abort(events[0], died)
                    yield run
                else:
                    for start, _ in active:
                        yield from self.execute([start], 1)
                active, events, answered = [], [], []
                continue
            for index in reversed(ended):
                _, run = active.pop(index)
                del events[index], answered[index]
                yield run

    def execute_apart(self, starts: Iterable[Start]) -> Iterator[Run]:
        """Execute each run in a new process, where its nodes always get the same ids. A process never reuses one."""
        for start in starts:
            if self._handle:
                self.reopen()
            yield from self.execute([start])

    def reopen(self) -> None:
        """Start the core anew."""
        shows_messages = isinstance(self.core, Driver) and self.core.shows_messages
        self.core.close()
        self._start()
        if isinstance(self.core, Driver):
            self.core.shows_messages = shows_messages
