"""Find processes of a node that survive the kill of its server: a kill does not lose what they have in memory."""

from capsize.cluster.node import Node
from capsize.waiter import Waiter

SCAN = """
import os, sys
def holds(pid, data):
    try:
        return any(os.readlink(f"/proc/{pid}/fd/{fd}").startswith(data) for fd in os.listdir(f"/proc/{pid}/fd"))
    except OSError:
        return False
mine, pid = set(), os.getpid()
while pid > 1:
    mine.add(pid)
    try:
        with open(f"/proc/{pid}/stat") as file:
            pid = int(file.read().rpartition(")")[2].split()[1])
    except OSError:
        break
for name in sorted(filter(str.isdigit, os.listdir("/proc")) if os.path.isdir("/proc") else ()):
    try:
        with open(f"/proc/{name}/cmdline", "rb") as file:
            words = file.read().decode(errors="replace").split("\\0")
    except OSError:
        continue
    if int(name) not in mine and any(path in word for word in words for path in sys.argv[1:]):
        print("data" if holds(name, sys.argv[2]) else "-", name, " ".join(words)[:80].replace("\\n", " "))
"""
ENDS_S = 5.0
"""Children of a killed server may need a moment to end."""


def survivors(node: Node, waiter: Waiter) -> tuple[str, bool]:
    """Return a process of the node that does not end within 5 s, as "pid command" or "", and whether it has data open.

    Prefers one that has a file of the node's data open. Finds only processes with one of the node's folders in their
    command line, and none on a host without /proc.
    """
    there: list[str] = []

    def have_ended() -> bool:
        done = node.run([node.python, "-c", SCAN, node.install_dir, node.data_dir])
        there[:] = done.out.splitlines() if not done.code else []
        return not there

    waiter.until(have_ended, ENDS_S, "the end of a process", every_s=0.1)
    held, _, process = max(there, default="").partition(" ")  # "data …" comes after "- …"
    return process, held == "data"
