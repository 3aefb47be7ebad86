"""Crashes are named by their innermost line, or by what the library wrote last."""

import traceback

import pytest

from capsize.diagnosis.crash_output import SHOWN, ProcessEnd, shortened, signature
from capsize.history.verdict import Anomaly, Verdict
from capsize.run.alarms import anomaly_names

ABORTED, FAILED, SEGFAULT, HUNG = ProcessEnd(-6), ProcessEnd(1), ProcessEnd(-11), ProcessEnd(timeout_s=20)
GO_STACK = """

goroutine 17 [running]:
runtime.goPanicIndex(0x5, 0x3)
\t/usr/local/go/src/runtime/panic.go:115 +0x7
github.com/hashicorp/raft.(*Raft).processLogs(0xc0000a2000, {0x1, 0x2})
\t/go/pkg/mod/github.com/hashicorp/raft@v1.7.3/raft.go:1321 +0x4f
main.main()
\t/src/main.go:10 +0x1
"""
GO_FILES = """
/usr/local/go/src/runtime/debug/stack.go:26
/src/protocol.go:77
/usr/local/go/src/runtime/panic.go:860
/go/pkg/mod/go.etcd.io/raft/v3@v3.7.0/storage.go:161
/src/main.go:90"""
SANITIZED = """elected
=================================================================
==4711==ERROR: AddressSanitizer: heap-buffer-overflow on address 0x602000000018
READ of size 8 at 0x602000000018 thread T0
    #0 0x7f3a in __interceptor_memcpy ../../src/libsanitizer/sanitizer_common/interceptors.inc:827
    #1 0x55d1 in log_append src/log.c:88
    #2 0x55d2 in core_request driver.c:30
SUMMARY: AddressSanitizer: heap-buffer-overflow ../../src/libsanitizer/interceptors.inc:827 in __interceptor_memcpy
"""


def name(words: str, end: ProcessEnd | None = None) -> str:
    crash = Anomaly("crashed", (words,), details={"signature": signature(words, end)})
    return anomaly_names(Verdict("", {}, (crash,)))[0]


def raised(log: list[int], index: int, *, voting: bool) -> str:
    def vote() -> int:
        return log[index]

    def append() -> None:
        del log[index]

    try:
        (vote if voting else append)()
    except IndexError:
        return traceback.format_exc()
    raise AssertionError


def test_python_exceptions_are_named_by_their_innermost_line() -> None:
    assert name(raised([], 3, voting=True)) == "crashed-indexerror-vote-return-log-index"
    assert name(raised([], 3, voting=False)) == "crashed-indexerror-append-del-log-index"
    assert name(f"starting\n{raised([1], 70, voting=True)}", FAILED) == name(raised([], 3, voting=True))


@pytest.mark.parametrize(
    ("end", "words", "expected"),
    [
        (ABORTED, "a\ndriver: src/log.c:12: logGet: Assertion `index > first' failed.", "logget-index-first"),
        (ABORTED, "became leader\nfree(): invalid pointer", "sigabrt-free-invalid-pointer"),
        (SEGFAULT, "loading snapshot 17", "sigsegv-loading-snapshot"),
        (SEGFAULT, "", "sigsegv"),
        (FAILED, "starting\nthe disk is full of bees", "the-disk-full-bees"),
        (FAILED, SANITIZED, "heap-buffer-overflow-log-append"),
        (HUNG, "became leader", "did-not-answer-within"),
        (
            None,
            f"panic: runtime error: index out of range [5] with length 3{GO_STACK}",
            "processlogs-index-out-range-with",
        ),
        (None, f"panic: log 17 not found{GO_STACK}", "log-not-found"),
        (None, f"runtime error: slice bounds out of range [3:1]{GO_FILES}", "storage-slice-bounds-out-range"),
        (None, f"tocommit(9) is out of range{GO_FILES}", "tocommit-out-range"),
        (None, "panicked at /src/raft_log.rs:292:13:\nto_commit 9 is out of range", "raft-log-commit-out-range"),
        (
            None,
            "java.lang.NullPointerException: no\n\tat java.util.Map.get(Map.java:1)\n\tat a.Log.last(Log.java:7)",
            "nullpointerexception-last",
        ),
        (None, "KeyError: 3", "keyerror"),
    ],
)
def test_other_crashes_are_named_by_their_place_or_their_last_message(end, words: str, expected: str) -> None:
    assert name(words, end) == f"crashed-{expected}"


def test_of_long_last_words_the_part_with_the_cause_is_shown() -> None:
    chatter = "heartbeat\n" * SHOWN
    assert shortened(f"{chatter}the end", ABORTED).endswith("the end")
    assert shortened(f"{chatter}the end", ABORTED).startswith(str(ABORTED))
    assert "#1 0x55d1 in log_append" in shortened(chatter + SANITIZED + chatter, FAILED)
    assert shortened(f"panic: log not found\n{chatter}").startswith("panic: log not found")
