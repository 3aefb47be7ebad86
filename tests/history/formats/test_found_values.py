"""The value that a failed cas found is checked, or the log is refused if its verdict depends on that value."""

import json

import pytest

from capsize import api
from capsize.analysis.ambiguity import fields
from capsize.errors import HistoryError


def table(found, column="result"):
    return (
        f"client,op,expected,value,{column},swapped,start,end\n"
        "1,put,,a,,,1,2\n"
        "1,cas,a,b,,true,3,4\n"
        f"2,cas,x,c,{found},false,5,6\n"
    )


def events(answer, process="process", f="f", time="time", before=0):
    requests = [
        *[({f: "put", "value": "a"}, {})] * (1 + before),
        ({f: "cas", "expected": "a", "value": "b"}, {"swapped": True}),
        ({f: "cas", "expected": "x", "value": "c"}, answer),
    ]
    lines = [
        {process: 1, f: call[f], "type": kind, **each}
        for call, end in requests
        for kind, each in (("invoke", call), ("ok", end))
    ]
    return "".join(json.dumps({**line, time: at}) + "\n" for at, line in enumerate(lines))


def failed(name):
    return lambda found: {"swapped": False, name: found}


LOGS = {
    "table": ("result", table),
    "table with a column of its own": ("actual", lambda found: table(found, "actual")),
    "two lines": ("value", lambda found: events(failed("value")(found), "client", "op")),
    "events": ("value", lambda found: events(failed("value")(found))),
    "events with a result": ("result", lambda found: events(failed("result")(found))),
    "events with a field of their own": ("actual", lambda found: events(failed("actual")(found))),
    "events in nanoseconds": ("result", lambda found: events(failed("result")(found), time="time_ns")),
}


def check(tmp_path, text, **options):
    path = tmp_path / ("log.jsonl" if text.startswith("{") else "log.csv")
    path.write_text(text)
    return api.check(path, **options)


@pytest.mark.parametrize("form", LOGS)
def test_a_stale_value_is_refused_and_then_invalid(form, tmp_path):
    name, log = LOGS[form]
    with pytest.raises(HistoryError, match=f"--field previous={name}"):
        check(tmp_path, log("a"))
    assert check(tmp_path, log("a"), field=[f"previous={name}"]).is_invalid
    assert check(tmp_path, log("a"), field=["ignore=previous"]).is_valid


@pytest.mark.parametrize("found", ["b", "c"], ids=["the current value", "its argument"])
@pytest.mark.parametrize("form", LOGS)
def test_a_sound_answer_stays_valid(form, found, tmp_path):
    name, log = LOGS[form]
    assert check(tmp_path, log(found)).is_valid
    assert check(tmp_path, log(found), field=[f"previous={name}"]).is_valid


def test_a_word_for_a_mismatch_keeps_the_previous_value(tmp_path):
    log = events({"type": "fail", "error": "mismatch", "previous": "a"})
    assert check(tmp_path, log, word=["mismatch=false"]).is_invalid


def test_a_long_log_is_refused_too(tmp_path, monkeypatch):
    monkeypatch.setattr(fields, "HEAD", 4)
    with pytest.raises(HistoryError, match="--field previous=value"):
        check(tmp_path, events(failed("value")("a"), before=30))
