"""The text format of the benchmarks: its fields are parsed in arrays, whatever their kind and their separators."""

from pathlib import Path

import pytest

from capsize.errors import HistoryError
from capsize.history.formats.bench import read_bench

VALUES = {
    "-": None,
    "nil": None,
    "=": None,
    "=nil": "nil",
    "=5": "5",
    "5": 5,
    "-70": -70,
    "v1": "v1",
    "é;": "é;",
    "9" * 18: 10**18 - 1,
    "9" * 19: 10**19 - 1,
}


@pytest.mark.parametrize(("blank", "newline"), [(" ", "\n"), ("\t ", "\r\n")])
def test_one_column_may_hold_values_of_every_kind(tmp_path: Path, blank: str, newline: str) -> None:
    lines = [f"0 p 1 {text} - {2 * row} {2 * row + 1} o -".replace(" ", blank) for row, text in enumerate(VALUES)]
    path = tmp_path / "history.txt"
    path.write_bytes(newline.join(["# kind=kv", *lines]).encode())
    assert [op.value for op in read_bench(path)] == list(VALUES.values())


@pytest.mark.parametrize("line", ["0 pp 1 a - 2 3 o -", "0 p 1 a - 2x 3 o -", "0 p 1 a - 2 - o -", "0 p 1 a - 2 3 o"])
def test_a_wrong_field_is_refused_with_its_line(tmp_path: Path, line: str) -> None:
    path = tmp_path / "history.txt"
    path.write_text(f"# kind=kv\n0 p 1 a - 0 1 o -\n{line}\n")
    with pytest.raises(HistoryError, match=r"history\.txt:3"):
        read_bench(path)
