"""Small files in each form that people have histories in: `samples/` sorts them by the verdict that they must get."""

from pathlib import Path

import pytest
from mentions import mentions

from capsize.cli import invoke
from capsize.errors import HistoryError
from capsize.history.formats import read_history

SAMPLES = Path(__file__).with_name("samples")
VERDICTS = {"valid": 0, "invalid": 1}
LEVELS = {"list-append.json": "strict-serializable"}
"""The isolation level to ask for, where a file holds transactions."""
REFUSED = {
    "cut.json": (":2:", "no JSON", "Expecting value", "cut", "expected a value"),
    "newer.json": (":1:", "version 99", "newer", "9", "install"),
    "no-operation.log": (":1:", "no operation", "`process :type :f value`", "Jepsen"),
    "package.json": (":1:", "no 'op'", "'start'", "'end'", "'name'", "'version'"),
    "transaction.json": (":1:", "{'Swap': {'variable': 0}}", "read", "write", "dbcop"),
    "wrapped.log": (":1:", "'[[:append 1 2]'", "not closed", "one line"),
}


def names(folder: str) -> list[str]:
    return sorted(str(path.relative_to(SAMPLES)) for path in (SAMPLES / folder).iterdir())


@pytest.mark.parametrize("name", [*names("valid"), *names("invalid")])
def test_a_sample_gets_its_verdict(name: str) -> None:
    folder, _, file = name.partition("/")
    level = "read-atomic" if file.startswith("dbcop") else LEVELS.get(file)
    asked = ["--level", level] if level else []
    assert invoke(["check", str(SAMPLES / name), *asked]) == VERDICTS[folder]


@pytest.mark.parametrize("name", names("refused"))
def test_what_cannot_be_read_is_refused_with_its_cause(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["check", str(SAMPLES / name)]) == 255
    (line,) = (line for line in capsys.readouterr().err.splitlines() if not line.startswith("  "))
    assert line.startswith(f"capsize: {SAMPLES / name}")
    assert mentions(line, *REFUSED[Path(name).name])


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("name", names("invalid"))
def test_a_sample_that_windows_saved_is_the_same_history(name: str, encoding: str, tmp_path: Path) -> None:
    path = tmp_path / Path(name).name.upper()
    text = (SAMPLES / name).read_text()
    path.write_bytes((text.replace("\n", " \r\n") + "\r\n").encode(encoding))
    assert list(read_history(path)) == list(read_history(SAMPLES / name))


def test_lines_that_end_in_carriage_returns_alone_are_refused(tmp_path: Path) -> None:
    (tmp_path / "history.txt").write_bytes(b"0\t:invoke\t:read\tnil\r0\t:ok\t:read\t3\r")
    with pytest.raises(HistoryError, match="carriage returns alone; expected line feeds"):
        read_history(tmp_path / "history.txt")


@pytest.mark.parametrize("process", ['"3"', "3.0", "3"])
def test_a_client_is_a_number_however_json_wrote_it(process: str, tmp_path: Path) -> None:
    kinds = [f'{{"type": "{kind}", "f": "write", "value": 1, "process": {process}}}' for kind in ("invoke", "ok")]
    (tmp_path / "history.json").write_text(f"[{', '.join(kinds)}]")
    assert [op.process for op in read_history(tmp_path / "history.json")] == [3]
