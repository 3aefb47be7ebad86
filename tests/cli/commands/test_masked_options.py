"""An option whose credentials are not stored is asked for again, and is then the same option."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from capsize import credentials
from capsize.cli import invoke
from capsize.cli.commands.hunt import _short_name
from capsize.config import RunConfig, parse_options
from capsize.errors import UsageError
from capsize.finding.file import Finding
from capsize.finding.replay import with_changes
from capsize.finding.reproducer import RealReproducer
from capsize.finding.sources import read_finding
from capsize.hunt.folder import choose_folder
from capsize.nemesis.schedule import Schedule
from capsize.run.testbeds.simulated import close_drivers

URL = "db://hunter2@local"
PRIMARY = (Path(__file__).parents[2] / "fakes" / "primary_core.py").read_text()
SMALL = ["--core", "python3 core.py", "--opt", f"mistake={URL}", "--faults", "none", "--nodes", "1", "--workers", "1"]


@pytest.fixture
def capsize(tmp_path, monkeypatch, forget_secrets):
    """Run a command as a new process would. The driver has its bug only with the whole URL."""
    monkeypatch.chdir(tmp_path)
    source = PRIMARY.replace('["", "no-sync", "clock", "panic", "exit"]', '[""]')
    Path("core.py").write_text(
        source.replace("return [[], old]", f"return [[], -7 if self.mistake == {URL!r} else old]")
    )

    def capsize(*words):
        forget_secrets()
        return invoke(list(words))

    yield capsize
    close_drivers()
    assert [path for path in tmp_path.rglob("*.json*") if "hunter2" in path.read_text()] == []


@pytest.mark.slow
def test_shrink_and_replay_ask_for_the_option(capsize, capsys):
    assert capsize("simulate", *SMALL, "--operations", "40", "--seed", "1", "--store", "store") == 1
    shrink = ["shrink", "store/latest", "--out", "f.json", "--workers", "1"]
    assert capsize(*shrink) == capsize("simulate", *SMALL[:2], "--trial", "store/latest/trial.json") == 254
    assert capsize(*shrink, "--opt", f"mistake={URL}") == 0
    capsys.readouterr()
    assert capsize("replay", "f.json") == 254
    assert "--opt mistake=" in capsys.readouterr().err
    for stored in ("db://***@local", "db://local"):
        Path("f.json").write_text(Path("f.json").read_text().replace("db://***@local", stored))
        assert capsize("replay", "f.json", "--opt", f"mistake={URL}", "--json") == 1
        assert json.loads(capsys.readouterr().out)["findings"][0]["changed"] is False


@pytest.mark.slow
def test_a_secret_in_the_command_of_a_driver_is_in_no_output_and_is_asked_for(capsize, capsys):
    core, option = f"{SMALL[1]} --token PLANTED-1", f"mistake={URL}"
    small = ["--core", core, *SMALL[2:], "--operations", "40", "--seed", "1"]
    assert capsize("simulate", *small, "--store", "store", "--junit", "junit.xml") == 1
    again = ["--opt", option, "--opt", f"core.command={core}"]
    assert capsize("shrink", "store/latest", "--out", "f.json", "--workers", "1", *again) == 0
    assert capsize("replay", "f.json", "--opt", option) == 254
    printed = capsys.readouterr()
    assert ("--opt core.command=…" in printed.err, "PLANTED" in printed.out + printed.err) == (True, False)
    assert capsize("replay", "f.json", *again, "--json") == 1
    assert json.loads(capsys.readouterr().out)["findings"][0]["changed"] is False
    assert [path for path in Path().rglob("*") if path.is_file() and b"PLANTED" in path.read_bytes()] == []


@pytest.mark.slow
@pytest.mark.long
def test_a_hunt_continues_and_keeps_its_finding(capsize):
    for runs in ("1", "2"):  # a hunt is busy as long as its process lives
        argv = [sys.executable, "-m", "capsize", "hunt", *SMALL, "--seed", "1", "--runs", runs, "--name", "h"]
        assert subprocess.run(argv, timeout=280).returncode == 1
    assert not Path("store/h-2").exists()
    findings = [json.loads(path.read_text()) for path in Path("store/h/findings").glob("*/finding.json")]
    assert findings
    assert [finding["name"] for finding in findings if finding["gone"]] == []


def test_a_hunt_is_named_after_the_file_of_its_driver_and_no_other_argument():
    assert _short_name("raft", f"python3 {__file__} --token PLANTED", simulated=True) == "core-test_masked_options"
    assert _short_name("raft", "my-driver --token PLANTED", simulated=True) == "core-my-driver"


def test_a_hunt_continues_although_its_credentials_are_not_stored(tmp_path, forget_secrets):
    (tmp_path / "h").mkdir()
    (tmp_path / "h" / "hunt.json").write_text(
        json.dumps({"version": 2, "seconds": 0, "runs": 0, "asked": {"opt": ["a=db://***@local"]}})
    )
    parse_options([f"a={URL}"])
    assert choose_folder(tmp_path, "h", {"opt": (f"a={URL}",)}, 60, None).name == "h"
    assert choose_folder(tmp_path, "h", {"opt": ("a=db://hunter2@other",)}, 60, None).name == "h-2"


@pytest.mark.parametrize(
    ("stored", "is_same"), [("db://***@local", True), ("db://local", True), ("db://***@other", False)]
)
def test_only_the_credentials_of_a_real_finding_may_be_added(tmp_path, stored, is_same):
    path = tmp_path / "system.toml"
    path.write_text('name = "kv"\n[node]\ncommand = ["true"]\n[client]\ncommand = ["true"]\n[options]\ndb = ""\n')
    reproducer = RealReproducer(RunConfig(seed=1, system=str(path), options={"db": stored}), Schedule((), 1))
    assert reproducer.has_settings({"db": URL}) is reproducer.has_settings({"db": "db://local"}) is is_same


def test_a_download_needs_no_credentials_and_stars_in_a_password_are_no_mask():
    credentials.refuse_masked({"version": "https://***@example.invalid/a.tgz", "db": "db://me:a***b@local"})


def test_a_finding_asks_for_the_secrets_of_both_sides_of_an_upgrade(tmp_path, forget_secrets):
    system = tmp_path / "system.toml"
    system.write_text('name = "kv"\nnode.command = ["true"]\nclient.command = ["true"]\noptions.password = ""\n')
    config = RunConfig(seed=1, system=str(system), options={"password": "old"}, then={"password": "new"})
    Finding("stale-read", RealReproducer(config, Schedule((), 1)), tmp_path).write(tmp_path / "f.json")
    forget_secrets()
    finding = read_finding(tmp_path / "f.json")
    with pytest.raises(UsageError, match=r"pass --opt password=… --opt then.password=…"):
        with_changes(finding, None, {}, None)
    assert invoke(["bisect", str(tmp_path / "f.json"), "--versions", "1,2", "--opt", "password=old"]) == 254
    again = {"password": "old", "then.password": "new"}
    complete = with_changes(finding, None, again, None).reproducer.config
    assert (complete.options, complete.then) == (config.options, config.then)
    with finding.in_directory():
        assert finding.reproducer.has_settings(again)


def test_a_hunt_gets_back_the_secrets_that_are_given_again(tmp_path, forget_secrets):
    (tmp_path / "h").mkdir()
    (tmp_path / "h/hunt.json").write_text(
        json.dumps({"version": 2, "seconds": 0, "runs": 0, "asked": {"opt": ["password=***"]}})
    )
    parse_options(["password=old"]), parse_options(["password=new"], flag="--then")
    assert choose_folder(tmp_path, "h", {"opt": ("password=old",)}, 60, None).name == "h"
    stored = {"options": {"password": "***"}, "then": {"password": "***"}}
    assert credentials.with_secrets(stored) == {"options": {"password": "old"}, "then": {"password": "new"}}
