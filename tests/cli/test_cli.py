"""The command line: every mistake of a user gives one error line and the right exit code."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.cli.commands import COMMANDS, command_line
from capsize.cli.progress import Progress, line
from capsize.cluster.fetch.announce import announced
from capsize.config import RunConfig
from capsize.history.store import write_json
from capsize.history.verdict import most_severe_code
from capsize.run.campaign import matrix
from capsize.test.output.progress_listener import RunProgress
from capsize.text.progress_lines import backend_line, left_out_line, warning


@pytest.mark.parametrize(
    ("words", "code", "told"),
    [
        ("run --system rft", 254, "--system: unknown system 'rft'; did you mean 'raft'? See `capsize list systems`."),
        ("run --workload regster", 254, "--workload: unknown workload 'regster'; did you mean 'register'?"),
        ("run --faults partitoin", 254, "--faults: unknown fault 'partitoin'; did you mean 'partition'?"),
        ("run --faults ,", 254, "--faults: no fault given"),
        ("run --faults none,kill", 254, "'none' cannot be combined"),
        ("run --faults default,kill", 254, "'default' cannot be combined"),
        ("run --fautls kill", 254, "--fautls: unknown option; did you mean --faults?"),
        ("run --nodes 0", 254, "--nodes: 0 is out of range; expected 1 to 99"),
        ("run --nodes five", 254, "--nodes: 'five' is not a whole number"),
        ("run --time-limit nan", 254, "--time-limit: nan is out of range"),
        ("run --rate -3", 254, "--rate: -3 is out of range"),
        ("run --seed -1", 254, "--seed: -1 is out of range"),
        ("run --backend dokcer", 254, "--backend: unknown backend 'dokcer'"),
        ("run --opt fsync", 254, "--opt: 'fsync' is not an option; expected key=value"),
        ("run --opt a=1 --opt a=2", 254, "--opt: a is given twice"),
        ("run --opt fsnyc=off", 254, "did you mean 'fsync'"),
        ("run --opt mutant=no.such.bug", 254, "no.such.bug"),
        ("run --name ../x", 254, "--name: '../x' is not a folder name"),
        ("run --schedule /no/such.json", 254, "--schedule: /no/such.json: there is no such file"),
        ("run --seed abc", 254, "--seed: 'abc' is not a whole number"),
        ("run -r fast", 254, "--rate: 'fast' is not a number"),
        ("simulate --runs 0", 254, "--runs: 0 is out of range; expected 1 to 1000000"),
        ("run --quorum keep --faults kill-all", 254, "--quorum: keep and --faults kill-all exclude each other"),
        ("run --quorum keep --faults kill,lose-quorum", 254, "keep and --faults lose-quorum exclude each other"),
        ("run --quiet-start 20 --time-limit 20 --backend local", 254, "--quiet-start: 20 s leaves no time for faults"),
        ("replay nowhere --accept 5/3 --shrink", 254, "--accept: 5/3 is impossible"),
        ("replay nowhere --accept 2/3", 254, "--accept: works only with --shrink"),
        ("run --system nowhere.toml", 254, "--system: nowhere.toml: there is no such file"),
        ("trace --scenario first_election --html /dev/null/x.html --index 1", 255, "x.html: cannot write the file"),
        ("replay nowhere", 254, "nowhere: there is no such run"),
        ("trace nowhere", 254, "nowhere: there is no such run"),
        ("trace /", 254, "/: this is no run, it has no run.json"),
        ("mutants --profile foo", 254, "--profile: works only with real runs; add --backend docker or local"),
        ("mutants --backend local --scenario x", 254, "--script: works only with the simulator"),
        ("mutants --backend ssh", 254, "--backend: cannot score mutants on 'ssh'"),
        ("run leftover", 254, "leftover"),
        ("rnu", 254, "unknown command 'rnu'; did you mean 'run'?"),
        ("list faluts", 254, "did you mean 'faults'"),
        ("campaign --system raft,etcd --opt mutant=a", 254, "etcd has no option 'mutant'; for one system of several: "),
        ("campaign --system raft,etcd --opt nats.a=b", 254, "--opt: unknown option of raft 'nats.a'"),
        ("campaign --runs 0", 254, "--runs: 0 is out of range"),
        ("campaign --workload register,kvv", 254, "did you mean 'kv'"),
        ("campaign --faults kill --faults kil", 254, "did you mean 'kill'"),
    ],
)
def test_bad_input_is_one_line_on_stderr_and_nothing_on_stdout(
    words: str, code: int, told: str, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    place = ["--store", str(tmp_path / "store")] if words.split()[0] in ("run", "campaign", "list") else []
    assert invoke([*words.split(), *place]) == code
    out, err = capsys.readouterr()
    assert out == ""
    assert err.startswith("capsize: ")
    assert err.count("\n") == 1
    assert told in err
    assert "Traceback" not in err
    assert not (tmp_path / "store").exists() or not any((tmp_path / "store").rglob("*.json"))


def test_a_missing_docker_engine_is_reported_before_anything_is_created(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/nowhere.sock")
    assert invoke(["run", "--backend", "docker", "--store", str(tmp_path / "store")]) == 255
    err = capsys.readouterr().err
    assert err.count("\n") == 1
    assert "--backend local" in err


@pytest.mark.slow
def test_an_invalid_engine_address_is_one_line(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("DOCKER_HOST", "tcp://garbage:99999")
    assert invoke(["run", "--backend", "docker", "--store", str(tmp_path / "store")]) == 255
    err = capsys.readouterr().err
    assert err.count("\n") == 1
    assert re.search(r"no Docker engine.*tcp://garbage:99999.*Port out of range 0-65535", err)


def test_an_unwritable_store_is_reported(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    assert invoke(["run", "--backend", "local", "--store", str(tmp_path / "file" / "store")]) == 255
    assert "choose another folder with --store" in capsys.readouterr().err


def test_help_names_every_command_without_loading_what_commands_need() -> None:
    heavy = ("numpy", "numba", "docker", "paramiko", "networkx", "jinja2", "starlette")
    script = (
        "import sys\nfrom capsize.cli import main\ntry:\n    main(['--help'])\n"
        f"finally:\n    print('LOADED', [name for name in {heavy!r} if name in sys.modules])"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=False)
    assert all(word in done.stdout for word in ("run", "campaign", "check", "list", "cleanup"))
    assert "LOADED []" in done.stdout, done.stdout[-300:]


def test_without_words_the_help_is_shown(capsys: pytest.CaptureFixture[str]) -> None:
    from capsize.cli import main

    with pytest.raises(SystemExit) as left:
        main([])
    assert left.value.code == 0
    assert "Usage" in capsys.readouterr().out


def test_the_lists_are_readable_by_people_and_programs(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    assert invoke(["list"]) == 0
    text = capsys.readouterr().out
    assert all(word in text for word in ("raft", "register", "lost-tail", "pause-disk", "cas-register"))
    assert invoke(["list", "faults", "--json"]) == 0
    rows = json.loads(capsys.readouterr().out)
    assert {"kill-leader", "partition", "pause-disk"} <= {row["name"] for row in rows["faults"]}
    assert invoke(["list", "mutants"]) == 0
    (line,) = [row for row in capsys.readouterr().out.splitlines() if row.startswith("dedup.none ")]
    assert line.endswith("a retried command is applied again  (shows with --opt retries=1)")
    folder = tmp_path / "register" / "20261123T101502Z-s7"
    folder.mkdir(parents=True)
    write_json(folder / "run.json", {"repeat": "capsize run --seed 7"})
    (tmp_path / "register" / "20261123T101503Z-s8").mkdir()
    assert invoke(["list", "runs", "--store", str(tmp_path)]) == 0
    assert capsys.readouterr().out == f"{folder}  not judged  (capsize run --seed 7)\n"


def test_an_error_of_our_own_keeps_its_traceback_and_never_exits_1(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def broken(*args: object, **settings: object) -> None:
        raise AssertionError("ours")

    monkeypatch.setattr("capsize.cli.commands.listing._shelf", broken)
    assert invoke(["list", "faults"]) == 255
    assert "AssertionError: ours" in capsys.readouterr().err


def test_an_option_goes_to_the_one_system_it_names_or_to_all() -> None:
    base = RunConfig(seed=1, faults=(), options={"raft.fsync": "off", "raft.trace": "off"})
    configs = matrix(base, systems=["raft", "etcd"], workloads=["register"], faults=[()], runs=1)
    assert [dict(config.options) for config in configs] == [{"fsync": "off", "trace": "off"}, {}]
    assert "--opt fsync=off --opt trace=off" in configs[0].command()
    base = RunConfig(seed=1, faults=(), options={"version": "3.5.1", "etcd.version": "3.5.0"})
    (config,) = matrix(base, systems=["etcd"], workloads=["register"], faults=[()], runs=1)
    assert dict(config.options) == {"version": "3.5.0"}


def test_the_gravest_of_several_runs_decides() -> None:
    assert most_severe_code([0, 2, 0], 3) == 2
    assert most_severe_code([2, 1, 255], 3) == 1
    assert most_severe_code([0, 255, 2], 3) == 255
    assert most_severe_code([], 0) == 0
    assert most_severe_code([0, 0], 5) == 2


def test_progress_is_plain_lines_without_a_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    with Progress() as progress:
        for second in range(12):
            progress.show(RunProgress(second, 20, "load", {"ok": 10 * second, "info": 1}, "n2", 4, ("kill-leader n3",)))
        progress.log(warning("something"))
    out, err = capsys.readouterr()
    assert out == ""
    lines = err.splitlines()
    assert len(lines) == 3
    assert "testing · 5/20 s · 50 ok, 0 refused, 1 unanswered · leader n2 term 4 · faults: kill-leader n3" in lines[0]


def test_the_runs_of_a_campaign_tell_their_place_once(capsys: pytest.CaptureFixture[str]) -> None:
    with Progress() as progress:
        for number in range(2):
            for text in (backend_line("local"), left_out_line("pause-disk"), f"run {number}", warning("something")):
                progress.log(text)
    told = capsys.readouterr().err.splitlines()
    assert told[:4] == ["backend   local", "left out  pause-disk", "run 0", "warning   something"]
    assert told[4:] == ["run 1", "warning   something"]


def test_quiet_leaves_only_warnings(capsys: pytest.CaptureFixture[str]) -> None:
    with Progress(quiet=True) as progress:
        progress.show(RunProgress(9, 20, "load", {}, None, None, ()))
        progress.log("cluster   5 nodes")
        progress.log(warning("something"))
    assert capsys.readouterr().err == "warning   something\n"


def test_the_progress_line_reports_a_missing_leader() -> None:
    assert "no leader" in line(RunProgress(3, 20, "load", {"ok": 1}, None, None, ()))
    assert line(RunProgress(3, 20, "load", {"ok": 1}, "n2", None, ())).endswith("leader n2")
    without_status = RunProgress(3, 20, "load", {"ok": 1}, None, None, (), reports_leader=False)
    assert line(without_status).endswith("1 ok, 0 refused, 0 unanswered")


def test_what_takes_long_is_shown_without_a_run(capsys: pytest.CaptureFixture[str]) -> None:
    with Progress(), announced("restart: a check of the doctor", word="waiting"):
        pass
    with announced("nobody watches"):
        pass
    assert capsys.readouterr().err == "waiting   restart: a check of the doctor\n"


def test_the_progress_line_says_what_it_waits_for() -> None:
    waiting = RunProgress(33, 20, "final reads", {"ok": 1}, "n2", None, (), "56 answers from n1, n3")
    assert line(waiting).endswith("leader n2 · waiting for 56 answers from n1, n3")


def test_the_list_of_commands_says_what_their_own_help_says() -> None:
    for name, summary in COMMANDS.items():
        assert command_line.get_command(None, name).help.startswith(summary)
