"""What the launcher does with the signals that the agent sends to its process group."""

from __future__ import annotations

import contextlib
import os
import signal
import sys

FOR_THE_SERVER = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2)
"""These signals go to the whole process group, and only the server decides whether it ends."""


class Signals:
    """Catches `FOR_THE_SERVER`, and notes a request to stop.

    A server with another stop signal must not get SIGTERM. So it has a group of its own, and the signals are passed on.
    """

    def __init__(self, stop_signal: str) -> None:
        self.stop_signal = signal_number(stop_signal)
        self.must_stop = False
        self.server: int | None = None
        """The pid of the server's first process, while it runs."""
        for number in FOR_THE_SERVER:
            signal.signal(number, self._receive)

    def enter_server(self) -> None:
        """Call this in the server's first process."""
        if self.stop_signal != signal.SIGTERM:
            os.setpgid(0, 0)

    def _receive(self, number: int, _frame: object) -> None:
        if number == signal.SIGTERM:
            self.must_stop, number = True, self.stop_signal
        if self.server is not None and self.stop_signal != signal.SIGTERM:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.server, number)


def signal_number(name: str) -> int:
    """Return the number of a signal as Docker writes it: "SIGUSR1", "usr1", "10" or "SIGRTMIN+3"."""
    word = name.upper().removeprefix("SIG")
    try:
        if word.startswith(("RTMIN", "RTMAX")):
            return signal.Signals[f"SIG{word[:5]}"] + int(word[5:] or 0)
        return int(word) if word.isdigit() else signal.Signals[f"SIG{word}"]
    except (KeyError, ValueError):
        sys.exit(f"the stop signal {name} is unknown")
