"""The pages on checking files and on anomalies say what the code does."""

import io
import re
import shlex
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.diagnosis.catalog import ROWS

DOCS = Path(__file__).resolve().parents[2] / "docs"


@pytest.mark.slow
@pytest.mark.parametrize(("name", "commands"), [("check-a-log.md", 3), ("check-a-history.md", 1)])
def test_the_commands_print_what_the_page_shows(
    name: str, commands: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    page = (DOCS / "how-to" / name).read_text(encoding="utf-8").replace("\\\n", "")
    for file, content in re.findall(r"`(\w+\.\w+)`(?: is)?:\n\n```\n(.*?)```", page, re.DOTALL):
        Path(file).write_text(content)
    examples = re.findall(r"```console\n\$ capsize (.*?)\n(.*?)```", page, re.DOTALL)
    assert len(examples) == commands
    for command, shown in examples:
        with redirect_stdout(io.StringIO()) as terminal, redirect_stderr(terminal):
            assert invoke(shlex.split(command)) == {"VALID": 0, "INVALID": 1, "ERROR": 255}[shown.split()[0]]
        # A line that is only "…" stands for any lines; elsewhere, "…" stands for a part of its line.
        lines = (r"(?:.*\n)*" if line.strip() == "…" else re.escape(line) + "\n" for line in shown.splitlines())
        assert re.match("".join(lines).replace("…", ".*"), terminal.getvalue()), terminal.getvalue()


def test_the_reference_has_every_anomaly_with_its_invariant_and_meaning() -> None:
    page = (DOCS / "reference" / "anomalies.md").read_text(encoding="utf-8").replace("\n  ", " ")
    items = re.findall(r"^- `([a-z-]+)`(?: \((I\d+)\))?: (.*)", page, re.MULTILINE)
    assert [(name, invariant or None) for name, invariant, _ in items] == [(row.name, row.invariant) for row in ROWS]
    for (_, _, text), row in zip(items, ROWS, strict=True):
        assert text.startswith(row.meaning), row.name


def test_the_messages_on_the_page_of_unknown_verdicts_are_in_the_source() -> None:
    files = [file for folder in ("capsize", "checker") for file in (DOCS.parent / folder).rglob("*.py")]
    source = re.sub(r'"\n\s*f?"', "", "".join(file.read_text(encoding="utf-8") for file in files))
    page = (DOCS / "explanation" / "unknown-verdicts.md").read_text(encoding="utf-8").partition("\n## ")[2]
    quoted = [text for text in re.findall(r"`(.*?)`", page) if text.count(" ") > 2 and "capsize ch" not in text]
    assert len(quoted) > 40
    parts = [part.strip().removeprefix("but ") for text in quoted for part in text.split("…")]
    assert [part for part in parts if part not in source] == []
