"""Which files of a folder are histories: people's own, those of Jepsen's store, and capsize's runs."""

from pathlib import Path

import pytest
from mentions import mentions

from capsize.cli import invoke
from capsize.errors import UsageError
from capsize.history.formats.folders import histories_in

HISTORY = "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :ok, :f :read, :value nil}\n"
WHOLE_RUN = (
    "history.edn", "history.txt", "jepsen.log", "results.edn", "test.fressian", "test.jepsen", "timeline.html",
    "n1/db.log", "independent/0/history.edn", "independent/0/results.edn", "elle/G1a.txt",
)  # fmt: skip


def store(tmp_path: Path, **runs: tuple[str, ...]) -> Path:
    """Return a store of one Jepsen test: the folders of its runs, the files in each, and the links to the last."""
    test = tmp_path / "store" / "my-test"
    for run, names in runs.items():
        for name in names:
            file = test / run / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text("JEPSEN\0\0" if name == "test.jepsen" else HISTORY)
    for link in (test / "latest", test.parent / "latest", test.parent / "current"):
        link.symlink_to(test / max(runs))
    return test.parent


def found(folder: Path) -> list[str]:
    return [str(path.relative_to(folder)) for path in histories_in(folder)]


def test_each_run_of_a_jepsen_store_is_one_history(tmp_path: Path) -> None:
    folder = store(tmp_path, day1=WHOLE_RUN, day2=("history.txt", "results.edn"), day3=("jepsen.log", "test.jepsen"))
    runs = ["my-test/day1/history.edn", "my-test/day2/history.txt", "my-test/day3/jepsen.log"]
    assert sorted(found(folder)) == runs
    assert found(folder / "my-test" / "day1") == ["history.edn"]
    assert found(folder / "latest") == ["jepsen.log"]


def test_files_of_no_jepsen_run_are_histories_each(tmp_path: Path) -> None:
    for name in ("history.edn", "B.EDN", "c.Txt", "notes.md", "package.json", "d.json", "old/e.jsonl"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text('{"name": "x"}' if name == "package.json" else HISTORY)
    (tmp_path / "d.json").write_text('[{"process": 0, "type": "invoke", "f": "read"}]')
    assert found(tmp_path) == ["B.EDN", "c.Txt", "d.json", "history.edn", "old/e.jsonl"]


def test_tables_are_histories_if_they_have_operations(tmp_path: Path) -> None:
    operation = '{"client": 0, "op": "write", "value": 1, "start": 1, "end": 2}'
    files = {
        "a.csv": "op,value,start,end\nwrite,1,1,2\n", "latency.csv": "second,mean\n1,2\n", "b.json": f"[{operation}]",
        "package.json": '{"scripts": {"start": "node ."}}', "patch.json": '[{"op": "replace", "path": "/x"}]',
    }  # fmt: skip
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert found(tmp_path) == ["a.csv", "b.json"]


def test_a_run_that_left_only_the_binary_form_says_what_to_bring(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    folder = store(tmp_path, day1=("test.jepsen", "timeline.html"), day2=("history.edn", "test.jepsen"))
    assert invoke(["check", str(folder), "--model", "register"]) == 255
    output = capsys.readouterr()
    assert "1 unknown, 1 error" in output.out
    assert any(
        mentions(line, "day1/test.jepsen:", "binary", "expected", "history.edn") for line in output.err.splitlines()
    )


def test_a_folder_without_histories_is_refused(tmp_path: Path) -> None:
    (tmp_path / "notes.md").write_text("nothing")
    with pytest.raises(UsageError, match="no history in this folder"):
        histories_in(tmp_path)
