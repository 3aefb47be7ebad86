"""The value of --aim: the events that a run arranges, and the scripts that meet them."""

from __future__ import annotations

from dataclasses import dataclass

from capsize.checker.cases.exploration import Exploration
from capsize.checker.cases.script import Event, Script
from capsize.errors import no_such

NO_AIM = "none"
REGISTER_METHODS = ("write", "cas", "delete", "read")
"""What --aim may name for the workload `register`."""


@dataclass(frozen=True, slots=True)
class Aim:
    """Events, each with a method, a case, a script or "" for all. None stands for all events."""

    targets: tuple[tuple[Event, str], ...] | None = None

    @classmethod
    def parse(cls, text: str) -> Aim:
        """Return the aim of a list such as "collision,restart:renew#2". Raises UsageError."""
        if not text:
            return cls()
        targets: list[tuple[Event, str]] = []
        for item in [] if text == NO_AIM else text.replace(",", " ").split():
            event, _, name = item.partition(":")
            if event not in list(Event):
                raise no_such("event", event, [each.value for each in Event], flag="--aim")
            targets.append((Event(event), name))
        return cls(tuple(targets))

    @property
    def events(self) -> list[Event]:
        """The events that it names, in their order."""
        return list(dict.fromkeys(event for event, _ in self.targets or ()))

    def methods_of(self, event: Event) -> set[str]:
        """Return the methods that it names for an event; none if it stands for all."""
        named = {name.partition("#")[0] for each, name in self.targets or () if each is event}
        return set() if "" in named else named

    def scripts(self, exploration: Exploration, event: Event) -> dict[str, Script]:
        """Return the scripts of an event, by their full names.

        An edit of the class may remove the script that a finding names. Those of its case or method then stand in.
        """
        every = exploration.scripts(event)
        names = every.keys() if self.targets is None else set[str]()
        for wanted in (name for each, name in self.targets or () if each is event):
            matches = ({name for name in every if part in _prefixes(name)} for part in _prefixes(wanted))
            names |= next(filter(None, matches), set[str]())
        return {f"{event}:{name}": script for name, script in every.items() if name in names}

    @property
    def methods(self) -> set[str]:
        """The methods that it names."""
        return {name.partition("#")[0] for _, name in self.targets or () if name}


def _prefixes(name: str) -> list[str]:
    """Return the name of a script, its case and its method, and "" for all."""
    return [name, name.partition(".")[0], name.partition("#")[0], ""]
