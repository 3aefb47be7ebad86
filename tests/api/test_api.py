"""The Python API takes the commands' options, prints nothing, raises our errors, and cleans up."""

import inspect
import json
import os
import re
import runpy
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest
from retry import expect_verdict

from capsize import api
from capsize.api.run_config import config_of_options, keyword_of
from capsize.cli import invoke
from capsize.cli.commands import command_line
from capsize.errors import HistoryError, StoreError, UsageError
from capsize.history.verdict import Axis, Finding

ROOT = Path(__file__).parents[2]
SMALL = {"backend": "local", "disk": "plain", "nodes": 3, "faults": [], "rate": 50, "seed": 1}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def history(name, read):
    Path(name).write_text(
        "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n"
        f"{{:process 0 :type :invoke :f :read :value nil}}\n{{:process 0 :type :ok :f :read :value {read}}}\n"
    )
    return name


@pytest.mark.parametrize("name", ["run", "check", "simulate", "replay"])
def test_a_function_takes_every_option_of_its_command(name):
    flags = {option.opts[0] for option in command_line.get_command(None, name).params if option.opts[0][0] == "-"}
    other = "--at-least" if name == "run" else "--time-limit"  # `for` is a keyword of Python
    flags = {other if flag == "--for" else flag for flag in flags}
    flags -= {"--shrink", "--accept"}  # these turn `replay` into the command `shrink`
    parameters = inspect.signature(getattr(api, name)).parameters.values()
    keywords = {parameter.name for parameter in parameters if parameter.kind is parameter.KEYWORD_ONLY}
    if name == "run":
        keywords |= set(api.RunOptions.__annotations__)
    assert keywords - {"listener"} == set(map(keyword_of, flags - {"--json", "--quiet", "--jobs", "--help-all"}))


def test_python_values_give_the_config_of_the_command_line():
    config = config_of_options(
        {
            "faults": ["kill", "stop"],
            "opt": {"fsync": "off"},
            "time_limit": 30,
            "fault_duration": 2,
            "seed": 7,
            "nodes": None,
        }
    )
    assert config.command() == (
        "capsize run --system raft --faults kill,stop --opt fsync=off --time-limit 30 --fault-duration 2 --seed 7"
    )


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"timelimit": 3}, "did you mean 'time_limit'"),
        ({"nodes": "three"}, "nodes: 'three' has the wrong type"),
        ({"nodes": 0}, "out of range"),
        ({"faults": ["partitoin"]}, "did you mean 'partition'"),
    ],
)
def test_a_wrong_option_raises_before_anything_starts(options, message):
    with pytest.raises(UsageError, match=message):
        api.run(**options)
    assert not Path("store").exists()


def test_unknown_is_neither_valid_nor_invalid_nor_true():
    result = api.Result(exit_code=2)
    assert (result.is_valid, result.is_invalid) == (False, False)
    with pytest.raises(TypeError, match="is_valid"):
        bool(result)
    verdicts = [api.Verdict("test", {Axis.SAFETY: Finding(valid)}) for valid in (True, False, "unknown")]
    assert [verdict.is_valid for verdict in verdicts] == [True, False, False]


def test_check_returns_what_the_command_prints(capfd, monkeypatch):
    monkeypatch.setenv("GITHUB_STEP_SUMMARY", "step.md")
    files = history("good.edn", 1), history("bad.edn", 2)
    assert api.check(files[0]).is_valid
    result = api.check(*files, junit="junit.xml")
    assert result.is_invalid
    assert result.verdict is result.verdicts[Path("bad.edn")]
    assert "<failure" in Path("junit.xml").read_text()
    assert capfd.readouterr() == ("", "")
    assert not Path("step.md").exists()
    assert invoke(["check", *files, "--json"]) == result.exit_code
    assert json.loads(capfd.readouterr().out) == json.loads(json.dumps(result.to_json()))


def test_check_raises_for_a_file_that_it_cannot_read():
    Path("cut.edn").write_text("{:process 0 :type")
    with pytest.raises(HistoryError):
        api.check(history("good.edn", 1), "cut.edn")
    with pytest.raises(UsageError, match="no such file"):
        api.check("missing.edn")
    with pytest.raises(UsageError, match="at least one"):
        api.check()


@pytest.mark.slow
def test_a_simulated_failure_is_stored_and_opens_again(capfd):
    trial = ROOT / "tests/golden/trials/quorum.minority.json"
    simulation = api.simulate(trial=trial, mutant="quorum.minority", store="store", workers=1)
    assert simulation.is_invalid
    run = api.open_run()
    assert run.is_invalid
    assert run.folder == simulation.stored.absolute()
    assert simulation.anomalies[run.verdict.anomalies[0].name] == (run.seed,)
    assert any(operation.outcome == "ok" for operation in run.operations())
    operations = run.operations()
    with (run.folder / "history.jsonl").open("a") as history:
        history.write('{"index": 99')  # as a killed run leaves it
    assert run.operations() == operations
    assert capfd.readouterr() == ("", "")
    (run.folder / "verdict.json").unlink()
    with pytest.raises(StoreError, match="no verdict"):
        api.open_run()


@pytest.mark.slow
@pytest.mark.realtime
def test_the_example_of_the_page_runs_and_prints_nothing():
    example = re.search(r"```python\n(.*?)```", (ROOT / "docs/reference/python.md").read_text(), re.DOTALL)[1]
    done = subprocess.run([sys.executable, "-c", example], capture_output=True, text=True, timeout=250)
    expect_verdict(api.open_run().verdict.valid, True, done.stderr)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize("error", [KeyboardInterrupt, ZeroDivisionError])
def test_the_cluster_is_gone_when_an_exception_arrives(error):
    before, started = set(psutil.Process().children(recursive=True)), set()

    class Disturbing(api.Listener):
        def show(self, progress):
            if progress.phase == "load" and not started:
                started.update(set(psutil.Process().children(recursive=True)) - before)
                if error is ZeroDivisionError:
                    raise error
                os.kill(os.getpid(), signal.SIGINT)

    handler = signal.signal(signal.SIGINT, signal.default_int_handler)  # a job in the background ignores it
    try:
        with pytest.raises(error):
            api.run(**SMALL, time_limit=200, listener=Disturbing())
    finally:
        signal.signal(signal.SIGINT, handler)
    assert started
    _, alive = psutil.wait_procs(started, timeout=20)
    assert [process for process in alive if process.status() != psutil.STATUS_ZOMBIE] == []


def test_importing_the_api_loads_no_heavy_library():
    program = "import sys, capsize.api; print(sorted({'numpy', 'click', 'docker', 'rich'} & set(sys.modules)))"
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "[]\n"


def test_the_reference_page_is_up_to_date():
    tool = runpy.run_path(str(ROOT / "tools/api_page.py"))
    assert tool["PAGE"].read_text() == tool["page"](), "run `make pages`"
