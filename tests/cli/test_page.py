"""The commands that the pages show are understood, and work."""

import re
import shlex
import shutil
from pathlib import Path

import pytest
from retry import expect_exit

from capsize.cli import invoke
from capsize.cli.commands import command_line

ROOT = Path(__file__).resolve().parents[2]
BLOCK = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)
SHOWN = re.compile(r"^(?:\$ )?(?:\.venv/bin/)?capsize ([a-z].*(?:(?<=\\\\)\n.*)*)", re.MULTILINE)
INLINE = re.compile(r"`capsize ([a-z][^`]*)`")


def pages() -> list[Path]:
    return [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]


@pytest.mark.parametrize("page", pages(), ids=lambda page: str(page.relative_to(ROOT)))
def test_every_command_that_a_page_shows_is_understood(page: Path) -> None:
    text = page.read_text()
    lines = [line for block in BLOCK.findall(text) for line in SHOWN.findall(block)]
    with command_line.make_context("capsize", ["list"]) as context:
        for line in lines + INLINE.findall(BLOCK.sub("", text)):
            name, *words = line.partition(" #")[0].split()
            command = command_line.get_command(context, name)
            assert command is not None
            known = {flag for option in command.params for flag in option.opts} | {"--help"}
            used = {word.strip("[]…").partition("=")[0] for word in words if re.match(r"\[?--?[a-z]", word)}
            assert used <= known, line


EDN = """\
{:process 0, :type :invoke, :f :write, :value 4}
{:process 0, :type :ok, :f :write, :value 4}
"""
JSONL = """\
{"capsize":"history","version":1}
{"type":"invoke","process":0,"f":"write","value":4,"time_ns":1}
{"type":"ok","process":0,"f":"write","time_ns":2}
"""
TXN = """\
{:process 0, :type :invoke, :f :txn, :value [[:append 5 1] [:r 5 nil]]}
{:process 0, :type :ok, :f :txn, :value [[:append 5 1] [:r 5 [1]]]}
"""
FILES = {
    "history.jsonl": JSONL,
    "etcd_007.log": "INFO  jepsen.util - 0\t:invoke\t:write\t4\nINFO  jepsen.util - 0\t:ok\t:write\t4\n",
    "jepsen/history.edn": EDN, "history.edn": EDN, "logs/one.edn": EDN, "elle.edn": TXN, "txn.edn": TXN,
    "mine.json": '{"version": 1, "steps": [{"at_s": 0.5, "duration_s": 0.5, "fault": {"fault": "kill"}}]}',
    "my_module.py": "from capsize.cluster.systems.raft import ReferenceRaft as MyRaft\n",
}  # fmt: skip
"""What the commands of these pages name. Those of the others are run by the tests of their subject."""
PAGES_THAT_RUN = (
    "reference/commands",
    "reference/schedules",
    "explanation/disks",
    "how-to/run-a-campaign",
    "how-to/confirm-a-repair",
)


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.timeout(900)
@pytest.mark.parametrize("commands", [1, pytest.param(3, marks=pytest.mark.long)], ids=["run", "run, shrink, replay"])
def test_the_commands_of_the_readme_give_the_verdicts_that_it_shows(
    commands: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    shown = re.findall(r"^\$ capsize (.+)\n([A-Z]+) ", (ROOT / "README.md").read_text(), re.MULTILINE)
    assert [line.split()[0] for line, _ in shown] == ["run", "shrink", "replay"]
    bug, fix = re.search(r"```diff\n-(.*)\n\+(.*)", (ROOT / "docs" / "tutorial.md").read_text()).groups()
    monkeypatch.chdir(shutil.copytree(ROOT / "examples" / "pebble", tmp_path / "pebble"))
    for line, verdict in shown[:commands]:
        words = shlex.split(line, comments=True)
        if words[0] == "run":  # on a busy machine, the scenario may need another round
            words += ["--time-limit", "60", "--stop-at-anomaly"]
        if words[0] == "replay":
            Path("pebble.py").write_text(Path("pebble.py").read_text().replace(bug, fix))
        code, (out, err) = invoke(words), capsys.readouterr()
        expect_exit(code, 1 if verdict == "INVALID" else 0, out + err)
        assert out.split()[0] == verdict, out
        assert "stale-read" in out


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.parametrize("path", [f"docs/{page}.md" for page in PAGES_THAT_RUN])
def test_every_command_of_a_page_is_run_with_a_shorter_load(
    path: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    page = ROOT / path
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(str(tmp_path))
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    lines = [line for block in BLOCK.findall(page.read_text()) for line in SHOWN.findall(block)]
    if lines[0].startswith("shrink"):
        lines.insert(0, "run")  # a replay needs a stored run
    for line in lines:
        words = shlex.split(line, comments=True)
        if words[0] in ("init", "shrink") or any(word.startswith(("capsize-tests", "tests/")) for word in words):
            continue  # tests/cli/commands/test_init.py fills in what is marked; what is shrunk must have failed
        if words[0] in ("run", "campaign"):
            long = any(word.startswith("--quiet-") for word in words)
            words += ["--backend", "local", "--nodes", "3", "--time-limit", "14" if long else "2"]
            words += ["--runs", "1"] if words[0] == "campaign" else []
        code = invoke(words if words[0] == "simulate" else [*words, "--quiet"])
        is_sound = "fsync=off" not in words  # so short a load may prove nothing, but it must raise no false alarm
        assert code in ((0, 2) if is_sound else (1, 2)), f"{line}: {capsys.readouterr().err}"
