"""Crashes are told apart by their innermost cause, and findings that have the name of the outer error still match."""

import pytest

from capsize.analysis.ignoring import Ignored, finding_name
from capsize.checker.cluster.crashed import check_crashes
from capsize.finding.outcome import related_anomalies
from capsize.history.columns import History
from capsize.trace.logs.causes import PYTHON_LINK
from capsize.trace.logs.last_error import from_last_error, last_error

FRAME = "\tat org.example.Peer.load(Peer.java:12)\n"
OUTER = f"ERROR exiting\njava.lang.RuntimeException: Unable to run quorum server\n{FRAME}"
EPOCH = f"Caused by: java.io.IOException: epoch 4 is old\n{FRAME}\t... 4 more\n"
CUT = f"Caused by: java.io.EOFException\n\tat java.base/java.io.DataInputStream.readInt(D.java:3)\n{FRAME}"
TRACEBACK = "Traceback (most recent call last):\n" + '  File "s.py", line 1, in load\n    read()\n' * 30


def verdict_of(*logs):
    crashes = [
        {"node": "n1", "code": 1, "last_words": last_error(log), "last_lines": from_last_error(log)} for log in logs
    ]
    line = {"time_ns": 1, "process": "nemesis", "type": "info", "f": "crash"}
    return check_crashes(History.from_events([{**line, "value": crash} for crash in crashes]))


@pytest.mark.parametrize(
    ("log", "signature"),
    [
        (OUTER + EPOCH + "INFO exit code 1\n", "IOException: epoch # is old"),
        (OUTER + EPOCH + CUT, "EOFException in Peer.load"),
        (OUTER + FRAME * 70 + EPOCH + FRAME * 70 + CUT, "EOFException in Peer.load"),
        (OUTER + EPOCH + "\tSuppressed: a.B: c\n\t" + CUT, "IOException: epoch # is old"),
        (OUTER + "WARN a peer left\n" + CUT, "RuntimeException: Unable to run quorum server"),
        (OUTER + "Caused by: a.Missing: /tmp/run-abc/n1/epoch is empty\n", "Missing: epoch is empty"),
        (f'Exception in thread "main" java.lang.IllegalStateException: gap\n{FRAME}', "IllegalStateException: gap"),
        ("Error: no start\n\nCaused by:\n    0: no log\n    1: bad sum\n\nStack backtrace:\n   0: main\n", "bad sum"),
        ("Error: no start\n    at main (s.js:1:1) {\n  [cause]: RangeError: gap\n}\n", "RangeError: gap"),
        (f"up\n{TRACEBACK}KeyError: 'term'\n\n{PYTHON_LINK}\n\n{TRACEBACK}OSError: no start\n", "KeyError: 'term'"),
        (f"{TRACEBACK}KeyError: 'term'\n{TRACEBACK}OSError: no start\n", "OSError: no start"),
    ],
    ids=lambda text: text[-20:],
)
def test_the_signature_is_the_innermost_cause(log, signature):
    (crash,) = verdict_of(log).anomalies
    assert crash.details["signature"] == signature


def test_two_causes_under_one_error_are_two_findings():
    verdict = verdict_of(OUTER + EPOCH, OUTER + CUT)
    epoch, cut = verdict.anomalies
    assert "quorum server, caused by IOException: epoch 4 is old" in epoch.because[0]
    assert related_anomalies("crashed-eofexception-peer-load", verdict) == [cut]
    assert Ignored.of(verdict, [finding_name(epoch)]).exit_code == 1
