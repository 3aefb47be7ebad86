"""A further try may excuse timeouts, but no error of the server's own."""

import json

import pytest

from capsize.history import store
from capsize.history.columns import History
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.operation import Operation
from capsize.history.verdict import Axis, Finding, Verdict, merge
from capsize.run.busy_machine import can_cause_doubts

FINAL, REFUSED = {"final": True}, {"final": True, "refused": True}


def can_cause(tmp_path, requests=(), checker="health", axis=Axis.COVERAGE, removal=()):
    """Each request has its type, node, error and marks; all are for one key, and follow a read that succeeded."""
    operations = [
        Operation(n, f, 0, None, 2 * n, 2 * n + 1, "fail" if error else "ok", node=node, error=error, meta=meta)
        for n, (f, node, error, meta) in enumerate([("read", "n1", None, {}), *requests])
    ]
    write_jsonl(History.of(operations), tmp_path / store.HISTORY)
    with (tmp_path / store.HISTORY).open("a") as file:
        for value in removal:
            line = {"process": "nemesis", "type": "info", "f": "remove-member", "time_ns": 99}
            print(json.dumps(line | {"value": {"id": 1, "targets": ["n2"], **value}}), file=file)
    return can_cause_doubts(merge("run", [Verdict(checker, {axis: Finding("unknown", ("a doubt",))})]), tmp_path)


@pytest.mark.parametrize(
    ("requests", "is_excused"),
    [
        ([("read", "n1", "timed out", FINAL)], True),
        ([("read", "n1", "cannot decode", FINAL)], False),
        ([("read", "n1", "cannot decode", REFUSED)], False),
        ([("read", "n1", "error 503", FINAL), ("read", "n1", None, FINAL)], True),
        ([("read", "n1", "error 503", REFUSED), ("read", "n2", None, FINAL)], True),
        ([("write", "n1", "no leader", {})], True),
        ([("write", "n1", "the log is corrupt", {})], False),
        ([("write", "n1", "error 503", {}), ("write", "n1", None, {})], True),
    ],
)
def test_an_error_of_the_server_counts_if_it_lasted(tmp_path, requests, is_excused):
    assert can_cause(tmp_path, requests) == is_excused


@pytest.mark.parametrize(
    ("end", "is_excused"),
    [
        ({"phase": "heal-probe", "landed": True}, True),
        ({"phase": "heal-probe", "landed": False}, False),
        ({"phase": "error", "refused": ["n2"]}, False),
    ],
)
def test_a_member_that_the_server_did_not_take_back_is_not_excused(tmp_path, end, is_excused):
    assert can_cause(tmp_path, removal=[{"phase": "intend"}, end]) == is_excused


@pytest.mark.parametrize(
    ("checker", "axis", "is_excused"),
    [
        ("crashes", Axis.HARNESS, True),
        ("crashes", Axis.SAFETY, False),
        ("polled-state", Axis.SAFETY, False),
        ("readmission", Axis.COVERAGE, False),
        ("a checker of the user", Axis.COVERAGE, False),
    ],
)
def test_a_suspicion_of_a_bug_is_not_excused(tmp_path, checker, axis, is_excused):
    assert can_cause(tmp_path, checker=checker, axis=axis) == is_excused
