"""The level of a line of progress is its type, never its text."""

import pickle
import re
from pathlib import Path

import capsize
from capsize.cli.progress import Progress
from capsize.text.progress_lines import warning


def test_quiet_shows_warnings_even_from_a_worker_but_no_line_that_only_looks_like_one(capsys):
    with Progress(quiet=True) as progress:
        progress.log("warnings.toml is read")
        progress.log(pickle.loads(pickle.dumps(warning("no disk"))))
    assert capsys.readouterr().err.split() == ["warning", "no", "disk"]


def test_no_module_writes_such_a_label_by_hand():
    label = re.compile('"(warning   |backend   |left out  )')
    files = Path(capsize.__file__).parent.rglob("*.py")
    assert [file.name for file in files if label.search(file.read_text())] == ["progress_lines.py"]
