"""The stages of `.ci/run`. It runs in a copy, in which stand-ins record the commands that would do the work."""

import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="the script is for Debian")]

ROOT = Path(__file__).resolve().parents[1]
RECORDS = """#!/bin/sh
line="$(basename "$0") $*"
echo "$line" >>"$CALLS"
case "$line;" in *"$FAILS"*) exit 3;; esac
"""
WORK = {
    "lint": ["make docs lint", "make --keep-going lint-ruff lint-imports", "actionlint"],
    "fast": ["make test\n"],
    "promises": ["make promises"],
    "engines": ["stand-in.sh run rootless-podman", "stand-in.sh run current"],
    "images": ["stand-in.sh enter current", "make test-slow JOBS=1 ARGS=tests/cluster/containers/test_real_systems.py"],
    "share": ["make test-share"],
    "real": ["make real-round"],
    "computing": ["make computing-round"],
    "alone": ["make alone-round"],
}
"""For each stage, a part of each of its commands."""


@pytest.fixture
def ci(tmp_path):
    def write(name, text=RECORDS):
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    for name in ("make", "docker", "apt-get", "micromamba", "cc", "javac", "mine"):
        write(f"bin/{name}")
    for name in ("stand-in.sh", "current-engine.sh"):
        write(f".ci/{name}")
    for name in (".venv/bin/python", ".venv/bin/capsize", "cluster/backends/image/base.sh"):
        write(name)
    write("bin/sudo", '#!/bin/sh\nexec "$@"\n')
    write("bin/docker-compose", "#!/bin/sh\necho 2.0\n")
    write(".python-version", "3.99\n")
    for name in ("actionlint/bin/actionlint", "actionlint/complete", "python3.99/complete"):
        write(f"capsize-ci/{name}")
    script = shutil.copy(ROOT / ".ci" / "run", tmp_path / ".ci")

    def run(*words, fails="nothing fails"):
        calls = tmp_path / "calls"
        calls.write_text("")
        env = {"PATH": f"{tmp_path}/bin:{os.defpath}", "XDG_CACHE_HOME": tmp_path, "CALLS": calls, "FAILS": fails}
        done = subprocess.run([script, *words], env=env, capture_output=True, text=True, timeout=120, check=False)
        return done, calls.read_text().replace(" --no-print-directory", "")

    return run


def work_in(calls):
    return Counter({part: calls.count(part) for parts in WORK.values() for part in parts if part in calls})


def test_without_arguments_all_work_is_done_once(ci):
    done, calls = ci()
    assert done.returncode == 0, done.stderr
    assert work_in(calls) == Counter(part for parts in WORK.values() for part in parts)
    assert calls.count("stand-in.sh start current") == 1


@pytest.mark.parametrize("stages", [*WORK, "real,fast"])
def test_a_stage_does_only_its_own_work_and_prepares_what_it_needs(ci, stages):
    done, calls = ci("--stage", stages)
    assert done.returncode == 0, done.stderr
    assert work_in(calls) == Counter(part for stage in stages.split(",") for part in WORK[stage])
    assert ("docker info" in calls) == (stages != "lint")
    assert ("stand-in.sh start current" in calls) == ("current-engine.sh" in calls) == (stages in ("engines", "images"))
    assert "python3.99/bin/python3 .venv/.dev" in calls


@pytest.mark.parametrize(
    ("stage", "fails"),
    [
        ("lint", "docs lint"),
        ("fast", "directory test;"),
        ("promises", "directory promises"),
        ("engines", "run current"),
        ("images", "test-slow JOBS=1 ARGS=tests/cluster/containers/test_real"),
        ("images", "enter current"),
        ("share", "test-share"),
        ("real", "real-round"),
        ("computing", "computing-round"),
        ("alone", "alone-round"),
    ],
)
def test_a_failure_names_its_stage_and_the_others_still_run(ci, stage, fails):
    done, calls = ci(fails=fails)
    assert done.returncode == 1
    assert set(re.findall(r"^failed in the stage (\w+)", done.stdout, re.MULTILINE)) == {stage}
    assert len(work_in(calls)) == sum(map(len, WORK.values()))


def test_a_command_runs_on_the_prepared_machine_and_gives_its_exit_code(ci):
    done, calls = ci("mine", "lint", fails="mine lint")
    assert (done.returncode, work_in(calls)) == (3, Counter())
    assert calls.index("docker info") < calls.index("mine lint")


@pytest.mark.parametrize("words", [["--stage"], ["--stage", "lint,fats"]])
def test_without_a_known_stage_nothing_runs_and_the_stages_are_listed(ci, words):
    done, calls = ci(*words)
    assert (done.returncode, calls) == (2, "")
    assert re.findall(r"^(\w+)  ", done.stdout + done.stderr, re.MULTILINE) == list(WORK)
