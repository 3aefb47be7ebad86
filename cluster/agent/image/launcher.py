"""The program that runs a command in the files of an image. It takes an action, and the settings as JSON.

    start     starts the server in new namespaces, and stays its parent to apply the restart policy
    exec      runs a command beside the running server, like `docker exec`
    update    adds what jobs have written since the start to the volumes

The mount namespace ends with the server, so nothing keeps the node's disk busy afterwards.
"""
# ruff: noqa: PTH101, PTH112, PTH116, PTH123, PTH207, PTH208, T201 (paths are strings; stdout is the log)

from __future__ import annotations

import contextlib
import glob
import json
import os
import resource
import select
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from typing import Any, NoReturn

from capsize.cluster.agent.host import libc, read_text, use_private_mounts, write_text
from capsize.cluster.agent.image.restarts import STARTED_AFTER_S, RestartPolicy
from capsize.cluster.agent.image.root import PID_FILE, add_prepared, fill_volumes, mount_proc, mount_root, sync_tree
from capsize.cluster.agent.image.signals import FOR_THE_SERVER, Signals
from capsize.cluster.agent.image.user import User

CLONE_NEWUTS, CLONE_NEWPID = 0x04000000, 0x20000000
PR_CAPBSET_DROP = 24
AGENTS_CAPABILITIES = {"NET_ADMIN": 12, "SYS_PTRACE": 19, "SYS_ADMIN": 21}
CANNOT_START = 127


def main() -> None:
    action, settings, *first_start = sys.argv[1:]
    launch = json.loads(settings)
    if first_start:
        launch["argv"] += first_start
    {"start": start, "exec": execute, "update": update}[action](launch)


def start(launch: dict[str, Any]) -> None:
    signals = Signals(launch["stop_signal"])
    pass_on_clock(launch)
    policy, own_pids = RestartPolicy(**launch["restart"]), can_have_own_pids()
    while True:
        began = os.times().elapsed  # no clock fault changes it
        code = run_server(launch, signals, own_pids=own_pids)
        ran_s = os.times().elapsed - began
        if signals.must_stop:
            break
        if code == 0 and ran_s < STARTED_AFTER_S:
            print("capsize: a container ends with its command, so the server must stay in the foreground")
        delay_s = policy.delay_s(code, ran_s)
        if delay_s is None:
            break
        with open(launch["exits"], "a") as exits:
            print(code, file=exits)
        select.select([], [], [], delay_s)  # libfaketime can break time.sleep
        if signals.must_stop:
            break
        print(f"INFO capsize: the server ended with code {code}, and is restarted")
    if code < 0:
        with contextlib.suppress(OSError):  # SIGKILL has no handler
            signal.signal(-code, signal.SIG_DFL)
        os.kill(os.getpid(), -code)
    sys.exit(code)


def execute(launch: dict[str, Any]) -> None:
    try:
        pid = read_text(pid_file(launch))
        for handle in [os.open(f"/proc/{pid}/ns/{name}", os.O_RDONLY) for name in ("pid", "uts", "mnt")]:
            libc("setns", handle, 0)
    except OSError:
        sys.exit("the server does not run")

    def run() -> None:
        signal.alarm(launch["timeout_s"])
        become(launch, launch["argv"])

    sys.exit(wait_for(fork(run)))


def update(launch: dict[str, Any]) -> None:
    for volume in launch["mounts"].values():
        if "begins" in volume and os.path.isdir(volume["prepared"]) and os.path.isdir(volume["source"]):
            add_prepared(volume["prepared"], volume["source"], "--no-clobber")
            with contextlib.suppress(FileNotFoundError):  # the server has removed one of its own files
                sync_tree(volume["source"])


def run_server(launch: dict[str, Any], signals: Signals, *, own_pids: bool) -> int:
    """Run the server once; return its exit code, or the negative number of the signal that ended it."""
    mounted, mounting = os.pipe()

    def contained() -> None:
        signals.enter_server()
        make_container(launch, own_pids=own_pids)
        os.close(mounting)
        if not launch["reaper"]:
            become(launch, launch["argv"])
        code = wait_for(fork(lambda: become(launch, launch["argv"])))
        sys.exit(code if code >= 0 else 128 - code)

    signals.server = None
    signals.server = pid = fork(contained, own_pids=own_pids)
    os.close(mounting)
    os.read(mounted, 1)
    os.close(mounted)
    write_text(pid_file(launch), str(pid))
    return wait_for(pid)


def make_container(launch: dict[str, Any], *, own_pids: bool) -> None:
    """Give this process the server's mounts and host name, and run `node.init` if there is no data."""
    use_private_mounts()
    libc("unshare", CLONE_NEWUTS)
    socket.sethostname(launch["hostname"])
    user = User(launch["root"], launch["user"], launch["groups"])
    is_new = not os.listdir(launch["data"])
    for path in (1, 2, *launch["owned"]):  # the server may open /dev/stdout
        if os.stat(path).st_uid != user.uid:
            os.chown(path, user.uid, user.gid)
    fill_volumes(launch, (user.uid, user.gid))
    mount_root(launch, own_pids=own_pids)
    if launch["open_stdin"]:
        reading, writing = os.pipe()
        os.dup2(reading, 0)
        os.set_inheritable(writing, True)
    if launch["init"] and is_new:
        if code := wait_for(fork(lambda: become(launch, launch["init"]))):
            sys.exit(code)
        sync_tree(launch["data"])


def become(launch: dict[str, Any], argv: list[str]) -> NoReturn:
    """Replace this process by a program of the image, with the container's user, limits and environment."""
    user = User(launch["root"], launch["user"], launch["groups"])
    for name, soft, hard in launch["limits"]:
        limit(getattr(resource, "RLIMIT_" + name.upper()), soft, hard)
    for name in AGENTS_CAPABILITIES.keys() - launch["capabilities"]:
        libc("prctl", PR_CAPBSET_DROP, AGENTS_CAPABILITIES[name], 0, 0, 0)
    for number in (*FOR_THE_SERVER, signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores the last two
        signal.signal(number, signal.SIG_DFL)
    os.chroot(launch["root"])
    os.chdir(launch["cwd"])
    os.setgroups(user.groups)
    os.setgid(user.gid)
    os.setuid(user.uid)
    env = {"HOME": user.home, **launch["env"]}
    if not shutil.which(argv[0], path=env["PATH"]):
        argv = [*launch["entrypoint"], *argv]
    try:
        os.execve(shutil.which(argv[0], path=env["PATH"]) or argv[0], argv, env)
    except OSError as error:
        sys.exit(f"{argv[0]} could not be started in the image: {error.strerror}")


def pass_on_clock(launch: dict[str, Any]) -> None:
    """Let the server read the same shifted clock as this process, if the agent has prepared one."""
    if "FAKETIME_TIMESTAMP_FILE" not in os.environ:
        return
    env = launch["env"]
    env.update({name: value for name, value in os.environ.items() if name.startswith(("FAKETIME_", "NO_FAKE_"))})
    env["LD_PRELOAD"] = f"{os.environ['LD_PRELOAD']} {env.get('LD_PRELOAD', '')}".strip()
    launch["mounts"][launch["work"]] = {"source": launch["work"]}
    for path in glob.glob(f"/dev/shm/*faketime_*_{os.getpid()}"):
        os.chmod(path, 0o666)  # the server may have another user


def can_have_own_pids() -> bool:
    """Return whether the server can be process 1. A rootless engine allows no second /proc."""

    def probe() -> None:
        try:
            use_private_mounts()
            mount_proc("/proc")
        except OSError:
            sys.exit(1)

    return wait_for(fork(probe)) == 0


def fork(child: Callable[[], None], *, own_pids: bool = False) -> int:
    """Call `child` in a new process, and return its pid. With `own_pids`, it is the first one of a new namespace."""
    if own_pids:
        libc("unshare", CLONE_NEWPID)
    pid = os.fork()
    if pid:
        if own_pids:
            with open("/proc/self/ns/pid") as namespace:
                libc("setns", namespace.fileno(), 0)
        return pid
    try:
        child()
    except (OSError, subprocess.CalledProcessError, SystemExit) as error:
        if isinstance(error, SystemExit) and isinstance(error.code, int):
            os._exit(error.code)
        print(error)
        os._exit(CANNOT_START)
    os._exit(0)


def wait_for(pid: int) -> int:
    """Wait for a child, and reap orphans meanwhile; return its exit code, or the negative number of its signal."""
    while True:
        ended, status = os.wait()
        if ended == pid:
            return -os.WTERMSIG(status) if os.WIFSIGNALED(status) else os.WEXITSTATUS(status)


def pid_file(launch: dict[str, Any]) -> str:
    return f"{launch['work']}/{PID_FILE}"


def limit(which: int, soft: int, hard: int) -> None:
    """Set a resource limit, or the highest allowed one if the hard limit cannot be raised."""
    try:
        resource.setrlimit(which, (soft, hard))
    except (ValueError, OSError):
        highest = resource.getrlimit(which)[1]
        resource.setrlimit(which, (highest if soft < 0 or soft > highest >= 0 else soft, highest))
