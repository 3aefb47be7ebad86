"""The core that `capsize init --core` writes, with a mistake in its log: the setting `mistake` says which."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import capsize.cli.scaffold

sys.path.insert(0, str(Path(capsize.cli.scaffold.__file__).parent / "templates" / "cores" / "python"))

from core import Raft
from protocol import serve

MISTAKES = (
    "", "truncates-always", "truncates-never", "ignores-previous-term", "votes-for-all", "sends-before-sync",
    "never-syncs", "commits-with-minority",
)  # fmt: skip
KINDS = ["Vote", "Voted", "Append", "Appended"]


class Sloppy(Raft):
    """One node."""

    @property
    def mistake(self) -> str:
        return str(self.settings["mistake"])

    def on_vote(self, frm: int, current: bool, last: int, last_term: int) -> None:
        if self.mistake == "votes-for-all":
            last, last_term = len(self.log), self.term
        super().on_vote(frm, current, last, last_term)

    def on_append(self, frm: int, current: bool, first: int, before_term: int, entries: list[Any], commit: int) -> None:
        if current and first <= len(self.log):
            if self.mistake == "ignores-previous-term":
                before_term = self.log[first - 1][0]
            fits = self.log[first - 1][0] == before_term
            if self.mistake == "truncates-always" and fits and first + len(entries) < len(self.log):
                self.replace(first, entries)
        super().on_append(frm, current, first, before_term, entries, commit)

    def replace(self, first: int, entries: list[Any]) -> None:
        if self.mistake == "truncates-never":
            old = self.log[first : first + len(entries)]
            entries = old + entries[len(old) :]
            if first + len(entries) <= len(self.log):
                return
        super().replace(first, entries)

    def count(self) -> None:
        if self.mistake != "commits-with-minority":
            super().count()
            return
        index = sorted([*self.match.values(), len(self.log) - 1])[len(self.members) // 2 + 1]
        if index > self.commit and self.log[index][0] == self.term:
            self.commit = index

    def sync(self, *token: int) -> None:
        if self.mistake != "never-syncs":
            super().sync(*token)

    def finish(self) -> None:
        super().finish()
        if self.mistake == "sends-before-sync":
            self.script.sort(key=lambda step: step[0] == "sync")


if __name__ == "__main__":
    about = {"protocol": 1, "name": "sloppy", "requests": ["read", "write", "cas", "incr"]}
    serve(Sloppy, {**about, "kinds": KINDS, "settings": {"mistake": MISTAKES}})
