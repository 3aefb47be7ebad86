"""Tasks for tests of workers, in a module that other processes can import."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Sequence
from pathlib import Path

from capsize.test.interrupts import interruptible


class Pid:
    """Returns the pid of its worker; raises what it is given."""

    def execute(self, error: BaseException | None) -> int:
        if error is not None:
            raise error
        return os.getpid()


class Dies:
    """Kills its worker, once for each file in a folder."""

    def execute(self, folder: Path) -> str:
        for file in folder.iterdir():
            file.unlink()
            os.kill(os.getpid(), signal.SIGKILL)
        return "survived"


class DiesWithEvidence(Dies):
    def salvage(self, folder: Path, owner: str, problem: str) -> str:
        return problem


class WaitsForSignal:
    """Makes a file, and writes into it the signal that ended the task."""

    def execute(self, file: Path) -> str:
        with interruptible() as interruption:
            interruption.gentle = True
            file.touch()
            for _ in range(2400):
                if interruption.wait(0.1):
                    break
            file.write_text(interruption.by)
            return interruption.by


class Endless:
    """A testbed of which only the group that begins with 0 ends."""

    def execute_all(self, numbers: Sequence[int]) -> list[int]:
        while numbers[0]:
            time.sleep(0.1)
        return list(numbers)
