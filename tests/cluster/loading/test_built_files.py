"""`build` runs once for each command and setting, and its failure shows the compiler's error."""

import os
import socket
import subprocess
import sys

import pytest

from capsize.cluster.backends.run_manifest import run_manifests
from capsize.cluster.fetch.builds import first_error
from capsize.cluster.fetch.command_scope import command_folder, one_command
from capsize.cluster.loading.find import make
from capsize.errors import AdapterError

BUILD = "rm -f server && echo {option.v} >>log && echo {option.v} >server"


def describe(folder, build=BUILD, files='["server"]'):
    path = folder / "system.toml"
    path.write_text(
        f'name = "kv"\nbuild = "{build}"\nfiles = {files}\n'
        '[node]\ncommand = ["true"]\n[client]\ncommand = ["./client"]\n[options]\nv = "a"\n'
    )
    return str(path)


def prepared(path, value="a"):
    system = make(path, {"v": value})
    system.prepare()
    return system


@pytest.mark.slow
def test_the_workers_of_a_command_share_one_build_and_the_next_command_builds_again(tmp_path):
    path = describe(tmp_path)
    program = f"from capsize.cluster.loading.find import make; make({path!r}, {{}}).prepare()"
    with one_command():
        workers = [subprocess.Popen([sys.executable, "-c", program]) for _ in range(2)]
        assert [worker.wait() for worker in workers] == [0, 0]
        assert [prepared(path, value)._files[0].read_text() for value in "aba"] == ["a\n", "b\n", "a\n"]
        folder = command_folder()
    assert (tmp_path / "log").read_text().split() == ["a", "b"]
    assert not folder.exists()
    assert not [manifest for manifest in run_manifests() if manifest.label in folder.name]
    with one_command():
        prepared(path, "b")
    assert (tmp_path / "log").read_text().split() == ["a", "b", "b"]


@pytest.mark.parametrize(("build", "files"), [(BUILD, "[]"), (f"{BUILD} && cp server client", '["server"]')])
def test_what_runs_in_the_folder_is_built_again_after_another_setting(tmp_path, build, files):
    with one_command():
        for value in "aabaa":
            prepared(describe(tmp_path, build, files), value)
    assert (tmp_path / "log").read_text().split() == ["a", "b", "a"]


def test_another_command_may_clean_the_folder_during_a_run(tmp_path):
    system = prepared(describe(tmp_path, "echo built >server"))
    (tmp_path / "server").unlink()
    assert system._files[0].read_text() == "built\n"


def test_an_error_on_stdout_is_shown_although_stderr_has_warnings(tmp_path):
    with pytest.raises(AdapterError, match=r"exit code 3: Kv\.java:3: error: no term"):
        prepared(describe(tmp_path, "echo old JDK >&2; echo Kv.java:3: error: no term; seq 20 >&2; exit 3"))


@pytest.mark.parametrize(
    "error",
    [
        "./main.go:7:2: undefined: trem",
        "error[E0425]: cannot find value `trem` in this scope",
        "[ERROR] /src/Kv.java:[7,2] cannot find symbol",
        "kv.c:1:10: fatal error: raft.h: No such file or directory",
        "kv.ts(7,2): error TS2304: Cannot find name 'trem'.",
        "#8 0.31 kv.c:(.text+0x5): undefined reference to `vote'",
    ],
)
def test_the_first_error_of_a_compiler_is_found_among_warnings_and_summaries(error):
    before = "Compiling quick-error v1.2\nkv.c:2:1: warning: unused variable\n"
    assert first_error(f"{before}\x1b[91m{error}\n" + "error: aborting\n" * 20).startswith(error)


@pytest.mark.parametrize(
    ("step", "quoted"),
    [
        ("#7 0.21 make: *** No rule to make target 'kv'.  Stop.\n", "make: *** No rule to make target 'kv'.  Stop."),
        ("", 'process "/bin/sh -c make" did not complete successfully: exit code: 2'),
    ],
)
def test_only_the_failed_step_of_buildkit_is_quoted(step, quoted):
    before = "#4 ERROR: no cache to import\n#6 0.10 checking for zlib... not found\n#6 DONE 0.2s\n#7 [3/3] RUN make\n"
    failure = '#7 ERROR: process "/bin/sh -c make" did not complete successfully: exit code: 2\n'
    assert first_error(before + step + failure + "   3 | >>> RUN make\n" * 9) == quoted


def test_a_folder_of_files_may_have_a_socket_and_a_pipe(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # the path of a socket must be short
    (tmp_path / "app").mkdir()
    (tmp_path / "app" / "server").write_text("a")
    os.mkfifo("app/pipe")
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind("app/dev.sock")
    system = prepared(describe(tmp_path, build="true", files='["app"]'))
    assert [path.name for path in system._files[0].iterdir()] == ["server"]


@pytest.mark.parametrize("piped", [b"y\n", b""])
def test_a_build_gets_piped_input_but_never_waits_for_it(tmp_path, piped):
    path = describe(tmp_path, build="read answer; echo $answer >server")
    program = f"from capsize.adapter import from_toml; from_toml({path!r})().prepare()"
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, bufsize=0) as process:
        process.stdin.write(piped)
        assert process.wait(120) == 0
    assert (tmp_path / "server").read_bytes() == (piped or b"\n")
