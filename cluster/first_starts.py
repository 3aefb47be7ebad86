"""Decides which starts of a node get the arguments `Command.first_start`, such as `--bootstrap` or `--join`.

A node's first start is the one in a new cluster, and the next one after its data was deleted. It lasts until the node
is seen as a member. A kill before that may leave data with which the server either needs the arguments or refuses them.
Deleting that data would lose votes and entries, so the next start tries both, as an operator would.
"""

import shlex
from collections.abc import Sequence
from dataclasses import replace

from capsize.cluster.node import Command, Node
from capsize.cluster.setting_up import is_empty

TRY_BOTH = """
trap 'stopped=1' TERM
up() { cut -d. -f1 /proc/uptime 2>/dev/null || date +%s; }
since=$(up)
"$@" ARGUMENTS; code=$?
case $code in 0|137|143) exit $code;; esac
[ "$stopped" ] || [ $(($(up) - since)) -gt 60 ] && exit $code
echo "INFO capsize: the server ended with code $code, so it now starts without the arguments of its first start"
exec "$@"
"""
"""137 and 143 are the codes of SIGKILL and SIGTERM, which come from a fault."""


class FirstStarts:
    """How far the first start of each node has come."""

    def __init__(self) -> None:
        self._wipes: dict[str, int] = {}
        """Node -> how often it had been wiped at its last start."""
        self._unfinished: set[str] = set()

    def next_start(self, node: Node, command: Command) -> Command:
        """Return what the node runs at the start that follows now."""
        is_new = node.name not in self._wipes
        is_wiped = not is_new and self._wipes[node.name] != node.wipes
        self._wipes[node.name] = node.wipes
        if not command.first_start or not (is_new or is_wiped or self.is_unfinished(node)):
            return command
        if is_new or is_empty(node):
            self._unfinished.add(node.name)
            return replace(command, argv=(*command.argv, *command.first_start))
        if is_wiped:  # a backup has been restored
            self._unfinished.discard(node.name)
            return command
        return replace(command, argv=try_both(command.argv, command.first_start))

    def is_unfinished(self, node: Node) -> bool:
        """Return whether the node got the arguments of a first start, and was not seen as a member since."""
        return node.name in self._unfinished

    def finish(self, node: Node) -> None:
        """Note that the running node is a member."""
        self._unfinished.discard(node.name)


def try_both(argv: Sequence[str], arguments: Sequence[str]) -> tuple[str, ...]:
    """Return a command that runs `argv` with `arguments`, and without them if that fails within a minute."""
    return "sh", "-c", TRY_BOTH.replace("ARGUMENTS", shlex.join(arguments)), "first-start", *argv
