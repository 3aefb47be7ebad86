"""Events with other times than integers, and transactions without calls."""

import json

import pytest

from capsize.cli import invoke
from capsize.errors import HistoryError
from capsize.history.formats import read_history

STALE = [("write", 1), ("write", 2), ("read", 1)]
TIMES = {
    "seconds": lambda at: 1_800_000_000 + at / 4,
    "relative": lambda at: at / 2,
    "quoted": lambda at: str(1_800_000_000_000_000_000 + at),
    "dates": lambda at: f"2027-01-01T00:00:00.{at:09}Z",
}


@pytest.mark.parametrize(("name", "form"), [*(("time", form) for form in TIMES), ("time_ns", "quoted")])
@pytest.mark.parametrize("overlap", [False, True])
def test_times_in_any_form_order_the_events(name, form, overlap, tmp_path):
    moments = [0, 1, 2, 4, 4 if overlap else 5, 6]
    answer = "result" if name == "time_ns" else "value"
    lines = [
        {"process": process, "type": kind, "f": f, name: TIMES[form](moments[2 * process + is_end])}
        | ({"value": value} if f == "write" else {answer: value if is_end else None})
        for process, (f, value) in enumerate(STALE)
        for is_end, kind in enumerate(("invoke", "ok"))
    ]
    (tmp_path / "log.json").write_text(json.dumps(lines))
    assert invoke(["check", str(tmp_path / "log.json")]) == (0 if overlap else 1)


CYCLE = "{:type :ok, :value [[:append 1 1] [:r 2 [2]]]}\n{:type :ok, :value [[:append 2 2] [:r 1 [1]]]}"
SKEW = "{:process 0, :type :ok, :f :txn, :value [[:r 1 nil] [:w 2 1]]}\n" + (
    "{:process 1, :type :ok, :f :txn, :value [[:r 2 nil] [:w 1 1]]}"
)
UNSEEN = "{:type :ok, :value [[:append 1 1]]}\n{:type :ok, :value [[:r 1 []]]}\n{:type :ok, :value [[:r 1 [1]]]}"
IN_JSON = '{"type": "ok", "value": [["append", 1, 1], ["r", 2, [2]]]}\n' + (
    '{"type": "ok", "value": [["append", 2, 2], ["r", 1, [1]]]}'
)


@pytest.mark.parametrize(
    ("text", "level", "code"),
    [
        (CYCLE, "read-committed", 1),
        (IN_JSON, "read-committed", 1),
        (SKEW, "snapshot-isolation", 0),
        (SKEW, "serializable", 1),
        (UNSEEN, "causal", 0),
        (UNSEEN.replace("{:type", "{:process 3, :type"), "causal", 1),
        (UNSEEN, "strict-serializable", 2),
        ("{:type :fail, :value [[:append 1 1]]}\n{:type :ok, :value [[:r 1 [1]]]}", "read-committed", 1),
        ("{:type :info, :value [[:append 1 1]]}\n{:type :ok, :value [[:r 1 [1]]]}", "serializable", 0),
    ],
)
def test_transactions_without_calls_have_no_real_time(text, level, code, tmp_path):
    (tmp_path / "history").write_text(text)
    assert invoke(["check", str(tmp_path / "history"), "--level", level]) == code


def test_a_history_that_has_lost_only_its_first_calls_is_refused(tmp_path):
    (tmp_path / "history.edn").write_text(SKEW + "\n{:process 0, :type :invoke, :f :txn, :value [[:r 1 nil]]}")
    with pytest.raises(HistoryError, match="has none open"):
        read_history(tmp_path / "history.edn")
