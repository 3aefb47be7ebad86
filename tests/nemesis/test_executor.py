"""What is recorded of a fault, that it is healed whatever happened, and when it is skipped."""

import itertools
import threading
import time
from collections.abc import Callable, Mapping
from types import SimpleNamespace
from typing import Any

import pytest
from by_hand import ByHand
from composite_faults import play
from fake_cluster import World, nodes_of

from capsize.cluster.groups import KnownGroups
from capsize.errors import Declined
from capsize.history.clock import MonotonicClock
from capsize.nemesis import targeting
from capsize.nemesis.active import ActiveFaults, State
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.fault import Fault, Plan, Probe
from capsize.nemesis.faults.composite.leaders import pause_isolated
from capsize.nemesis.faults.composite.restarts import crash_loop, kill_again
from capsize.nemesis.faults.composite.steps import FaultSteps
from capsize.nemesis.faults.disk import DeadDisk, FullDisk, PauseDisk, PowerLoss, SlowDisk
from capsize.nemesis.faults.partition import Partition
from capsize.nemesis.faults.process import Kill, PauseProcess
from capsize.nemesis.faults.restarts import KillInOrder, Stop
from capsize.nemesis.injection import ASKED
from capsize.nemesis.schedule import Schedule, Step

pytestmark = pytest.mark.realtime


class OnFakes:
    """A nemesis on a world of three, whose lines are kept."""

    def __init__(
        self, *faults: Fault, at_s: float = 0.0, duration_s: float = 0.15, world: World | None = None, seed: int = 7
    ) -> None:
        self.world = world or World(3)
        for name in self.world.names:
            self.world.alive[name] = True
        self.lines: list[tuple[str, Mapping[str, Any]]] = []
        steps = [Step(at_s, duration_s, fault.word, number, fault) for number, fault in enumerate(faults)]
        self.nemesis = Nemesis(
            Schedule(tuple(steps), seed),
            ActiveFaults(nodes_of(self.world), self.restart),
            record=lambda word, value: self.lines.append((word, value)),
            leader=lambda: (self.world.leader(), 1),
            clock=MonotonicClock(),
        )

    def restart(self, node: Any) -> None:
        node.start(None)

    def play(self, *, until: Callable[[], bool] | None = None) -> list[str]:
        self.nemesis.start()
        ends = time.monotonic() + 60  # only against a hang
        while time.monotonic() < ends and not (until or self.done)():
            time.sleep(0.01)
        self.nemesis.stop()
        return self.phases()

    def done(self) -> bool:
        return [value["phase"] for _, value in self.lines if value["phase"] in ("heal-probe", "skip")] != []

    def phases(self) -> list[str]:
        return [value["phase"] for _, value in self.lines]

    def line(self, phase: str) -> Mapping[str, Any]:
        return next(value for _, value in self.lines if value["phase"] == phase)


@pytest.mark.parametrize("fault", [
    Kill("leader"), PauseProcess("leader"), Partition("leader", "isolate"), PauseDisk("leader"), Kill(("n1", "n3")),
    SlowDisk("leader"), FullDisk("leader"), DeadDisk("leader"), PowerLoss("leader"), PowerLoss(("n1", "n3")),
    Stop("leader"), crash_loop(("n1", "n3"), every_s=0.03), KillInOrder(("n1", "n3"), "forward", 0.01),
    kill_again(("n1", "n3"), serve_s=0.03),
])  # fmt: skip
def test_every_fault_is_intended_injected_probed_healed_and_probed_again(fault: Fault) -> None:
    stage = OnFakes(fault)
    assert stage.play() == ["intend", "inject", "probe", "heal", "heal-probe"]
    assert stage.line("probe")["landed"] is True
    assert stage.line("heal-probe")["landed"] is True
    assert stage.line("intend")["fault"] == fault.to_json()
    assert stage.line("intend")["targets"] == (["n1"] if fault.target == "leader" else ["n1", "n3"])
    world = stage.world
    assert all(world.alive.values())
    assert not any([*world.stopped.values(), *world.frozen.values(), *world.drops.values(), *world.disk.values()])


def admin_with(**methods: object) -> SimpleNamespace:
    return SimpleNamespace(groups=KnownGroups(["n1", "n2", "n3"]), group=None, aim_at=lambda group: None, **methods)


def test_the_intent_is_recorded_before_anything_is_done() -> None:
    stage = OnFakes(Kill("leader"))
    orders_at_intent: list[int] = []
    record = stage.nemesis._shared.record

    def note(word: str, value: Mapping[str, Any]) -> None:
        if value["phase"] == "intend":
            orders_at_intent.append(len(stage.world.orders))
        record(word, value)

    stage.nemesis._shared.record = note
    stage.play()
    assert orders_at_intent == [0]


def test_a_fault_that_needs_a_leader_is_skipped_when_there_is_none(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(targeting, "TARGET_WAIT_S", 0.0)
    stage = OnFakes()
    stage.nemesis.schedule = Schedule((Step(0.0, 0.1, "kill", 1, Kill("leader")),), 7)
    for name in ("n1", "n2"):
        stage.world.frozen[name] = True
    assert stage.play() == ["skip"]
    assert stage.line("skip")["landed"] is False
    assert not stage.world.orders


@pytest.mark.parametrize(("nth", "duration_s"), [(0, 0.1), (1, 60.0)])
def test_a_fault_waits_for_a_leader_and_the_first_of_its_kind_longer_than_it_would_have_lasted(
    nth: int, duration_s: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(targeting, "TARGET_WAIT_S", 0.0)
    stage = OnFakes()
    stage.nemesis.schedule = Schedule((Step(0.0, duration_s, "kill", nth, Kill("leader")),), 7)
    looks = itertools.count()  # they are 0.1 s or more apart
    stage.nemesis._shared.leader = lambda: ("n1" if next(looks) >= 3 else None, 1)
    assert stage.play(until=lambda: "probe" in stage.phases())[:3] == ["intend", "inject", "probe"]


def test_a_partition_that_drops_nothing_has_not_landed() -> None:
    stage = OnFakes(Partition("leader", "isolate"))
    stage.world.bugs.add("leaky")
    stage.play()
    assert stage.line("probe")["landed"] is False
    assert stage.line("probe")["detail"]["still_open"]


def test_a_fault_that_fails_half_way_is_told_and_healed_where_it_can_be() -> None:
    stage = OnFakes(Partition("all", "halves"))
    stage.world.gone.add("n3")
    phases = stage.play()
    assert phases.index("error") > phases.index("inject")
    assert stage.line("probe")["landed"] is False
    assert "n3" in stage.line("error")["detail"]
    assert not stage.world.drops["n1"]
    assert not stage.world.drops["n2"]


def test_stopping_heals_what_is_active_and_begins_nothing_more() -> None:
    stage = OnFakes(PauseDisk("leader"), Kill("one"), duration_s=60.0)
    stage.nemesis.schedule = Schedule(
        (stage.nemesis.schedule.steps[0], Step(30.0, 1.0, "kill", 0, Kill("one"))), 7
    )  # fmt: skip
    assert stage.play(until=lambda: "probe" in stage.phases()) == ["intend", "inject", "probe", "heal", "heal-probe"]
    assert not any(stage.world.frozen.values())
    assert not any(word == "kill" for word, _ in stage.lines)


def test_a_node_whose_disk_is_paused_is_not_killed_but_skipped(monkeypatch: pytest.MonkeyPatch) -> None:
    """SIGKILL does not end a process that hangs in a frozen disk: the fault could not land."""
    monkeypatch.setattr(targeting, "TARGET_WAIT_S", 0.0)
    stage = OnFakes()
    paused = ByHand(stage.nemesis, PauseDisk(("n2",))).until("probe")
    ByHand(stage.nemesis, Kill(("n2",)), nth=1, duration_s=0.2).until("skip")
    paused.heal()
    assert "SIGKILL has no effect yet" in stage.line("skip")["detail"]["reason"]


@pytest.mark.parametrize("fault", [Kill("all"), Kill("n2"), PowerLoss("all"), FullDisk("n2")])
def test_a_node_that_keeps_its_state_in_memory_is_not_started_anew(fault: Fault) -> None:
    stage = OnFakes(fault)
    why = "n2 keeps its state in memory"
    stage.nemesis._active._admin = admin_with(forgets=lambda names: why if "n2" in names else "")  # type: ignore[assignment]
    assert stage.play() == ["skip"]
    assert stage.line("skip")["detail"] == {"reason": why}
    assert not stage.world.orders


def test_overlapping_partitions_are_each_probed_and_the_last_one_opens_the_link() -> None:
    stage = OnFakes()
    first = ByHand(stage.nemesis, Partition(("n1",), "isolate")).until("probe")
    ByHand(stage.nemesis, Partition(("n1", "n2"), "isolate")).until("probe").heal()
    assert "n1" in stage.world.drops["n3"]
    first.heal()
    assert all(value["landed"] for _, value in stage.lines if value["phase"] in ("probe", "heal-probe"))
    assert not any(stage.world.drops.values())


def test_a_nemesis_line_that_cannot_be_written_keeps_no_fault_from_being_healed() -> None:
    stage = OnFakes(PauseDisk("leader"))

    def broken(word: str, value: Mapping[str, Any]) -> None:
        stage.lines.append((word, value))
        if value["phase"] == "probe":
            raise OSError("disk full")

    stage.nemesis._shared.record = broken
    stage.play()
    assert not any(stage.world.frozen.values())


def test_a_node_without_power_is_not_started_by_the_heal_of_a_kill() -> None:
    stage = OnFakes()
    kill = ByHand(stage.nemesis, Kill(("n2",))).until("probe")
    power_loss = ByHand(stage.nemesis, PowerLoss(("n2",))).until("probe")
    kill.heal()
    power_loss.heal()
    orders = [order for order in stage.world.orders if order.endswith("n2")]
    assert orders == ["kill n2", "power-off n2", "power-on n2", "start n2"]
    assert all(value["landed"] for _, value in stage.lines if value["phase"] in ("probe", "heal-probe"))


def test_one_disk_is_hit_by_one_fault_at_a_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(targeting, "TARGET_WAIT_S", 0.0)
    stage = OnFakes()
    full = ByHand(stage.nemesis, FullDisk(("n2",))).until("probe")
    ByHand(stage.nemesis, PowerLoss(("n2",)), nth=1, duration_s=0.2).until("skip")
    full.heal()
    assert "another fault already holds the disk of n2 (full)" in stage.line("skip")["detail"]["reason"]


def test_a_fault_waits_for_a_disk_that_another_one_is_about_to_give_back() -> None:
    """Two kinds that meet on one disk of three land both: else a short run is unknown for a coincidence."""
    stage = OnFakes()
    full = ByHand(stage.nemesis, FullDisk(("n2",))).until("probe")
    power_loss = ByHand(stage.nemesis, PowerLoss(("n2",))).until_it_waits()
    full.heal()
    power_loss.until("probe").heal()
    assert all(value["landed"] for _, value in stage.lines if value["phase"] in ("probe", "heal-probe"))


def test_a_composite_fault_that_heals_in_steps_begins_with_them_only_after_liveness_mode() -> None:
    stage = OnFakes(pause_isolated(deaf_s=0.0, alone_s=0.0), duration_s=0.0)
    clock, paused_while_held = stage.nemesis.clock, []
    clock.wait_while_held = lambda waiter: paused_while_held.append((stage.phases(), stage.world.stopped["n1"])) or True
    assert stage.play() == ["intend", "inject", "probe", "heal", "heal-probe"]
    assert (["intend", "inject", "probe"], True) in paused_while_held
    assert stage.line("heal-probe")["landed"] is True


def test_a_composite_fault_that_fails_half_way_is_healed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(FaultSteps, "confirm", lambda steps: 1 / 0)
    stage = OnFakes(pause_isolated(deaf_s=0.0))
    assert stage.play() == ["intend", "error", "heal", "heal-probe"]
    assert not any([*stage.world.stopped.values(), *stage.world.drops.values()])


def test_a_crash_loop_kills_and_starts_in_turn_and_leaves_the_node_running() -> None:
    stage = OnFakes(crash_loop(("n2",), every_s=0.05), duration_s=600.0)
    stage.play(until=lambda: stage.world.orders.count("kill n2") >= 3)
    orders = [order for order in stage.world.orders if order.endswith("n2")]
    assert orders[:5] == ["kill n2", "start n2", "kill n2", "start n2", "kill n2"]
    assert orders[-1] == "start n2"
    assert stage.line("heal")["detail"]["kills"]["n2"] == orders.count("kill n2") >= 3
    assert stage.world.alive["n2"]


def test_a_crash_loop_does_not_start_a_node_that_another_fault_keeps_down() -> None:
    stage = OnFakes()
    active, plan, waits = stage.nemesis._active, Plan(("n2",)), itertools.count()
    loop, power_loss = crash_loop(("n2",)), PowerLoss(("n2",))

    def wait(seconds: float | None) -> bool:
        number = next(waits)
        if number == 1:
            assert not power_loss.inject(2, plan, active)
        return number >= 6

    assert not play(loop, plan, active, wait=wait).errors
    assert not loop.heal(1, plan, active)
    assert not power_loss.heal(2, plan, active)
    orders = [order for order in stage.world.orders if order.endswith("n2")]
    dark = orders[orders.index("power-off n2") : orders.index("power-on n2")]
    assert "start n2" not in dark
    assert stage.world.alive["n2"]


def test_a_process_that_ignores_sigterm_is_killed_and_that_is_told() -> None:
    stage = OnFakes(Stop(("n2",), grace_s=0.1))
    stubborn = stage.nemesis._shared.active.node("n2")
    stubborn.signal = lambda number: stage.world.orders.append("ignored")  # type: ignore[method-assign]
    stage.play()
    assert stage.line("probe")["detail"]["ended_by"] == {"n2": "SIGKILL, 0.1 s after SIGTERM"}
    assert stage.world.orders[:2] == ["ignored", "kill n2"]


def test_two_steps_that_keep_the_quorum_never_take_it_together(monkeypatch: pytest.MonkeyPatch) -> None:
    """Both strike at the same moment; each alone could take one of three nodes."""
    monkeypatch.setattr(targeting, "TARGET_WAIT_S", 60.0)
    stage = OnFakes()
    stage.nemesis.schedule = Schedule(
        tuple(Step(0.0, 0.4, f"kill-{n}", n, Kill("one"), quorum="keep") for n in range(4)), 7
    )
    most = 0
    record = stage.nemesis._shared.record

    def count(word: str, value: Mapping[str, Any]) -> None:
        nonlocal most
        most = max(most, sum(not alive for alive in stage.world.alive.values()))
        record(word, value)

    stage.nemesis._shared.record = count
    stage.play(until=lambda: len([p for p in stage.phases() if p in ("heal-probe", "skip")]) == 4)
    assert most == 1
    assert stage.phases().count("probe") >= 2  # the one that came second waited for the first


def test_a_quorum_that_another_fault_took_is_lost_on_purpose_once_it_is_back() -> None:
    stage = OnFakes()
    first = ByHand(stage.nemesis, Kill("all")).until("probe")
    second = ByHand(stage.nemesis, Kill("lose-quorum")).until_it_waits()
    first.heal()
    second.until("probe").heal()
    landed = [(value["id"], value["landed"]) for _, value in stage.lines if value["phase"] == "probe"]
    assert landed == [(1, True), (2, True)]


def test_a_system_that_declines_leaves_the_fault_skipped_and_nothing_to_explain() -> None:
    asked: list[int] = []

    class Polite(Kill):
        def inject(self, number: int, plan: Any, active: Any) -> dict[str, str]:
            asked.append(number)
            raise Declined("not now")

    stage = OnFakes(Polite("leader"))
    phases = stage.play(until=lambda: "skip" in stage.phases())
    assert len(asked) == ASKED
    assert phases.count("skip") == 1
    assert stage.line("skip")["detail"]["reason"] == "not now"
    assert not {"error", "inject", "probe"} & {*phases}


def test_a_system_that_declines_at_first_is_asked_again() -> None:
    asked: list[int] = []

    class Busy(Kill):
        def inject(self, number: int, plan: Any, active: Any) -> Any:
            asked.append(number)
            if len(asked) == 1:
                raise Declined("another change is under way")
            return super().inject(number, plan, active)

    stage = OnFakes(Busy("leader"))
    phases = stage.play(until=lambda: "heal-probe" in stage.phases()[stage.phases().index("probe") :]
                        if "probe" in stage.phases() else False)  # fmt: skip
    assert len(asked) == 2
    assert phases == ["intend", "intend", "inject", "probe", "heal", "heal-probe"]
    assert stage.line("probe")["landed"] is True
    assert stage.lines[1][1]["detail"]["declined"] == "another change is under way"


def test_a_fault_that_is_declined_for_some_nodes_goes_to_another_one() -> None:
    asked: list[tuple[str, ...]] = []

    class Choosy(Kill):
        def inject(self, number: int, plan: Any, active: Any) -> Any:
            asked.append(plan.targets)
            if len(set(asked)) < 3:
                raise Declined("not this node")
            return super().inject(number, plan, active)

    stage = OnFakes(Choosy("one"))
    stage.play()
    assert sorted(asked) == [("n1",), ("n2",), ("n3",)]
    assert stage.line("probe")["landed"] is True


@pytest.mark.parametrize("seed", range(4))
def test_a_fault_that_is_declined_for_all_nodes_returns_to_the_first_one(seed) -> None:
    asked: list[tuple[str, ...]] = []

    class Refusing(Kill):
        def inject(self, number: int, plan: Any, active: Any) -> Any:
            asked.append(plan.targets)
            raise Declined("not now")

    OnFakes(Refusing("one"), seed=seed).play()
    assert sorted(asked[:3]) == [("n1",), ("n2",), ("n3",)]
    assert asked[3:] == asked[:1]


def test_of_two_faults_that_found_a_disk_free_at_the_same_moment_one_gets_it_and_the_other_touches_nothing() -> None:
    world = World(3)
    active = ActiveFaults(nodes_of(world), lambda node: None)
    plan = Plan(("n2",))
    assert not DeadDisk().inject(1, plan, active)
    with pytest.raises(Declined, match=r"the disk of n2 \(dead\)"):
        PauseDisk().inject(2, plan, active)
    assert not PauseDisk().heal(2, plan, active)
    assert (world.disk["n2"], world.frozen["n2"], active.busy_disk("n2")) == ("dead", False, "dead")


def test_only_one_fault_changes_the_members_at_a_time_and_the_other_waits_for_it() -> None:
    class Claiming(Kill):
        claims = "members"

    stage = OnFakes()
    stage.nemesis.schedule = Schedule(
        (Step(0.0, 0.3, "a", 0, Claiming(("n2",))), Step(0.05, 0.1, "b", 0, Claiming(("n3",)))), 7
    )
    stage.play(until=lambda: stage.phases().count("heal-probe") == 2)
    order = [(word, value["phase"]) for word, value in stage.lines]
    first, second = ("a", "b") if order[0][0] == "a" else ("b", "a")
    assert order.index((second, "intend")) > order.index((first, "heal-probe"))


@pytest.mark.parametrize(("leader", "told"), [(None, False), ("n1", True)])
def test_a_removal_that_cannot_be_undone_is_an_error_of_ours_only_where_somebody_leads(
    leader: str | None, told: bool
) -> None:
    class Removal(Kill):
        claims = "members"

        def heal_probe(self, plan: Any, active: Any) -> Probe:
            return Probe(False, {})

    stage = OnFakes(Removal("n2"))
    stage.nemesis._active._admin = admin_with(  # type: ignore[assignment]
        has=lambda hook: True, leader=lambda: (leader, 1), forgets=lambda names: ""
    )  # fmt: skip
    stage.play(until=lambda: "heal-probe" in stage.phases())
    assert stage.line("heal-probe")["landed"] is False
    assert ("error" in stage.phases()) is told


def test_a_fault_whose_target_is_down_for_a_moment_waits_for_it() -> None:
    """A kill holds n2; the pause comes meanwhile, and lands once n2 runs again."""
    stage = OnFakes()
    kill = ByHand(stage.nemesis, Kill(("n2",))).until("probe")
    pause = ByHand(stage.nemesis, PauseProcess(("n2",))).until_it_waits()
    kill.heal()
    pause.until("probe").heal()
    landed = [(word, value["landed"]) for word, value in stage.lines if value["phase"] == "probe"]
    assert landed == [("kill", True), ("pause-process", True)]


def test_a_fault_whose_target_stays_down_is_skipped_and_touches_nothing() -> None:
    stage = OnFakes()
    kill = ByHand(stage.nemesis, Kill(("n2",))).until("probe")
    ByHand(stage.nemesis, PauseProcess(("n2",)), nth=1, duration_s=0.2).until("skip")
    kill.heal()
    assert "is down: nothing to pause" in stage.line("skip")["detail"]["reason"]
    assert "pause-process" not in [word for word, value in stage.lines if value["phase"] == "intend"]


@pytest.mark.parametrize(("first", "second"), [("off", "down"), ("down", "off")])
def test_a_node_starts_again_if_a_kill_and_a_power_loss_end_at_the_same_time(first: str, second: str) -> None:
    stage = OnFakes()
    active = ActiveFaults(nodes_of(stage.world), stage.restart)
    active.hold("down", 1, ["n1"])
    active.hold("off", 2, ["n1"])
    number, undo = {"down": 1, "off": 2}, active._undo

    def undo_both(state: str, name: str) -> None:
        undo(state, name)
        if state == first:  # the second one ends after the first one is undone, and before it counts as released
            assert not active.release(second, number[second], ["n1"])

    active._undo = undo_both  # type: ignore[method-assign]
    assert not active.release(first, number[first], ["n1"])
    assert stage.world.alive["n1"]
    assert not active.excused("n1")


def test_a_kill_that_ends_while_a_dead_disk_is_unmounted_leaves_the_start_to_the_disk() -> None:
    stage = OnFakes()
    active = ActiveFaults(nodes_of(stage.world), stage.restart)
    active.hold("down", 1, ["n1"])
    active.hold("dead", 2, ["n1"])
    disk = active.node("n1").disk
    mount = disk.mount

    def mount_after_the_kill() -> None:
        assert not active.release("down", 1, ["n1"])
        mount()

    disk.mount = mount_after_the_kill
    assert not active.release("dead", 2, ["n1"])
    assert stage.world.orders[-3:] == ["power-off n1", "power-on n1", "start n1"]


def test_a_power_loss_waits_for_a_start_in_progress() -> None:
    stage = OnFakes()
    power_loss = threading.Thread(target=lambda: active.hold("off", 2, ["n1"]))

    def restart(node: Any) -> None:
        power_loss.start()
        power_loss.join(0.2)  # enough time to overtake the start
        stage.restart(node)

    active = ActiveFaults(nodes_of(stage.world), restart)
    active.hold("down", 1, ["n1"])
    active.bounce(1, ["n1"])
    power_loss.join(60)
    assert stage.world.orders == ["kill n1", "start n1", "power-off n1"]


@pytest.mark.parametrize("state", ["down", "full", "dead", "off"])
def test_a_kill_during_the_restart_after_another_fault_keeps_the_node_down(state: str) -> None:
    stage = OnFakes()

    def restart(node: Any) -> None:
        if 2 not in struck:
            struck.append(2)
            active.hold("down", 2, ["n1"])
        stage.restart(node)

    struck: list[int] = []

    active = ActiveFaults(nodes_of(stage.world), restart)
    active.hold(state, 1, ["n1"])
    assert not active.release(state, 1, ["n1"])
    assert not stage.world.alive["n1"]
    assert not active.release("down", 2, ["n1"])
    assert stage.world.alive["n1"]


def killed_while_starting(stage: OnFakes, skipped_starts: int = 0) -> ActiveFaults:
    """Return faults among which number 9 kills n1 just before one of its starts takes effect."""
    starts = itertools.count()

    def restart(node: Any) -> None:
        if next(starts) == skipped_starts:
            active.hold("down", 9, ["n1"])
        stage.restart(node)

    active = ActiveFaults(nodes_of(stage.world), restart)
    return active


def test_a_kill_during_a_bounce_keeps_the_node_down() -> None:
    stage = OnFakes()
    active = killed_while_starting(stage, skipped_starts=1)
    active.hold("down", 1, ["n1"])
    assert not active.bounce(1, ["n1"])
    assert stage.world.alive["n1"]
    active.node("n1").kill()
    assert not active.bounce(1, ["n1"])
    assert not stage.world.alive["n1"]


def test_a_kill_during_the_start_after_two_simultaneous_heals_keeps_the_node_down() -> None:
    stage = OnFakes()
    active = killed_while_starting(stage)

    def undo_beside_other(active: ActiveFaults, node: Any) -> None:
        active.release("second", 2, ["n1"])

    active.add_state("first", State(do=lambda _, node: node.kill(), undo=undo_beside_other, gone=True))
    active.add_state("second", State(gone=True))
    active.hold("first", 1, ["n1"])
    active.hold("second", 2, ["n1"])
    assert not active.release("first", 1, ["n1"])
    assert stage.world.orders[-2:] == ["start n1", "kill n1"]
