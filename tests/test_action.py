"""The GitHub action: its script, run as GitHub runs it."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).resolve().parents[1]
CAPSIZE = f"""#!{sys.executable}
import json, os, sys
print(json.dumps([os.getppid()] if "parent" in sys.argv else sys.argv[1:]))
sys.exit(1 if "invalid" in sys.argv else 0)
"""
STEPS = yaml.safe_load((ROOT / "action.yml").read_text())["runs"]["steps"]


def execute(name: str, folder: Path, context: dict[str, str], **variables: str) -> subprocess.CompletedProcess[str]:
    """Run the step with this id in `folder`, which is also RUNNER_TEMP."""
    (step,) = (step for step in STEPS if step.get("id") == name)
    assert step["shell"] == "bash"
    for variable, text in step["env"].items():
        variables[variable] = re.sub(r"\$\{\{ *(.*?) *\}\}", lambda match: context[match[1]], text)
    environment = {**os.environ, **variables, "RUNNER_TEMP": str(folder)}
    argv = ["bash", "-eo", "pipefail", "-c", step["run"]]
    return subprocess.run(argv, cwd=folder, env=environment, capture_output=True, text=True, check=False)


def run_step(
    folder: Path, run: str, artifact: str = "", index: int = 0, node_data: str = "false"
) -> tuple[subprocess.CompletedProcess[str], dict[str, str]]:
    """Carry out the step that starts capsize, a program that prints its arguments; return its end and its outputs."""
    context = {"inputs.run": run, "inputs.artifact": artifact, "github.job": "test", "strategy.job-index": str(index)}
    context["inputs.node-data"] = node_data
    programs, outputs = folder / "capsize" / "bin", folder / "outputs"
    programs.mkdir(parents=True)
    (programs / "python").symlink_to(Path(sys.executable).resolve())
    (programs / "capsize").write_text(CAPSIZE)
    (programs / "capsize").chmod(0o755)
    outputs.touch()
    (programs.parent / "environment").touch()
    path = f"{programs}{os.pathsep}{os.environ['PATH']}"
    done = execute("capsize", folder, context, PATH=path, GITHUB_OUTPUT=str(outputs))
    assert STEPS[-1]["with"]["name"] == "${{ steps.capsize.outputs.artifact }}"
    assert STEPS[-1]["with"]["path"] == "${{ steps.capsize.outputs.paths }}"
    written = re.fullmatch(r"artifact=(?P<artifact>.*)\npaths<<(.+)\n(?P<paths>(?s:.*))\n\2\n", outputs.read_text())
    return done, written.groupdict() if written else {}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("run", "words"),
    [
        ("run", ["run"]),
        ("run --bin 'python3 raft.py' --nodes 3", ["run", "--bin", "python3 raft.py", "--nodes", "3"]),
        ('run --opt "flags=--a --b"\n  --faults none\n', ["run", "--opt", "flags=--a --b", "--faults", "none"]),
        ("run --name $(id) --opt a=*", ["run", "--name", "$(id)", "--opt", "a=*"]),
    ],
)
def test_arguments_are_split_as_quoted_and_nothing_is_expanded(tmp_path: Path, run: str, words: list[str]) -> None:
    done, _ = run_step(tmp_path / "job", run)
    assert json.loads(done.stdout) == words, done.stderr


def test_the_job_ends_with_the_verdicts_exit_code_and_a_quote_that_is_left_open_is_named(tmp_path: Path) -> None:
    assert run_step(tmp_path / "one", "run invalid")[0].returncode == 1
    done, _ = run_step(tmp_path / "two", "run --bin 'python3 raft.py")
    assert done.returncode != 0
    assert re.match(r"capsize: .*input 'run'.*quoted.*No closing quotation", done.stderr)


@pytest.mark.slow
def test_jobs_of_a_matrix_and_steps_of_a_job_have_artifacts_of_their_own(tmp_path: Path) -> None:
    names = [run_step(tmp_path / str(number), "run", index=number // 2)[1]["artifact"] for number in range(4)]
    assert len(set(names)) == 4
    assert [name.rpartition("-")[0] for name in names] == ["capsize-test-0"] * 2 + ["capsize-test-1"] * 2
    assert run_step(tmp_path / "named", "run", artifact="mine")[1]["artifact"] == "mine"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("run", "store"), [("run", "store"), ("run --store 'my runs'", "my runs"), ("hunt --store=a", "a")]
)
def test_the_artifact_is_the_store_that_the_command_names(tmp_path: Path, run: str, store: str) -> None:
    assert run_step(tmp_path / "job", run)[1]["paths"].splitlines()[0] == str(tmp_path / "job" / store)
    assert STEPS[-1]["with"]["include-hidden-files"] is True


@pytest.mark.slow
def test_the_nodes_data_is_uploaded_only_if_asked_for(tmp_path: Path) -> None:
    assert f"!{tmp_path}/a/store/**/data/*.tar.gz" in run_step(tmp_path / "a", "run")[1]["paths"].splitlines()
    assert "data/" not in run_step(tmp_path / "b", "run", node_data="true")[1]["paths"]


def test_capsize_is_the_process_of_the_step_and_so_gets_its_signals(tmp_path: Path) -> None:
    assert json.loads(run_step(tmp_path / "job", "parent")[0].stdout) == [os.getpid()]


PYTHON = """#!/bin/sh
lib="${0%/bin/*}/lib"
built_for="${BUILT_FOR:-$lib}"
[ "$built_for" = "$lib" ] || [ "${LD_LIBRARY_PATH%%:*}" = "$lib" ] || { echo "no libpython" >&2; exit 127; }
[ "$2" = venv ] || { echo "$built_for"; exit; }
mkdir -p "$3/bin"
ln -s /bin/echo "$3/bin/python"
printf '#!/bin/sh\\necho "$LD_LIBRARY_PATH $1"\\n' > "$3/bin/capsize"
chmod +x "$3/bin/capsize"
"""
"""A Python with a fixed path to its library. In its environments, `python` and `capsize` print what they get."""


@pytest.mark.parametrize("built_for", ["", "/opt/hostedtoolcache/Python/lib"], ids=["in its place", "moved"])
def test_the_job_gets_the_command_capsize_and_keeps_its_own_python(tmp_path: Path, built_for: str) -> None:
    assert STEPS[0]["with"]["update-environment"] is False
    python, lib = tmp_path / "tool cache" / "bin" / "python", tmp_path / "tool cache" / "lib"
    python.parent.mkdir(parents=True)
    lib.mkdir()
    python.write_text(PYTHON)
    python.chmod(0o755)
    context = {"steps.python.outputs.python-path": str(python), "inputs.packages": "grpcio redis==5.*"}
    variables = {"GITHUB_PATH": str(tmp_path / "path"), "GITHUB_ACTION_PATH": "/action", "BUILT_FOR": built_for}
    done = execute("install", tmp_path, context, **variables)
    assert " -c /action/constraints.txt /action\n" in done.stdout, done.stderr
    assert done.stdout.endswith(" grpcio redis==5.*\n"), done.stderr
    (added,) = (tmp_path / "path").read_text().splitlines()
    (command,) = Path(added).iterdir()
    assert command.name == "capsize"
    printed = subprocess.check_output([command, "run"], env=os.environ | {"LD_LIBRARY_PATH": "/own"}, text=True)
    assert printed == (f"{lib}:/own run\n" if built_for else "/own run\n")
