"""The quick ways to read a table's rows, numbers, texts and dates give what the general ways give."""

import json
from contextlib import suppress
from pathlib import Path

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from capsize.errors import HistoryError
from capsize.history.formats import read_history
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import NOTHING_CHOSEN
from capsize.history.formats.table.cells import cells_of, integers_in
from capsize.history.formats.table.dates import local_times
from capsize.history.formats.table.delimited import Delimited
from capsize.history.formats.table.values import _typed, with_types


@pytest.mark.slow
@settings(derandomize=True)
@given(st.lists(st.integers().map(str) | st.text("0123456789-,. e", max_size=4), max_size=4))
def test_quick_integers_are_exact(texts: list[str]) -> None:
    numbers = integers_in(texts)
    assert numbers is None or list(map(str, numbers)) == texts
    assert integers_in(["12", "-1"]) == [12, -1]


@settings(derandomize=True)
@given(st.lists(st.sampled_from(["oak", "7", "07", "nil", "True", "true", "[1]", "b'x'", "a\nb", "2.5"]), min_size=1))
def test_quick_texts_have_the_types_of_the_general_way(texts: list[str]) -> None:
    with suppress(ValueError):  # 7 beside 07
        changed = _typed(set(texts), joined=False)
        assert with_types([cells_of(texts)], joined=False)[0].tolist() == [changed.get(text, text) for text in texts]


@settings(derandomize=True)
@given(st.lists(st.tuples(st.integers(0, 4 * 10**18), st.sampled_from(["s", "ms", "ns"])), min_size=1), st.booleans())
def test_quick_dates_are_exact(moments: list[tuple[int, str]], zoned: bool) -> None:
    times = [np.datetime64(time_ns, "ns").astype(f"datetime64[{unit}]") for time_ns, unit in moments]
    zone = "+01:00" if zoned else ""
    expected = [int(time.astype("datetime64[ns]").astype(np.int64)) for time in times]
    assert local_times([f"{time}{zone}" for time in times], zone).tolist() == expected


def test_quick_rows_are_those_of_the_general_way(tmp_path: Path) -> None:
    (tmp_path / "log").write_text("op,start,end\n")
    table = Delimited(tmp_path / "log", NOTHING_CHOSEN, Omissions())
    for text in ("a,1,2\nb,3,\n", "a,1,2\r\nb,3,\r\n"):
        lines, columns = table._split(2, text) or ((), [])
        assert (list(lines), columns) == table._parsed(2, text)
    for text in ("a,1,2\nb,3,4\r\n", "a,1,2\rx\nb,3,4\r\n", "a,1\nb,3,4,5\n", "a,1,2\nb"):
        assert table._split(2, text) is None


def times_in(path: Path) -> object:
    try:
        history = read_history(path)
    except HistoryError as error:
        return str(error).partition(": ")[2]
    return history.columns.call_ns.tolist(), history.columns.return_ns.tolist(), history.file_times


@pytest.mark.parametrize("rows", [2, 1500])
@pytest.mark.parametrize(
    "last_end",
    [
        "2026-01-01T10:00:02.25Z",
        "2026-01-01T11:00:02+01:00",
        "2026-01-01T10:00:02",
        "2026-01-01T09:00:00Z",
        "2026-13-01T10:00:02Z",
        "0001-01-01T00:00:00Z",
        "-1",
        "später",
        "",
    ],
)
def test_packed_dates_are_read_like_those_in_json(rows: int, last_end: str, tmp_path: Path) -> None:
    start, ends = "2026-01-01T10:00:00Z", ["2026-01-01T10:00:01Z"] * rows + [last_end]
    (tmp_path / "table").write_text("op,value,start,end\n" + "".join(f"put,1,{start},{end}\n" for end in ends), "utf-8")
    records = [{"op": "put", "value": 1, "start": start, "end": end or None} for end in ends]
    (tmp_path / "json").write_text(json.dumps(records))
    assert times_in(tmp_path / "table") == times_in(tmp_path / "json")
