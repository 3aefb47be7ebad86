"""Which scripts wait for a step of the idle cluster. `test_scripted_runs.py` shows what they find."""

import itertools
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from virtual_time import VirtualWaiter

from capsize.checker.cases.script import AwaitTimer, Script
from capsize.checker.survival.stages import SurvivalStep
from capsize.config import RunConfig
from capsize.run.scripts.player import Player
from capsize.run.survival import scripted

SETUPS = {"new": (), "short": ("put",), "long": ("put",) * 2, "emptied": ("put",) * 3, "timed": (AwaitTimer(None),)}


class NotingPlayer:
    """Notes the scripts instead of sending them. An object's key is the name of its script, and a number."""

    run = Player.run

    def __init__(self, names=SETUPS, *, takes_s=0.0, is_fully_modelled=True):
        scripts = {name: Script(Mock(), SETUPS[name], "get", is_emptied=name == "emptied") for name in names}
        self.workload = SimpleNamespace(
            exploration=SimpleNamespace(scripts=lambda event: scripts),
            is_fully_modelled=is_fully_modelled,
        )
        self.waiter, self.takes_s, self.numbers = VirtualWaiter(), takes_s, itertools.count()
        self.clients, self.observe = Mock(), Mock()
        self.begun, self.finished = [], []

    def new_objects(self, names):
        return [SimpleNamespace(key=(name.partition(":")[2], next(self.numbers))) for name in names]

    def set_up(self, target, script):
        self.begun.append(target.key)
        self.waiter.advance(self.takes_s)
        yield 0.0
        return True

    def perform(self, target, actions, prefer):
        self.finished.append(target.key)
        yield 0.0


@pytest.fixture(autouse=True)
def never_all_empty(monkeypatch):
    monkeypatch.setattr(scripted, "ALL_EMPTY_SHARE", 0)


def scripts_of(player, aim=""):
    return scripted.StepScripts(player, RunConfig(seed=1, aim=aim, time_limit_s=100.0))


@pytest.mark.parametrize(
    ("aim", "begun"),
    [("", SETUPS.keys() - {"timed"}), ("collision", SETUPS.keys() - {"timed"}), ("restart:long", {"long"})],
)
def test_each_script_that_waits_for_no_timer_begins_before_the_step_and_ends_once(aim, begun):
    player = NotingPlayer()
    scripts = scripts_of(player, aim)
    scripts.finish()
    scripts.prepare(SurvivalStep.RESTART)
    assert ({name for name, _ in player.begun}, player.finished) == (begun, [])
    scripts.finish()
    scripts.finish()
    assert sorted(player.finished) == sorted(player.begun)


@pytest.mark.parametrize(
    ("names", "compared"), [(["short", "long"], ["long"] * scripted.COMPARED), (["new", "emptied"], [])]
)
def test_the_nodes_are_compared_on_the_objects_with_the_most_state(names, compared):
    assert [name for name, _ in scripts_of(NotingPlayer(names)).prepare(SurvivalStep.RESTART)] == compared


@pytest.mark.parametrize(
    ("names", "is_fully_modelled", "begun"),
    [
        (["short", "emptied"], True, {"emptied"}),
        (["short", "emptied"], False, {"short", "emptied"}),
        (["short"], True, {"short"}),
    ],
)
def test_some_steps_meet_only_emptied_objects_if_a_model_judges_them(monkeypatch, names, is_fully_modelled, begun):
    monkeypatch.setattr(scripted, "ALL_EMPTY_SHARE", 1)
    player = NotingPlayer(names, is_fully_modelled=is_fully_modelled)
    scripts_of(player).prepare(SurvivalStep.SNAPSHOT)
    assert {name for name, _ in player.begun} == begun


def test_a_slow_server_gets_fewer_scripts():
    player = NotingPlayer(takes_s=0.4 * scripted.MAX_S)
    scripts_of(player).prepare(SurvivalStep.RESTART)
    assert len(player.begun) == 3


def test_collisions_get_their_share_of_the_time_limit(monkeypatch):
    monkeypatch.setattr(scripted, "collide", collide := Mock())
    player = NotingPlayer()
    player.waiter.advance(200)
    scripts_of(player).collide()
    assert collide.call_args.args[-1] == 200 + 100 * scripted.COLLISIONS_SHARE
