"""A user's own fault, from a file outside capsize, is loaded, generated, verified, healed and replayed."""

import sys
from pathlib import Path
from typing import ClassVar

import pytest
from fake_cluster import World, nodes_of

from capsize.config import RunConfig
from capsize.errors import CapsizeError, UsageError
from capsize.nemesis import Node, NodeFault
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Plan
from capsize.nemesis.faults import choose, fault_from_json
from capsize.nemesis.schedule import generate_schedule, parse
from capsize.test.plan.planner import plan_test

SOURCE = """
from capsize.nemesis import Node, NodeFault

class Noise(NodeFault):
    \"\"\"Make noise.\"\"\"
    hits = ("leader", "one")
    word = "noise"
    def do(self, node: Node) -> None: ...
    def undo(self, node: Node) -> None: ...
    def landed(self, node: Node) -> bool: return True

class Lost(Noise):
    hits = ("leadr",)

class Silence(NodeFault):
    hits = "leader"
    does = {"dies"}
    def do(self, node: Node) -> None: ...
    def undoo(self, node: Node) -> None: ...
"""


@pytest.fixture(autouse=True)
def _folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "noises.py").write_text(SOURCE)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.delitem(sys.modules, "noises", raising=False)


def test_it_is_drawn_beside_the_others_and_moves_none_of_them() -> None:
    alone = generate_schedule(7, choose(["kill"]), 30).steps
    among = generate_schedule(7, choose(["kill", "noises:Noise"]), 30).steps
    assert [step for step in among if step.kind == "kill"] == list(alone)
    assert len([step for step in among if step.kind == "noises:Noise"]) >= 3


def test_a_schedule_names_it_by_where_it_is_so_that_a_replay_finds_it() -> None:
    schedule = generate_schedule(7, choose(["noises:Noise"]), 30)
    del sys.modules["noises"]
    assert parse(schedule.to_text(), where="schedule.json").to_text() == schedule.to_text()
    assert fault_from_json({"fault": "noises:Noise", "target": "n2"}).target == "n2"


@pytest.mark.parametrize(
    ("word", "told"),
    [
        ("noises:Nois", "--faults: noises has no class 'Nois'; did you mean 'Noise'?"),
        ("nosies.py:Noise", "--faults: nosies.py:Noise: there is no file nosies.py"),
        ("noise:Noise", "--faults: unknown module 'noise'; is it installed, or in this folder?"),
        ("transfer:late", "did you mean 'transfer-leader:late'?"),
        ("transfer-leader:Late", "did you mean 'transfer-leader:late'?"),
        ("transfer-leader:lat", "unknown fault 'transfer-leader:lat'; did you mean 'transfer-leader:late'?"),
        ("power-los:all", "unknown fault 'power-los:all'; did you mean 'power-loss:all'?"),
        ("partitions:Mine", "--faults: unknown module 'partitions'; is it installed, or in this folder?"),
        ("Noise", "--faults: unknown fault 'Noise'; expected module:Noise for a fault of your own"),
        ("noises:Node", "--faults: noises:Node is not a subclass of capsize.nemesis.NodeFault"),
        ("noises:Silence", "landed(self, node: Node) -> bool is missing; undo(self, node: Node) -> None is missing"),
        ("noises:Silence", "undoo is never called; did you mean undo?"),
        ("noises:Silence", "does names 'dies'; expected some of restarts, ends, forgets, damages"),
        ("noises:Silence", "hits is 'leader'; expected a tuple or a set, e.g. ('leader',)"),
    ],
)
def test_what_cannot_be_used_is_told_in_one_line(word: str, told: str) -> None:
    with pytest.raises(CapsizeError) as error:
        choose([word])
    assert told in str(error.value)
    assert "\n" not in str(error.value)


def test_a_target_that_is_none_is_told_before_anything_is_started() -> None:
    with pytest.raises(UsageError, match="unknown target 'leadr'; did you mean 'leader'"):
        plan_test(RunConfig(seed=1, faults=("noises:Lost",)))


def test_a_misspelt_word_is_still_answered_with_the_nearest() -> None:
    with pytest.raises(UsageError, match="did you mean 'partition'"):
        choose(["partitoin", "noises:Noise"])


class Marks(NodeFault):
    """Puts a mark on nodes, which the system may not survive."""

    does = frozenset({"ends"})
    marked: ClassVar[list[str]] = []
    stubborn: ClassVar[list[str]] = []
    """Nodes on which undoing fails once."""

    def do(self, node: Node) -> None:
        self.marked.append(node.name)

    def undo(self, node: Node) -> None:
        if node.name in self.stubborn:
            self.stubborn.remove(node.name)
            raise OSError("not now")
        while node.name in self.marked:
            self.marked.remove(node.name)

    def landed(self, node: Node) -> bool:
        return node.name in self.marked


def test_it_is_undone_only_when_no_other_of_its_kind_wants_the_node_any_more() -> None:
    started: list[str] = []
    active = ActiveFaults(nodes_of(World(3)), lambda node: started.append(node.name))
    first, second = Plan(("n1", "n2")), Plan(("n2",))
    assert not Marks().inject(1, first, active) | Marks().inject(2, second, active)
    assert Marks().probe(first, active).holds
    assert active.may_have_ended("n2")
    assert not Marks().heal(1, first, active)
    assert Marks().heal_probe(first, active).holds
    assert (Marks.marked, started) == (["n2", "n2"], ["n1"])
    assert not Marks().heal(2, second, active)
    assert (Marks.marked, started) == ([], ["n1", "n2"])


def test_what_could_not_be_undone_is_undone_in_the_end() -> None:
    active = ActiveFaults(nodes_of(World(3)), lambda node: None)
    Marks().inject(1, Plan(("n3",)), active)
    Marks.stubborn.append("n3")
    assert Marks().heal(1, Plan(("n3",)), active) == {"n3": "OSError: not now"}
    assert not active.heal_all()
    assert not Marks.marked
