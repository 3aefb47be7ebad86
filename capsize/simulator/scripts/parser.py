"""The text of a script: what clients, operators and elections do, line by line (docs/reference/scripts.md)."""

import re
from dataclasses import dataclass, replace
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from capsize.errors import UsageError, no_such

FOLDER = Path(__file__).parent
"""The scripts that come with capsize. Those in `scenarios` below it are played only if they are named."""
OLD_NAMES = {
    "acknowledgement_of_an_earlier_leadership": "figure-7",
    "changes_by_two_leaders": "early-change",
    "counts_of_an_earlier_leadership": "figure-7",
    "figure_8": "figure-8",
    "first_entries_arrive_after_compaction": "old-messages",
    "isolated_leader_returns": "leader-returns",
    "restart_command_restart": "restarts",
    "snapshot_at_the_conflict": "snapshot-at-conflict",
    "snapshot_while_a_change_is_not_committed": "snapshot-in-change",
    "snapshot_without_a_deleted_key": "missed-deletion",
}
"""Further names of scripts, which commands must keep accepting."""
WITH_KEY = ("write", "add", "delete", "read")
WITH_NODES = ("cut", "lead", "campaign", "kill", "members", "break", "hang", "copy")
ALL_WITHOUT_NODES = ("join", "mend", "replay")
REQUESTS = (*WITH_KEY, "members", "snapshot")
"""Requests: `on 2` sends them to a node."""
VERBS = (*WITH_KEY, *WITH_NODES, *ALL_WITHOUT_NODES, "snapshot", "retire", "commit", "wait")
SIZES = ("nodes", "voters")
MAX_NODES = 15
"""As for `--nodes`."""
MAX_TIMES = 1_000
ENDINGS = {"lead": "alone", "campaign": "late", "members": "done"}
"""How an action ends: the leader is cut off at once; the votes come with the next election; the change is complete."""
_TIMES = re.compile(r"(\d+) times\b")
_DELETE = re.compile(r"((?:^|\+|\d times)\s*)delete\b", re.IGNORECASE)
_DURATION = re.compile(r"\bfor (\d{1,5}) ?ms$")


@dataclass(frozen=True, slots=True)
class Action:
    """One thing that is done."""

    verb: str
    key: str = ""
    nodes: tuple[int, ...] = ()
    on: tuple[int, ...] = ()
    """The nodes that a request is sent to; without any, a leader."""
    ending: str = ""
    """`alone`, `late` or `done`: see `ENDINGS`."""


class Line(NamedTuple):
    """What is done at once."""

    number: int
    actions: tuple[Action, ...]
    ms: int
    """How long it lasts; 0: as usual."""
    times: int = 1
    """How often it is played."""


@dataclass(frozen=True, slots=True)
class Script:
    """Numbered lines, each with what is done at once."""

    name: str
    text: str
    lines: tuple[Line, ...]
    nodes: int = 3
    voters: int = 0
    """The number of initial members; 0: all nodes."""
    weak: frozenset[int] = frozenset()
    """The lines that end with `?`: there, single faults are tried first."""

    @property
    def changes_members(self) -> bool:
        """Return whether nodes join or leave."""
        return self.voters > 0 or any(action.verb == "members" for line in self.lines for action in line.actions)

    @property
    def text_without_deletes(self) -> str:
        """The text for a core that does not accept `values`: a `delete` writes null, so it becomes a `write`.

        >>> parse("2 times Delete a + delete delete # delete b", "mine").text_without_deletes
        '2 times write a + write delete # delete b'
        """
        parts = (line.partition("#") for line in self.text.splitlines(keepends=True))
        return "".join(_DELETE.sub(r"\1write", actions) + mark + comment for actions, mark, comment in parts)

    def with_fresh_numbers(self) -> Script:
        """Return the script for a core whose removed members never return: a spare node replaces each.

        A node counts as removed as soon as a request leaves it out. Raises UsageError if that needs too many nodes.

        >>> script = parse("members 1 2\\nmembers 1 2 3\\nlead 3", "mine").with_fresh_numbers()
        >>> script.nodes, script.voters, [line.actions[0].nodes for line in script.lines]
        (4, 3, [(1, 2), (1, 2, 4), (4,)])
        """
        first, nodes = self.voters or self.nodes, self.nodes
        numbers = {number: number for number in range(1, nodes + 1)}
        members, removed = set(range(1, first + 1)), set[int]()
        lines: list[Line] = []
        for line in self.lines:
            for _ in range(line.times):
                actions: list[Action] = []
                for action in line.actions:
                    if action.verb == "members":
                        for number in sorted(removed.intersection(action.nodes)):
                            numbers[number] = nodes = nodes + 1
                        members, removed = set(action.nodes), (removed | members).difference(action.nodes)
                    named, asked = (tuple(numbers[number] for number in some) for some in (action.nodes, action.on))
                    actions.append(replace(action, nodes=named, on=asked))
                lines.append(line._replace(actions=tuple(actions), times=1))
        if nodes > MAX_NODES:
            raise UsageError(
                f"{self.name}: needs {nodes} nodes, as this core lets no removed member return; at most {MAX_NODES}"
            )
        return self if nodes == self.nodes else replace(self, lines=tuple(lines), nodes=nodes, voters=first)


def own_scripts() -> dict[str, Script]:
    """Return the scripts that every library is tried with, by name."""
    return _scripts_in(FOLDER)


def all_scripts() -> dict[str, Script]:
    """Return all scripts that come with capsize, by name."""
    return own_scripts() | _scripts_in(FOLDER / "scenarios")


def named_script(name: str, flag: str) -> Script:
    """Return a script that comes with capsize. Raises UsageError, which names the option `flag`."""
    scripts = all_scripts()
    if OLD_NAMES.get(name, name) not in scripts:
        raise no_such("script", name, scripts, flag=flag)
    return scripts[OLD_NAMES.get(name, name)]


def _scripts_in(folder: Path) -> dict[str, Script]:
    return {path.stem: parse(path.read_text(encoding="utf-8"), path.stem) for path in sorted(folder.glob("*.txt"))}


@lru_cache(64)
def parse(text: str, name: str) -> Script:
    """Return the script in a text. Raises UsageError with the line and what was expected.

    >>> script = parse("nodes 5\\nwrite a on 1 + cut 1 2 for 4 ms ?", "mine")
    >>> script.nodes, script.weak, script.lines[0].ms, [action.verb for action in script.lines[0].actions]
    (5, frozenset({2}), 4, ['write', 'cut'])
    """
    sizes = {"nodes": 3, "voters": 0}
    lines: list[Line] = []
    weak: set[int] = set()
    for number, line in enumerate(text.splitlines(), 1):
        command = line.partition("#")[0].strip().lower()
        marked = command.endswith("?")
        plain = command.removesuffix("?").strip()
        duration, repeated = _DURATION.search(plain), _TIMES.match(plain)
        words = plain[repeated.end() if repeated else 0 : duration.start() if duration else None].split()
        try:
            times = _size([repeated[1]], MAX_TIMES) if repeated else 1
            if repeated and not words:
                raise ValueError(f"what to repeat: {times} times write a")
            if words[:1] and words[0] in SIZES and not lines and not repeated:
                sizes[words[0]] = _size(words[1:], MAX_NODES if words[0] == "nodes" else sizes["nodes"])
                continue
            actions = [_action(part.split(), sizes["nodes"]) for part in " ".join(words).split("+") if words]
        except ValueError as problem:
            raise UsageError(f"{name}:{number}: {command!r}; expected {problem}") from None
        if actions:
            lines.append(Line(number, tuple(actions), int(duration[1]) if duration else 0, times))
        if marked:
            weak.add(number)
    if not lines:
        raise UsageError(f"{name}: no line that does something; expected some of {', '.join(VERBS)}")
    return Script(name, text, tuple(lines), **sizes, weak=frozenset(weak))


def _size(words: list[str], maximum: int) -> int:
    """Return a number of nodes or times. Raises ValueError with what was expected."""
    if len(words) != 1 or not words[0].isdecimal() or not 0 < int(words[0][:9]) <= maximum:
        raise ValueError(f"a number from 1 to {maximum}")
    return int(words[0])


def _action(words: list[str], nodes: int) -> Action:
    """Return one action. Raises ValueError with what was expected."""
    verb, *rest = words or [""]
    if verb not in VERBS:
        raise ValueError(f"one of {', '.join(VERBS)}")
    key = rest.pop(0) if verb in WITH_KEY and rest else ""
    if verb in WITH_KEY and key in ("", "on"):
        raise ValueError(f"a key: {verb} a")
    ending = rest.pop() if rest and rest[-1] == ENDINGS.get(verb) else ""
    at = rest.index("on") if "on" in rest and verb in REQUESTS else len(rest)
    named, asked = rest[:at], rest[at + 1 :]
    if any(not each.isdecimal() or not 0 < int(each) <= nodes for each in (*named, *asked)):
        raise ValueError(f"numbers of nodes from 1 to {nodes}")
    if (verb in WITH_NODES and not named) or rest[-1:] == ["on"]:
        raise ValueError("the numbers of the nodes")
    if named and verb not in (*WITH_NODES, *ALL_WITHOUT_NODES):
        raise ValueError(f"only {verb}")
    return Action(verb, key, tuple(map(int, named)), tuple(map(int, asked)), ending)
