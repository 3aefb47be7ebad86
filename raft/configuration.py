"""Cluster membership (§6; thesis chapter 4): voters, learners, and the configurations in the log."""

from __future__ import annotations

import json
from typing import NamedTuple

from .log import json_text


class Configuration(NamedTuple):
    """`voters` elect and commit; `learners` only receive the log (thesis §4.2.1)."""

    voters: tuple[str, ...]
    learners: tuple[str, ...] = ()

    @property
    def members(self) -> tuple[str, ...]:
        return self.voters + self.learners

    def to_json(self) -> str:
        return json_text([list(self.voters), list(self.learners)])

    @classmethod
    def from_json(cls, text: str) -> Configuration:
        voters, learners = json.loads(text)
        return cls(tuple(voters), tuple(learners))


class ConfigurationHistory:
    """The configurations in the log. A server always uses the latest one, committed or not (thesis §4.1)."""

    def __init__(self, initial: Configuration) -> None:
        self._stack: list[tuple[int, Configuration]] = [(0, initial)]
        self.current = initial
        """The latest configuration; cached, because every event needs it."""

    @property
    def index(self) -> int:
        """The log index of the latest configuration; 0 for the initial one."""
        return self._stack[-1][0]

    def add(self, index: int, configuration: Configuration) -> None:
        self._stack.append((index, configuration))
        self.current = configuration

    def truncate(self, last_index: int) -> bool:
        """Drop the configurations after `last_index`; return whether there were any."""
        before = len(self._stack)
        while len(self._stack) > 1 and self._stack[-1][0] > last_index:
            self._stack.pop()
        self.current = self._stack[-1][1]
        return len(self._stack) != before

    def at(self, index: int) -> Configuration:
        """Return the latest configuration up to `index`."""
        for at, configuration in reversed(self._stack):
            if at <= index:
                return configuration
        return self._stack[0][1]

    def index_at(self, index: int) -> int:
        """Return the log index of the latest configuration up to `index`."""
        return max((at for at, _ in self._stack if at <= index), default=self._stack[0][0])

    def restart_from(self, index: int, configuration: Configuration) -> None:
        """Replace the history by a snapshot's configuration, which has the log index `index`."""
        self._stack = [(index, configuration)]
        self.current = configuration
