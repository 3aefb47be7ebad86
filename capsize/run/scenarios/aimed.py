"""Plays a scenario for --aim: its objects then follow the scripts that --aim names."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from capsize.checker.cases.aim import Aim
from capsize.checker.cases.script import Event
from capsize.errors import Refused
from capsize.history.cluster.scenarios import AIMED_AT
from capsize.history.cluster.timeline import SCENARIO
from capsize.history.recorder import Recorder
from capsize.nemesis.faults.upgrade import Upgrade
from capsize.nemesis.scenario import SCENARIOS
from capsize.run.plan.aim import ACROSS_UPGRADE, RACES, RESTART_ALL
from capsize.run.scenarios.builtin import function_of
from capsize.run.scenarios.recording import Recording
from capsize.run.scenarios.session import Session
from capsize.run.scripts.scripted_objects import ScriptedObjects
from capsize.workloads.framework.key_objects import KeyObjects
from capsize.workloads.framework.objects import ObjectSource

COLLISIONS_S = 2.5
"""How long commands collide after the scenario, if there are no scripts that say which ones should."""


class _OnlyErrors(Recording):
    """Races have neither a fault nor a state to reach, so their requests are all that the history needs."""

    def write(self, phase: str, **more: Any) -> None:
        if phase == "error":
            super().write(phase, **more)


def aimed_recording(recorder: Recorder, name: str, events: Sequence[Event], number: int) -> Recording:
    """Return the recording of a scenario that is played for these events."""
    line = {"id": number, "step": SCENARIO, AIMED_AT: list(events)}
    return (_OnlyErrors if name == RACES else Recording)(recorder, name, line)


def aimed_scenario(name: str, events: Sequence[Event]) -> Callable[[Session], None]:
    """Return the function that plays the scenario `name` for these events."""
    function = {ACROSS_UPGRADE: across_upgrade, RESTART_ALL: restart_all}.get(name) or function_of(SCENARIOS[name])

    def play(session: Session) -> None:
        session.requests.aimed = _source_for(session, events)
        try:
            function(session)
            if Event.COLLISION in events and not isinstance(session.requests.aimed, ScriptedObjects):
                end_s = session.waiter.now_s() + COLLISIONS_S
                while session.waiter.now_s() < end_s:
                    session.objects().fill().collide()
        finally:
            session.requests.aimed = None

    return play


def _source_for(session: Session, events: Sequence[Event]) -> ObjectSource | None:
    """Return the source of the scenario's objects; None for a class without scripts."""
    clients, aim = session.run.clients, Aim.parse(session.run.config.aim)
    if isinstance(clients.objects, KeyObjects):
        return clients.objects.aimed_at([(event, aim.methods_of(event)) for event in events])
    if clients.player is None or not clients.player.workload.has_scripts:
        return None
    return ScriptedObjects(clients.player, session.sender, session.run.config.aim, events, session.rng)


def restart_all(session: Session) -> None:
    """Kill all nodes while commands are under way, and start them again."""
    objects = session.objects().fill()
    objects.change()
    objects.submit()
    session.restart(session.nodes)
    session.reached(None, "all nodes restarted")
    objects.examine()


def across_upgrade(session: Session) -> None:
    """Upgrade a follower, and let it answer about objects that the earlier release has written."""
    if session.run.cluster.upgraded:
        raise Refused("a node has been upgraded already")
    objects = session.objects().fill()
    node = session.follower()
    objects.change()
    session.caught_up(node)
    session.nemesis.heal(session.nemesis.strike(Upgrade.word, on=node))
    session.reached(node, "was upgraded")
    session.examine(node, objects)
