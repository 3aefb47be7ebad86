"""How a function of the API reports to its caller, which is a program or capsize's own command line."""

from collections.abc import Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from capsize.history.suite_record import ResultRow
    from capsize.run.conclusion import FinishedRun
    from capsize.test.output.progress_listener import RunProgress
    from capsize.test.runner import Finished


class Listener:
    """Receives progress. Its methods do nothing, so override those that you need."""

    # The command line owns its process: it prints, and exits by itself after a signal.
    is_command = False

    def log(self, text: str) -> None:
        """Receive a line that the command would print to stderr, such as a warning."""

    def status(self, text: str) -> None:
        """Receive a line that says how far a simulation has got. It replaces the previous one."""

    def show(self, progress: RunProgress) -> None:
        """Receive the state of a real run, a few times a second: its `phase`, `elapsed_s` and `leader`."""

    def test_failed(self, row: ResultRow, test: Finished) -> None:
        """Receive the result of a failed test, with its `verdict` and `folder`, while the run goes on."""
        self.cluster_failed(test)

    def cluster_failed(self, run: Finished) -> None:
        """Receive only the `verdict` and `folder` of such a test."""

    def finished(self, run: FinishedRun) -> None:
        """Receive the `verdict` and `folder` of a real run, before its last hosts are removed."""


@contextmanager
def called_by(listener: Listener) -> Generator[None]:
    """Make the block behave like a library, unless the caller is the command line.

    Log records go only to the program's own handlers. A signal that capsize caught in order to clean up is raised
    again afterwards; otherwise Ctrl-C would only skip to the next run of the program's loop.
    """
    if listener.is_command:
        yield
        return
    import logging
    import signal

    from capsize.cluster.fetch.command_scope import one_command
    from capsize.test.interrupts import ENDING_SIGNALS, watching

    logger, handler = logging.getLogger("capsize"), logging.NullHandler()
    logger.addHandler(handler)
    with watching() as interruption:
        try:
            with one_command():
                yield
        finally:
            logger.removeHandler(handler)
            for number in ENDING_SIGNALS:
                if number.name == interruption.by:
                    if _is_of_asyncio(signal.getsignal(number)):
                        raise KeyboardInterrupt
                    signal.raise_signal(number)


def _is_of_asyncio(handler: object) -> bool:
    """Return whether `asyncio.run` handles a signal. It would only cancel its task, at the next `await`."""
    return getattr(getattr(handler, "func", None), "__module__", None) == "asyncio.runners"
