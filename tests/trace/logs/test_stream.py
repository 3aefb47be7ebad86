"""No reader of a node's log needs memory in proportion to the log."""

import tracemalloc
from types import SimpleNamespace

import pytest

from capsize.analysis.evidence import Evidence
from capsize.cluster import file_transfer
from capsize.cluster.followed_log import FollowedLog
from capsize.cluster.system import RareState
from capsize.history.masked_files import mask_files
from capsize.masking import add_secret
from capsize.test.plan.rare_states import find_unreached
from capsize.trace.logs.reader import NodeLog, RunClock
from capsize.trace.logs.stream import PART_BYTES, read_parts

SIZE = 80 << 20
LAST = b"panicked at the end with Tk8vN3qWz5Ls"


def agent_of(log):
    def read(source, offset, size):
        with log.open("rb") as file:
            file.seek(offset)
            return file.read(size)

    return SimpleNamespace(files=SimpleNamespace(read=read, pack=lambda source: (source, log.stat().st_size)))


def followed(folder, log):
    node = SimpleNamespace(read_tail=lambda source, offset: file_transfer.read_tail(agent_of(log), source, offset))
    return LAST in FollowedLog(str(log)).new_lines(node)


def copied(folder, log):
    file_transfer.download(agent_of(log), str(log), folder / "copy")
    return (folder / "copy").stat().st_size == log.stat().st_size


def searched(folder, log):
    lines = list(NodeLog("n1", log, RunClock(0)).containing(["panicked at "]))
    return lines == [(log.stat().st_size - len(LAST) - 1, LAST.decode())]


def checked(folder, log):
    return f"{LAST.decode()}\n" in Evidence(folder, {"nodes": ["n1"]}).logs()


def reached(folder, log):
    return list(find_unreached({"end": RareState("at the end"), "other": RareState("never")}, folder)) == ["other"]


def masked(folder, log):
    add_secret("Tk8vN3qWz5Ls")
    mask_files(log)
    with log.open("rb") as file:
        file.seek(-13, 2)
        return file.read() == b"************\n"


@pytest.mark.slow
@pytest.mark.usefixtures("forget_secrets")
@pytest.mark.parametrize("line_end", [b"\n", b" "], ids=["lines", "one line"])
@pytest.mark.parametrize("reads_the_end", [followed, copied, searched, checked, reached, masked])
def test_a_large_log_is_read_to_its_end_in_little_memory(reads_the_end, line_end, tmp_path):
    log = tmp_path / "nodes/n1/node.log"
    log.parent.mkdir(parents=True)
    log.write_bytes((b"x" * 999 + line_end) * (SIZE // 1000) + b"\n" + LAST + b"\n")
    tracemalloc.start()
    try:
        assert reads_the_end(tmp_path, log)
        assert tracemalloc.get_traced_memory()[1] < SIZE / 2
    finally:
        tracemalloc.stop()
        log.unlink()
        (tmp_path / "copy").unlink(missing_ok=True)


def test_no_line_spans_two_parts(tmp_path):
    content = b"".join(b"line %d\n" % number for number in range(PART_BYTES // 4))
    (tmp_path / "log").write_bytes(content)
    parts = list(read_parts(tmp_path / "log"))
    assert (len(parts) > 2, b"".join(part for _, part in parts)) == (True, content)
    assert all(part.endswith(b"\n") and content.startswith(part, offset) for offset, part in parts)
