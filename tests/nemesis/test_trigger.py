"""Triggers: read and written by people, waited for, and told when they never come."""

import json
import re
import threading
import time
from collections.abc import Callable, Mapping
from types import SimpleNamespace
from typing import Any

import pytest
from by_hand import ByHand
from fake_cluster import FakeSystem, World, cluster_of

from capsize.cluster.cluster import Cluster
from capsize.config import RunConfig
from capsize.errors import Refused, UsageError
from capsize.history.clock import MonotonicClock
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.failpoint import ArmedFailpoint
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import parse
from capsize.nemesis.trigger import BecomesLeader, LogMatches, TermReaches, Trigger, trigger_from_json
from capsize.test.plan.planner import plan_test

pytestmark = pytest.mark.realtime

NODES = ["n1", "n2", "n3"]


@pytest.mark.parametrize("text", [
    '{"leader": "any"}', '{"leader": "n2", "delay_ms": 50.0}', '{"term": 5}',
    '{"log": "became (leader|follower)", "node": "n2"}',
    '{"injected": "split"}', '{"healed": "split", "delay_ms": 200.0}', '{"healed": "any", "within_s": 3.0}',
    '{"failpoint": "after_append", "node": "leader"}', '{"failpoint": "before_reply", "node": "n1", "nth": 3}',
])  # fmt: skip
def test_a_trigger_goes_through_json_unchanged(text: str) -> None:
    trigger = trigger_from_json(json.loads(text))
    assert trigger.to_json() == json.loads(text)
    assert trigger_from_json(trigger.to_json()) == trigger


def test_every_trigger_has_a_word() -> None:
    assert set(Trigger.known) == {
        "leader",
        "term",
        "log",
        "injected",
        "healing",
        "healed",
        "serving",
        "failpoint",
        "point",
    }


@pytest.mark.parametrize(
    ("when", "told"),
    [
        ('"leader"', "a trigger is 'leader'"),
        ('{"leder": "any"}', "expected an object with one of leader, term"),
        ('{"leader": "any", "term": 3}', "expected an object with one of"),
        ('{"leader": "n9"}', "'n9'"),
        ('{"term": 0}', "term is 0; expected a whole number, 1 or more"),
        ('{"term": "5"}', "term is '5'"),
        ('{"log": "(", "node": "n1"}', "is not a regular expression"),
        ('{"log": "x", "node": "n9"}', "'n9'"),
        ('{"leader": "any", "delay_ms": -1}', "delay_ms is -1"),
        ('{"leader": "any", "delayms": 1}', "did you mean 'delay_ms'"),
        ('{"leader": "any", "word": "n1"}', "unknown field of the trigger leader 'word'"),
        ('{"failpoint": "after_append", "node": "leadr"}', "did you mean 'leader'"),
        ('{"healed": "nobody"}', "step 1 waits for the unknown step 'nobody'"),
        ('{"healed": 1}', "step 1 waits for the unknown step '1'"),
    ],
)
def test_a_trigger_that_is_none_is_told_in_one_line(when: str, told: str) -> None:
    text = f'{{"steps": [{{"duration_s": 1, "when": {when}, "fault": {{"fault": "kill"}}}}]}}'
    with pytest.raises(UsageError) as error:
        parse(text, where="mine.json", nodes=NODES)
    assert told in str(error.value)
    assert "\n" not in str(error.value)


def test_steps_are_named_by_their_place_in_the_file_wherever_they_end_up() -> None:
    """The second step of the file strikes first; who waits for step 2 waits for that one."""
    text = json.dumps({"steps": [
        {"at_s": 9, "duration_s": 1, "fault": {"fault": "kill"}},
        {"at_s": 1, "duration_s": 1, "fault": {"fault": "pause-process"}},
        {"when": {"healed": 2}, "duration_s": 1, "fault": {"fault": "partition", "shape": "halves"}},
    ]})  # fmt: skip
    schedule = parse(text, where="mine.json", nodes=NODES)
    named = {step.name: step.fault.word for step in schedule.steps if step.name}
    assert named == {"2": "pause-process"}
    assert parse(schedule.to_text(), where="again", nodes=NODES) == schedule


def test_a_failpoint_s_fault_hits_the_node_of_the_failpoint_unless_it_says_otherwise() -> None:
    here = '{"duration_s": 1, "when": {"failpoint": "after_append", "node": "leader"}, "fault": {"fault": "kill"}}'
    there = here.replace('{"fault": "kill"}', '{"fault": "kill", "target": "n3"}')
    first, second = parse(f'{{"steps": [{here}, {there}]}}', where="x", nodes=NODES).steps
    assert (first.fault.target, second.fault.target) == ("leader", "n3")


def test_failpoints_and_hooks_the_system_does_not_have_are_refused_before_anything_is_started(tmp_path: Any) -> None:
    path = tmp_path / "mine.json"
    path.write_text('{"steps": [{"duration_s": 1, "when": {"failpoint": "after_apend"}, "fault": {"fault": "kill"}}]}')
    with pytest.raises(UsageError, match="did you mean 'after_append'"):
        plan_test(RunConfig(seed=1, schedule=str(path)))
    with pytest.raises(Refused, match="crash-before-reply needs the hooks `failpoints`, `arm`"):
        plan_test(RunConfig(seed=1, system="nats", faults=("crash-before-reply",)))
    for system, why in (("nats", "JetStream chooses"), ("pysyncobj", "PySyncObj changes members only with")):
        lacking = "remove-member needs the hooks `members`, `add_member`, `remove_member`"
        with pytest.raises(Refused, match=f"{lacking}, but {why}"):
            plan_test(RunConfig(seed=1, system=system, faults=("remove-member",)))


WAIT_S = 25.0
"""Only against a hang. Less than the 30 s after which a fault or a node of these tests would give up by itself."""


@pytest.fixture
def watching(monkeypatch: pytest.MonkeyPatch) -> threading.Event:
    """Set once a trigger has noted the leader or the end of the log. It would miss an earlier change."""
    began = threading.Event()
    monkeypatch.setattr("capsize.nemesis.trigger.ANSWER_S", WAIT_S)  # the first leader must be known
    for trigger in (BecomesLeader, LogMatches, TermReaches):

        def watch(*arguments: Any, original: Any = trigger.watch) -> Any:
            observe = original(*arguments)
            began.set()
            return observe

        monkeypatch.setattr(trigger, "watch", watch)
    return began


class OnFakes:
    """A nemesis on three fake nodes; `say` sets what n2's log holds."""

    def __init__(self, *steps: str) -> None:
        self.world = World(3)
        cluster = cluster_of(self.world, FakeSystem())
        cluster.system.nodes = cluster.nodes
        cluster.start()
        self.log = b"began\n"
        for node in cluster.nodes:
            node.read_tail = (
                lambda source, offset, node=node: (  # type: ignore[method-assign,misc]
                    (self.log[offset:], len(self.log)) if node.name == "n2" else (b"", 0)
                )
            )
        self.lines: list[tuple[str, Mapping[str, Any]]] = []
        self._cluster = cluster
        self._admin = admin = ClusterAdmin(cluster)
        self.nemesis = Nemesis(
            parse('{"steps": [' + ",".join(steps) + "]}", where="test", nodes=NODES),
            ActiveFaults(cluster.nodes, cluster.restart, admin),
            record=lambda word, value: self.lines.append((word, value)),
            leader=admin.leader,
            clock=MonotonicClock(),
        )

    def use(self, system: FakeSystem) -> None:
        """Replace the adapter."""
        self._cluster.system = self._admin.system = system

    def until(self, phase: str, count: int = 1) -> None:
        self.wait_for(lambda: [v["phase"] for _, v in self.lines].count(phase) >= count)

    def wait_for(self, condition: Callable[[], object]) -> None:
        ends = time.monotonic() + WAIT_S
        while not condition():
            assert time.monotonic() < ends, self.lines
            time.sleep(0.01)

    def line(self, phase: str) -> Mapping[str, Any]:
        return next(value for _, value in self.lines if value["phase"] == phase)


def kill(when: str, target: str = "n3", duration_s: float = 0.1) -> str:
    return json.dumps({
        "duration_s": duration_s, "when": json.loads(when), "fault": {"fault": "kill", "target": target}
    })  # fmt: skip


def test_a_fault_waits_until_another_node_becomes_leader(watching: threading.Event) -> None:
    stage = OnFakes(kill('{"leader": "any"}'))
    stage.nemesis.start()
    assert watching.wait(WAIT_S)
    time.sleep(0.3)
    assert not stage.lines
    stage.world.alive["n1"] = False  # the fake's leader is the first that is well
    stage.until("probe")
    assert stage.line("intend")["detail"]["trigger"]["leader"] == "n2"
    stage.nemesis.stop()


def test_a_fault_waits_for_a_new_line_of_the_log_and_tells_it(watching: threading.Event) -> None:
    stage = OnFakes(kill('{"log": "snapshot at [0-9]+", "node": "n2"}'))
    stage.log = b"snapshot at 1 is old\n"
    stage.nemesis.start()
    assert watching.wait(WAIT_S)
    stage.log += b"snapshot at "
    time.sleep(0.1)
    assert not stage.lines
    stage.log += b"77\n"
    stage.until("probe")
    assert stage.line("intend")["detail"]["trigger"] == {"node": "n2", "line": "snapshot at 77"}
    stage.nemesis.stop()


def test_a_fault_can_hit_whoever_wrote_the_line(watching: threading.Event) -> None:
    stage = OnFakes(kill('{"log": "votes", "node": "any"}', "same"))
    stage.nemesis.start()
    assert watching.wait(WAIT_S)
    stage.log += b"votes\n"
    stage.until("probe")
    assert stage.line("probe")["targets"] == ["n2"]
    stage.nemesis.stop()
    with pytest.raises(UsageError, match="the target 'same' means the node of a trigger 'log', but the step"):
        OnFakes(kill('{"leader": "any"}', "same"))


def test_an_optional_fault_whose_event_does_not_come_leaves_no_line_in_the_history() -> None:
    waits = kill('{"log": "votes", "node": "any", "within_s": 0.1}', "same")
    stage = OnFakes(waits[:-1] + ', "optional": true}', waits)
    stage.nemesis.start()
    stage.until("skip")
    stage.nemesis.stop()
    assert [(value["id"], value["phase"]) for _, value in stage.lines] == [(2, "skip")]


def test_a_node_that_hangs_does_not_hold_up_what_a_trigger_waited_for(
    monkeypatch: pytest.MonkeyPatch, watching: threading.Event
) -> None:
    stage, answers = OnFakes(kill('{"log": "busy", "node": "n2"}', "n2")), FakeSystem.status
    released, poll, timeouts_s = threading.Event(), Cluster.statuses, list[float]()

    def status(system: FakeSystem, node: Any) -> Any:
        if node.name == "n2":
            released.wait(30.0)
        return answers(system, node)

    def statuses(cluster: Cluster, timeout_s: float, **_: Any) -> Any:
        if not any(value["phase"] == "inject" for _, value in stage.lines):
            timeouts_s.append(timeout_s)
        return poll(cluster, timeout_s)

    monkeypatch.setattr(FakeSystem, "status", status)
    monkeypatch.setattr(Cluster, "statuses", statuses)
    stage.nemesis.start()
    assert watching.wait(WAIT_S)
    stage.log += b"busy\n"
    stage.until("inject")
    released.set()
    stage.nemesis.stop()
    assert 0 < sum(timeouts_s) < 0.5  # all that it was prepared to wait for n2


def test_a_fault_strikes_so_long_after_another_was_healed() -> None:
    first = json.dumps({"at_s": 0, "duration_s": 0.2, "name": "first", "fault": {"fault": "kill", "target": "n2"}})
    stage = OnFakes(first, kill('{"healed": "first", "delay_ms": 200}'))
    stage.nemesis.start()
    stage.until("heal-probe", 2)
    phases = [(value["id"], value["phase"]) for _, value in stage.lines]
    assert phases.index((2, "intend")) > phases.index((1, "heal-probe")) or phases.index((1, "intend")) > phases.index(
        (2, "heal-probe")
    )
    stage.nemesis.stop()


def test_a_trigger_that_never_comes_leaves_the_fault_skipped_and_says_which() -> None:
    stage = OnFakes(kill('{"term": 9, "within_s": 0.2}'))
    stage.nemesis.start()
    stage.until("skip")
    assert re.search(r"trigger.*\bnot\b.*\bterm\D*9$", stage.line("skip")["detail"]["reason"])
    assert stage.line("skip")["when"] == {"term": 9, "within_s": 0.2}
    stage.nemesis.stop()
    assert not any(order.startswith("kill") for order in stage.world.orders)


def test_the_end_of_the_load_ends_the_waiting(watching: threading.Event) -> None:
    stage = OnFakes(kill('{"term": 9}'))
    stage.nemesis.start()
    assert watching.wait(WAIT_S)
    stage.nemesis.stop()  # a step that still waited at its timeout would be recorded as an error
    assert [value["phase"] for _, value in stage.lines] == ["skip"]


def test_any_step_is_the_first_that_is_healed_also_one_without_a_name() -> None:
    first = '{"at_s": 0, "duration_s": 0.1, "fault": {"fault": "kill", "target": "n1"}}'
    stage = OnFakes(first, kill('{"healed": "any"}'))
    stage.nemesis.start()
    stage.until("heal-probe", 2)
    stage.nemesis.stop()
    assert [value["targets"] for _, value in stage.lines if value["phase"] == "intend"] == [["n1"], ["n3"]]


def test_a_fault_that_lasts_until_something_happens_is_healed_then(watching: threading.Event) -> None:
    long = {"duration_s": 30, "until": {"log": "enough", "node": "n2"}, "fault": {"fault": "kill", "target": "n3"}}
    stage = OnFakes(json.dumps(long | {"at_s": 0}))
    stage.nemesis.start()
    stage.until("probe")
    assert watching.wait(WAIT_S)
    time.sleep(0.1)
    assert not stage.world.alive["n3"]
    stage.log += b"enough\n"
    stage.until("heal-probe")
    assert stage.world.alive["n3"]
    assert stage.line("intend")["until"] == {"log": "enough", "node": "n2"}
    stage.nemesis.stop()


def test_a_fault_is_healed_when_its_time_is_over_though_nothing_happened() -> None:
    step = {"at_s": 0, "duration_s": 0.3, "until": {"term": 9}, "fault": {"fault": "kill", "target": "n3"}}
    stage = OnFakes(json.dumps(step))
    stage.nemesis.start()
    stage.until("heal-probe")
    assert stage.world.alive["n3"]
    stage.nemesis.stop()


def test_what_ends_a_fault_may_be_another_step_and_no_failpoint() -> None:
    steps = [
        {"at_s": 1, "duration_s": 9, "until": {"healed": 2}, "fault": {"fault": "kill"}},
        {"at_s": 2, "duration_s": 1, "fault": {"fault": "pause-process"}},
    ]
    schedule = parse(json.dumps({"steps": steps}), where="mine.json", nodes=NODES)
    assert [(str(step.until), step.name) for step in schedule.steps] == [("the step 2 is healed", ""), ("None", "2")]
    assert parse(schedule.to_text(), where="again", nodes=NODES) == schedule
    steps[0]["until"] = {"failpoint": "after_append"}
    with pytest.raises(UsageError, match="until is a failpoint"):
        parse(json.dumps({"steps": steps}), where="mine.json", nodes=NODES)


class Failing(FakeSystem):
    """Has one failpoint; the node `dies` reaches it as soon as it is armed, before the leader can be looked up."""

    armed: dict[str, str]

    def __init__(self, dies: str = "") -> None:
        super().__init__()
        self.armed, self.dies = {}, dies

    def failpoints(self) -> Mapping[str, str]:
        return {"after_append": "there"}

    def arm(self, node: Any, failpoint: str, action: str) -> None:
        self.armed[node.name] = action
        if (node.name, action) == (self.dies, "crash"):
            self.world.alive[node.name] = False


def test_the_ambush_follows_the_leader_and_catches_it_at_the_failpoint() -> None:
    stage = OnFakes(kill('{"failpoint": "after_append", "node": "leader"}', target="leader"))
    system = Failing(dies="n2")
    stage.use(system)
    stage.nemesis.start()
    stage.wait_for(lambda: system.armed.get("n1") == "crash")
    stage.world.stopped["n1"] = True  # n1 leads no more: n2 does
    stage.until("heal-probe")
    assert system.armed == {"n1": "off", "n2": "crash"}
    assert stage.line("probe")["targets"] == ["n2"]
    assert stage.line("probe")["landed"] is True
    assert stage.world.alive["n2"]
    stage.nemesis.stop()


@pytest.mark.parametrize(("code", "landed"), [(-9, True), (1, False)])
def test_a_node_that_ends_by_itself_while_armed_did_not_die_of_the_failpoint(code: int, landed: bool) -> None:
    stage = OnFakes(kill('{"failpoint": "after_append", "node": "n2"}', target="n2"))
    system = Failing()
    stage.use(system)
    stage.world.code = code
    stage.nemesis.start()
    stage.wait_for(lambda: system.armed.get("n2") == "crash")
    stage.world.alive["n2"] = False
    stage.until("heal-probe")
    assert stage.line("probe")["landed"] is landed
    stage.nemesis.stop()


def test_a_leader_that_is_taken_down_first_is_followed_by_the_next_one() -> None:
    stage = OnFakes(kill('{"failpoint": "after_append", "node": "leader"}', target="leader"))
    system = Failing(dies="n2")
    stage.use(system)
    stage.nemesis.start()
    stage.wait_for(lambda: system.armed.get("n1") == "crash")
    ByHand(stage.nemesis, Kill("n1"))
    stage.wait_for(lambda: [v for _, v in stage.lines if v["phase"] == "probe" and "when" in v])
    (probe,) = [value for _, value in stage.lines if value["phase"] == "probe" and "when" in value]
    assert (probe["targets"], probe["landed"]) == (["n2"], True)
    stage.nemesis.stop()


@pytest.fixture
def missed(monkeypatch: pytest.MonkeyPatch) -> threading.Event:
    """Set once an ambush has stopped waiting at a node."""
    stopped, wait = threading.Event(), ArmedFailpoint.wait

    def waiting(*arguments: Any) -> Any:
        caught = wait(*arguments)
        stopped.set()
        return caught

    monkeypatch.setattr(ArmedFailpoint, "wait", waiting)
    return stopped


def test_a_node_that_another_fault_takes_down_first_was_not_caught(missed: threading.Event) -> None:
    stage = OnFakes(kill('{"failpoint": "after_append", "node": "n2"}', target="n2"))
    system = Failing()
    stage.use(system)
    stage.nemesis.start()
    stage.wait_for(lambda: system.armed.get("n2") == "crash")
    ByHand(stage.nemesis, Kill("n2"))
    assert missed.wait(WAIT_S)
    stage.nemesis.stop()
    assert "another fault took" in stage.line("skip")["detail"]["reason"]
    assert [value for _, value in stage.lines if value["phase"] == "probe" and "when" in value] == []
    assert stage.world.alive["n2"]


def test_a_node_that_another_fault_took_down_first_is_armed_again_when_it_is_back(missed: threading.Event) -> None:
    stage = OnFakes(kill('{"failpoint": "after_append", "node": "n2"}', target="n2"))
    system = Failing()
    stage.use(system)
    stage.nemesis.start()
    stage.wait_for(lambda: system.armed.get("n2") == "crash")
    other = ByHand(stage.nemesis, Kill("n2")).until("probe")
    assert missed.wait(WAIT_S)
    system.armed.clear()
    other.heal()
    stage.wait_for(lambda: system.armed.get("n2") == "crash")
    stage.world.alive["n2"] = False
    stage.until("heal-probe", 2)
    stage.nemesis.stop()
    mine = [(value["phase"], value.get("landed")) for _, value in stage.lines if "when" in value]
    assert [phase for phase, _ in mine] == ["intend", "inject", "probe", "heal", "heal-probe"]
    assert ("probe", True) in mine
    assert stage.world.alive["n2"]


def test_a_node_that_says_it_died_at_the_place_was_caught_although_it_is_being_removed() -> None:
    """A member that is being removed still runs: when it dies at the failpoint, that is no crash of its own."""
    stage = OnFakes(kill('{"failpoint": "after_append", "node": "n2"}', target="n2"))
    system, active = Failing(), stage.nemesis._shared.active
    stage.use(system)
    stage.nemesis.start()
    stage.wait_for(lambda: "n2" in system.armed)
    active.hold("out", 99, ["n2"], lambda node: None)
    stage.log += b"WARNING failpoint after_append: kill\n"
    stage.world.alive["n2"] = False
    stage.until("probe")
    assert stage.line("probe")["landed"] is True
    stage.nemesis.stop()
    assert [v for _, v in stage.lines if v["phase"] == "skip"] == []


def test_an_ambush_waits_for_a_node_that_is_down_and_neither_starts_nor_arms_it() -> None:
    """A process that ended by itself is a finding; the ambush must not raise it before anybody has seen it."""
    stage = OnFakes(kill('{"failpoint": "after_append", "node": "n2", "within_s": 0.5}', target="n2"))
    system = Failing()
    stage.use(system)
    stage.world.alive["n2"] = False
    stage.nemesis.start()
    stage.until("skip")
    assert stage.line("skip")["detail"]["reason"] == "n2 is down"
    assert system.armed == {}
    assert not stage.world.alive["n2"]
    stage.nemesis.stop()


def test_a_kill_of_somebody_else_strikes_while_the_node_stands_at_the_place() -> None:
    stage = OnFakes(kill('{"failpoint": "after_append", "node": "n1"}', target="n3"))
    system = Failing()
    stage.use(system)
    stage.nemesis.start()
    stage.wait_for(lambda: "n1" in system.armed)
    assert system.armed == {"n1": "pause"}
    stage.world.stopped["n1"] = True
    stage.until("heal-probe")
    assert stage.line("probe")["targets"] == ["n3"]
    assert stage.line("probe")["landed"] is True
    assert not stage.world.stopped["n1"]
    stage.nemesis.stop()


@pytest.mark.parametrize("name", ["crash-loop", "kill-catching-up", "lead-after-restart"])
def test_a_crash_at_a_failpoint_replaces_the_first_steps_of_a_composite_kill(name: str) -> None:
    when = {"failpoint": "after_append", "node": "n2"}
    stage = OnFakes(json.dumps({"duration_s": 0.1, "when": when, "fault": {"fault": name, "target": "n2"}}))
    stage.use(Failing(dies="n2"))
    stage.world.orders.clear()
    orders_when_probed: list[str] = []
    stage.nemesis._shared.record = lambda word, value: (
        orders_when_probed.extend(stage.world.orders if value["phase"] == "probe" else ()),
        stage.lines.append((word, value)),
    )
    stage.nemesis.start()
    stage.until("probe")
    stage.nemesis._active.waiter.cancel()
    stage.nemesis.stop()
    assert stage.line("probe")["landed"] is True
    assert stage.line("probe")["detail"]["n2"]["alive"] is False
    assert orders_when_probed == []
    assert stage.world.alive["n2"]


def test_a_node_at_a_failpoint_goes_on_once_a_composite_fault_is_in_place() -> None:
    when = {"failpoint": "after_append", "node": "n1"}
    stage = OnFakes(json.dumps({"duration_s": 600, "when": when, "fault": {"fault": "crash-loop", "target": "n3"}}))
    system = Failing()
    stage.use(system)
    stage.nemesis.start()
    stage.wait_for(lambda: "n1" in system.armed)
    stage.world.stopped["n1"] = True
    stage.until("probe")
    assert not stage.world.stopped["n1"]
    stage.nemesis.stop()


def test_threads_of_triggers_end_with_the_nemesis() -> None:
    stage = OnFakes(kill('{"leader": "any"}'), kill('{"log": "never", "node": "any"}'))
    stage.nemesis.start()
    time.sleep(0.1)
    stage.nemesis.stop()
    assert not [thread for thread in threading.enumerate() if thread.name.endswith("(kill)")]


@pytest.mark.parametrize(
    ("polls", "fires"),
    [
        pytest.param([("n2", 3), ("n2", 3), ("n1", 2)], False, id="a deposed leader answers alone"),
        pytest.param([("n1", 2), (None, None), ("n1", 2)], False, id="the first poll gets no answer"),
        pytest.param([("n1", None), (None, None), ("n1", None)], False, id="the same without terms"),
        pytest.param([("n1", 2), (None, None), ("n1", 3)], True, id="elected again"),
        pytest.param([("n1", None), ("n1", None), ("n2", None)], True, id="another name without terms"),
        pytest.param([("n1", 9), (None, None), "restore", ("n2", 1)], True, id="a lower term after a restore"),
    ],
)
def test_only_an_election_fires_the_trigger_leader(polls: list[Any], fires: bool) -> None:
    """The first poll comes before the step begins, the second when it begins."""
    nodes = {name: SimpleNamespace(name=name) for name in NODES}

    def leader(timeout_s: float, **_: Any) -> tuple[Any, int | None]:
        if polls[0] == "restore":
            admin.restore("n1", polls.pop(0))
        name, term = polls.pop(0)
        return nodes.get(name), term

    system = SimpleNamespace(capabilities=lambda: {"status"}, restore=lambda *_: None)
    cluster = SimpleNamespace(
        system=system, system_of=lambda node: system, node=nodes.get, leader=leader, groups=None, main_group=None
    )
    admin = ClusterAdmin(cluster)
    admin.leader()
    observe = BecomesLeader().watch(SimpleNamespace(admin=admin), None)
    assert (observe() is not None) == fires
