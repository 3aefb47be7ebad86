"""The tutorial holds: its files are the examples, and every command prints what the page says it prints."""

import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from retry import expect_exit

from capsize.config import RunConfig
from capsize.finding.confirmation import Replay
from capsize.finding.file import Finding
from capsize.finding.rate import Tally
from capsize.finding.replay_output import replay_as_text
from capsize.finding.reproducer import RealReproducer
from capsize.finding.text import facts_of, rate_sentence
from capsize.nemesis.scenario import SCENARIOS
from capsize.nemesis.schedule import Schedule
from capsize.test.plan.scenarios import scenario_step

ROOT = Path(__file__).resolve().parents[2]
PAGE = (ROOT / "docs" / "tutorial.md").read_text()
PEBBLE = ROOT / "examples" / "pebble"
COMMANDS = re.findall(r"^\$ (capsize .+)\n(\w+)", PAGE, re.MULTILINE)


@pytest.mark.parametrize("page", [PAGE, (ROOT / "README.md").read_text()], ids=["tutorial", "README"])
def test_the_samples_of_shrink_and_replay_have_the_words_of_the_product(page: str) -> None:
    step = scenario_step(SCENARIOS["old-leader:cut-off"])
    reproducer = RealReproducer(RunConfig(seed=1, nodes=3), Schedule((step,), 1))
    finding = Finding("stale-read", reproducer, ROOT, "", Tally(10, 10), 1.0, without={step.kind: Tally(0, 2)})
    assert rate_sentence(finding) in page
    assert facts_of(finding)[0][1] in PAGE
    assert replay_as_text(Replay(finding, has_changed=True, clean=3), ROOT) in page


def test_the_adapter_has_at_most_60_lines() -> None:
    assert sum(1 for line in (PEBBLE / "pebble_system.py").read_text().splitlines() if line.strip()) <= 60


def test_the_pages_have_a_command_for_each_step() -> None:
    assert [says for _, says in COMMANDS] == ["HEALTHY", "VALID", "INVALID", "SHRUNK", "VALID"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "says"),
    [
        pytest.param(command, says, id=f"{index}-{says}", marks=pytest.mark.long)
        for index, (command, says) in enumerate(COMMANDS[:-2])  # test_shrink_and_replay.py runs the last two
    ],
)
@pytest.mark.realtime
def test_a_command_of_the_page_prints_what_it_says(command: str, says: str, tmp_path: Path) -> None:
    for source in PEBBLE.iterdir():
        if source.is_file():
            shutil.copy(source, tmp_path)
    words = [sys.executable, "-c", "from capsize.cli import main; main()", *shlex.split(command)[1:]]
    if says == "INVALID":  # on a busy machine, the scenario may need another round
        words += ["--time-limit", "60", "--stop-at-anomaly"]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=240, check=False)
    expect_exit(done.returncode, 1 if says == "INVALID" else 0, done.stdout + done.stderr)
    assert done.stdout.split()[:1] == [says], done.stdout + done.stderr


def test_the_tests_of_the_page_on_pytest_are_the_examples() -> None:
    block, _ = re.findall(r"```python\n(.*?)```", (ROOT / "docs" / "how-to" / "pytest.md").read_text(), re.DOTALL)
    example = (PEBBLE / "test_pebble.py").read_text()
    for part in block.strip().split("\n\n\n"):
        assert part.strip() in example, part


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.long
def test_the_test_of_the_page_on_pytest_finds_the_stale_read(tmp_path: Path) -> None:
    for source in PEBBLE.glob("*.py"):
        shutil.copy(source, tmp_path)
    words = [sys.executable, "-m", "pytest", "-q", "-k", "replaced", "--capsize-backend", "local", "test_pebble.py"]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 1, done.stdout + done.stderr
    assert re.search(r"^INVALID .*\s+test_a_leader_that_was_replaced_answers_no_reads", done.stdout, re.MULTILINE)


def test_every_setting_and_option_of_the_plugin_is_in_the_page() -> None:
    from capsize.testing import plugin as pytest_plugin

    page = (ROOT / "docs" / "how-to" / "pytest.md").read_text()
    assert [name for name in pytest_plugin.SETTINGS if f"`{name}`" not in page] == []
    source = Path(pytest_plugin.__file__).read_text()
    assert [name for name in re.findall(r"--capsize-[a-z-]+", source) if name.rstrip("-") not in page] == []
