"""Prints what a process sees of its container and of the service `first`, then tells callers their addresses."""

import json
import os
import re
import resource
import socket
import subprocess
import sys
from pathlib import Path


def output_of(command):
    return subprocess.run(command, shell=True, capture_output=True, text=True, check=False).stdout


def file_facts(path):
    status = path.stat()
    return [status.st_uid, status.st_gid, oct(status.st_mode), path.read_text() if path.is_file() else None]


def ask_first(host):
    with socket.create_connection((host, 7000), 30) as connection:
        return [connection.getpeername()[0], connection.recv(100).decode()]


FILES = ("/keys", "/keys/key", "/token/token", "/run/secrets/word", "/etc/inline.conf", "/var/log/apt", "/scratch")
is_first = sys.argv[1] == "first"
if is_first:
    Path("/token/token").write_text("of first")
seen = {
    "argv": sys.argv,
    "env": dict(os.environ),
    "is process 1": os.getpid() == 1,
    "processes": sum(path.name.isdigit() for path in Path("/proc").iterdir()) if not is_first else None,
    "user": [os.getuid(), os.getgid(), sorted(os.getgroups())],
    "rights": re.findall(r"(?:CapEff|CapBnd|Umask|SigIgn|SigBlk):.*", Path("/proc/self/status").read_text()),
    "cwd": str(Path.cwd()),
    "names": [output_of(f"hostname {flag}").split()[0] for flag in ("", "-f", "-i", "-I")],
    "hosts": [socket.gethostbyname(name) for name in ("first", "seed", "db.lab", "localhost")],
    "first": None if is_first else [ask_first("seed"), ask_first("198.51.100.11")],
    "files": {name: file_facts(Path(name)) for name in FILES if Path(name).exists()},
    "writable": [name for name in ("/tmp", "/keys", "/token", "/scratch", "/look.py") if os.access(name, os.W_OK)],
    "open files": resource.getrlimit(resource.RLIMIT_NOFILE),
    "shared memory": output_of("df --output=size /dev/shm"),
    "backlog": Path("/proc/sys/net/core/somaxconn").read_text(),
}
sys.stdout.write(f"SEEN {json.dumps(seen)} END\n")
sys.stdout.flush()
with socket.create_server((socket.gethostname(), 7000)) as server:
    while True:
        caller, (address, _) = server.accept()
        with caller:
            caller.sendall(address.encode())
