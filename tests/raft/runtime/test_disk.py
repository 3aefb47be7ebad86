"""The disk's thread writes in order, and nothing behind what failed."""

from collections.abc import Sequence
from queue import SimpleQueue

from capsize.raft.events import AppendLog, Persisted, PersistMeta, Recovered, Write, WriteFailed
from capsize.raft.log import Entry
from capsize.raft.runtime.disk import DiskThread

TERM, ENTRY = PersistMeta(1, 5, None), AppendLog(2, (Entry(1, 5, "noop"),))


class FullForAMoment:
    """Has no room for the first batch; the second comes meanwhile."""

    def __init__(self) -> None:
        self.written: list[Write] = []
        self.thread: DiskThread

    def recover(self) -> Recovered:
        return Recovered()

    def execute(self, writes: Sequence[Write]) -> None:
        if TERM in writes:
            self.thread.put([ENTRY])
            raise OSError("no space left")
        self.written += writes


def test_nothing_is_written_behind_a_write_that_failed() -> None:
    """An entry whose term is not on the disk would keep the server from starting ever again."""
    storage = FullForAMoment()
    reports: SimpleQueue[Persisted | WriteFailed] = SimpleQueue()
    thread = storage.thread = DiskThread(storage, reports.put)
    thread.put([TERM])
    thread.start()
    assert reports.get(timeout=60) == WriteFailed(1, "no space left")
    assert reports.get(timeout=60) == WriteFailed(2, "no space left")
    assert storage.written == []
    assert thread.stop(timeout_s=60)
