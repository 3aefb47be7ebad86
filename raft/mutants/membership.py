"""Mutants in membership changes."""

from __future__ import annotations

from typing import Any

from ..configuration import Configuration
from ..core import Core
from ..events import Snapshot
from ..server import LEADER
from . import mutant


@mutant(
    "member.no_noop_first",
    "a leader accepts a change before it has committed an entry of its term",
    "I18",
    "I16",
    bites_with="--faults remove-member,wipe-rejoin",
)
class MemberNoNoopFirst(Core):
    def why_not_change(self) -> str:
        return "another change is under way" if self.change_under_way() else ""


@mutant(
    "member.confirmed_before_commit",
    "a leader confirms a change as soon as it has appended it",
    "durability",
    bites_with="--faults members:overwritten",
    needs_scenario=True,
)
class MemberConfirmedBeforeCommit(Core):
    def change(self, rid: str, action: str, node: str) -> None:
        super().change(rid, action, node)
        if (waiting := self.pending.get(self.log.last_index)) is not None and waiting.rid == rid:
            del self.pending[self.log.last_index]
            self.answer(None, rid, "ok", None, "", self.log.last_index)


@mutant(
    "member.open_change_refused",
    "a leader reports a change as refused when it gives up waiting for the commit",
    "durability",
    bites_with="--faults members:leader-leaves",
    needs_scenario=True,
)
class MemberOpenChangeRefused(Core):
    change_rid: str | None = None

    def change(self, rid: str, action: str, node: str) -> None:
        self.change_rid = rid
        super().change(rid, action, node)

    def answer(self, origin: str | None, rid: str, outcome: str, result: Any, error: str, log_index: int) -> None:
        is_open = rid == self.change_rid and outcome == "info"
        super().answer(origin, rid, "fail" if is_open else outcome, result, error, log_index)


@mutant(
    "member.concurrent_changes",
    "a leader accepts a change while another one is not committed",
    "I18",
    "I16",
    bites_with="--faults remove-member,wipe-rejoin",
)
class MemberConcurrentChanges(Core):
    def change_under_way(self) -> bool:
        return False


@mutant(
    "member.no_rollback",
    "a configuration stays active after its entry was truncated",
    "I18",
    bites_with="--faults remove-member,wipe-rejoin",
)
class MemberNoRollback(Core):
    def forget_configurations(self, last_index: int) -> None:
        return


@mutant(
    "member.snapshot_uncommitted",
    "a snapshot contains the latest configuration, even if it is not committed",
    "I18",
    bites_with="--faults remove-member,wipe-rejoin --opt snapshot_every=20",
)
class MemberSnapshotUncommitted(Core):
    def snapshot_configuration(self) -> Configuration:
        return self.configuration


@mutant(
    "member.no_catch_up",
    "a new server becomes a voter before it has the log",
    "liveness",
    bites_with="--faults remove-member,wipe-rejoin",
)
class MemberNoCatchUp(Core):
    def has_caught_up(self, node: str) -> bool:
        return True


@mutant(
    "member.counts_itself",
    "a leader that is removing itself counts itself when it confirms its leadership",
    "linearizability",
    bites_with="--faults members:leader-leaves",
)
class MemberCountsItself(Core):
    def is_quorum(self, names: set[str]) -> bool:
        voters = self.configuration.voters
        counted = names.intersection((*voters, self.name) if self.role == LEADER else voters)
        return len(counted) >= self.quorum_size(len(voters))


@mutant(
    "member.removed_never_stands",
    "a server does not stand for election once its own removal is in its log, even if that is not committed",
    "liveness",
    bites_with="--faults members:leader-restarts",
    needs_scenario=True,
)
class MemberRemovedNeverStands(Core):
    def may_campaign(self) -> bool:
        return self.name in self.configuration.voters and super().may_campaign()


@mutant(
    "member.log_ignored_at_restart",
    "a restart ignores the configurations in the log",
    "I18",
    bites_with="--faults remove-member,kill",
)
class MemberLogIgnoredAtRestart(Core):
    def note_recovered_configurations(self) -> None:
        return


@mutant(
    "member.snapshot_ignored",
    "a server that loads a snapshot keeps the configuration that it had",
    "I18",
    bites_with="--faults remove-member,kill --opt snapshot_every=20",
)
class MemberSnapshotIgnored(Core):
    def load_snapshot(self, snapshot: Snapshot) -> None:
        before = self.configuration
        super().load_snapshot(snapshot)
        self.configurations.restart_from(self.configurations.index, before)


@mutant(
    "member.installed_not_saved",
    "a follower uses the configuration of an installed snapshot, but saves the previous one in its own snapshots",
    "I18",
    bites_with="--faults members:installed",
    needs_scenario=True,
)
class MemberInstalledNotSaved(Core):
    installed: Configuration | None = None
    replaced: Configuration

    def load_snapshot(self, snapshot: Snapshot) -> None:
        self.replaced, is_running = self.configuration, self.applied_index > 0
        super().load_snapshot(snapshot)
        self.installed = self.configuration if is_running else None

    def snapshot_configuration(self) -> Configuration:
        applied = super().snapshot_configuration()
        return self.replaced if applied == self.installed else applied
