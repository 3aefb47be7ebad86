"""The order of the steps and experiments, with stand-ins for their parts. `test_virtual_runs.py` has the real ones."""

from collections import Counter
from types import SimpleNamespace
from unittest.mock import MagicMock, Mock

import pytest

from capsize.checker.survival.comparison import Result
from capsize.checker.survival.control import PERIODIC_S, Cause
from capsize.checker.survival.rules import QueryRule, Why
from capsize.checker.survival.stages import SurvivalStep
from capsize.config import RunConfig
from capsize.errors import Declined
from capsize.history.operation import Invocation
from capsize.nemesis.scenario import SCENARIOS
from capsize.test.experiments import state as module
from capsize.test.plan.setup import Setup
from capsize.test.survival.observer import UNUSED_KEYS
from capsize.workloads.framework.spec_workload import SpecWorkload

NODES = ("n1", "n2", "n3")
STEPS = "load leader-change restart snapshot snapshot-restart"
DEFAULTS = {
    "declined": (),
    "results": {},  # by step
    "is_over_after": None,
    "causes": (),  # of the change at the step whose result is DIFFERENT; each experiment moves on to the next
    "with_state": ("get", "list"),
    "exempt": (),
    "scenarios": {},  # whether each has reached its state
    "leaders": (None,),  # in their order; the last one stays
    "is_local": False,
    "fills": False,  # whether the snapshot sends commands
    "scripted": (),
    "upgraded": None,
    "is_fully_modelled": False,
    "one_state": False,
    "config": {},
}


class Parts:
    """Stands in for all that the experiment calls. `log` has the stages, with a skipped one in brackets."""

    def __init__(self, **behaviour):
        vars(self).update(DEFAULTS, **behaviour)
        self.log, self.asked, self.at_once, self.controls, self.enough = [], [], [], [], []
        self.causes, self.is_over = list(self.causes), False
        self.leaders, self.heirs, self.outcomes = list(self.leaders), [], Counter()
        history = [SimpleNamespace(key=1, outcome="ok"), SimpleNamespace(key=2, outcome="info")]
        self.requests = SimpleNamespace(history=lambda: history)
        self.disconnect = self.close = self.wait_for_service = lambda: None
        self.comparison = Mock()

    # -- the observer
    def start(self, settings, without):
        self.settings = settings

    def ask_about(self, keys):
        self.asked += keys

    def kinds_of_queries(self):
        return ["get", "list"]

    def queries_with_state(self):
        return [Invocation(f, 1) for f in self.with_state]

    def begin(self, step, **facts):
        self.log.append(f"({step})" if "skipped" in facts else f"{step}-again" if facts.get("repeat") else step)
        self.is_over = self.is_over or step == self.is_over_after
        self.controls += facts.get("twins", ())
        last = SimpleNamespace(answers={"get": 1}, leader=self.leaders[0])
        return SimpleNamespace(step=step, watched_s=5.0, last=last)

    def watch(self, stage, at_once):
        self.at_once.append(at_once)
        result = self.results.get(stage.step, Result.SAME)
        changes = [Mock(stage=stage, query=Invocation("get", 1))] if result is Result.DIFFERENT else []
        return SimpleNamespace(result=result, changes=changes)

    def watch_until(self, stage, is_done, expected_s):
        if stage.step is not SurvivalStep.SNAPSHOT:
            self.causes.pop(0)
        self.enough.append(is_done())

    # -- the steps
    def restart(self, step):
        if step in self.declined:
            raise Declined("impossible")
        return {}

    def voters(self):
        return NODES

    def change_leader(self, heirs):
        self.heirs.append(" ".join(heirs))
        self.restart(SurvivalStep.LEADER_CHANGE)
        if self.leaders[1:] == ["declined"]:
            raise Declined("no node took over")
        self.leaders = self.leaders[1:] or self.leaders
        return {}

    def snapshot(self, may_send):
        if self.fills and not may_send:
            raise Declined("no hook")
        self.outcomes["ok"] += self.fills
        return self.restart(SurvivalStep.SNAPSHOT)

    def upgrade(self, wait_for_service):
        return {}

    def leader(self):
        return None if SurvivalStep.LEADER_CHANGE in self.declined else SimpleNamespace(name="n1"), 1

    # -- the commands
    def send_further(self, keys):
        self.further = keys
        return []

    def build_clones(self, changes, most):
        return [{"of": 1, "key": 50, "watch_s": 9.0}]

    # -- the checkers
    def of(self, change):
        return self.causes[0]

    def clone_of(self, change):
        return SimpleNamespace(key=50)

    def excused(self):
        return dict.fromkeys(self.exempt, SimpleNamespace(reason="damaged"))

    @property
    def stages(self):
        return " ".join(self.log)


@pytest.fixture
def run(monkeypatch):
    def run(**behaviour):
        parts = Parts(**behaviour)
        for name in ("Commands", "Causes", "Roster"):
            monkeypatch.setattr(module, name, lambda *_: parts)
        monkeypatch.setattr(module, "leaders_to_return", lambda *_: None)
        monkeypatch.setattr(module, "repeat_s", lambda *_: 5.0)
        workload = Mock(
            SpecWorkload,
            is_fully_modelled=parts.is_fully_modelled,
            definition=SimpleNamespace(one_state=parts.one_state),
            query_rules={"get": QueryRule(parts.is_local, has_body=parts.is_fully_modelled)},
            settles_s=2.0,
        )
        nodes = [SimpleNamespace(name=name) for name in NODES]
        cluster = SimpleNamespace(
            nodes=nodes,
            client_nodes=nodes,
            leader=parts.leader,
            system=SimpleNamespace(rejoin_s=30.0),
            then=None if parts.upgraded is None else "the next release",
            upgraded=parts.upgraded or (),
        )
        config = RunConfig(**{"seed": 1, "recovery_timeout_s": 15.0, "faults": ("default",), **parts.config})
        plan, recorder = (
            SimpleNamespace(workload=workload, config=config, setup=Setup()),
            MagicMock(keys={"1": 1, "2": 2}),
        )
        recorder.outcomes, recorder.scripted = parts.outcomes, parts.scripted
        recorder.live.timeline().__enter__().faults = {
            name: SimpleNamespace(
                name=name.removeprefix("fault "), step=None if "fault " in name else "scenario", landed=landed
            )
            for name, landed in parts.scenarios.items()
        }
        experiment = module.SurvivalExperiment(plan, cluster, recorder, None, waiter=None, observer=parts, steps=parts)
        parts.is_fit = experiment.run()
        return parts

    return run


@pytest.mark.parametrize(
    ("behaviour", "stages"),
    [
        ({}, f"{STEPS} commands"),
        ({"declined": ["snapshot"]}, "load leader-change restart (snapshot) commands"),
        ({"declined": ["restart", "snapshot"]}, "load leader-change (restart) (snapshot)"),
        ({"exempt": ["n2"]}, "load (leader-change) (restart) (snapshot)"),
        ({"upgraded": ["n2"]}, f"{STEPS} upgrade commands"),
        ({"upgraded": ["n1"]}, f"{STEPS} leader-change upgrade commands"),
        (
            {"upgraded": ["n1"], "declined": ["leader-change"]},
            "load (leader-change) restart snapshot snapshot-restart upgrade commands",
        ),
        ({"upgraded": NODES}, f"{STEPS} (upgrade) commands"),
        ({"upgraded": NODES, "is_fully_modelled": True}, f"{STEPS} commands"),
        ({"fills": True}, "load leader-change restart commands snapshot-restart commands"),
        ({"fills": True, "declined": ["snapshot"]}, "load leader-change restart (snapshot) commands commands"),
    ],
)
def test_a_sound_cluster_takes_every_step_that_is_possible(run, behaviour, stages):
    parts = run(**behaviour)
    assert (parts.stages, parts.is_fit) == (stages, True)


@pytest.mark.parametrize(
    ("behaviour", "stages"),
    [
        ({"exempt": NODES}, "(load)"),
        ({"results": {"load": Result.BEHIND}}, "load"),
        (
            {"results": {"restart": Result.UNANSWERED}},
            "load leader-change restart",
        ),
        ({"results": {"commands": Result.UNSETTLED}, "with_state": ()}, "load commands"),
        ({"is_over_after": "leader-change"}, "load leader-change"),
    ],
)
def test_nothing_follows_a_stage_that_did_not_settle_or_that_decided_the_verdict(run, behaviour, stages):
    parts = run(**behaviour)
    assert (parts.stages, parts.is_fit) == (stages, False)


@pytest.mark.parametrize(("with_state", "fills"), [((), module.FILLS), (("get",), 1)])
def test_objects_get_commands_first_while_queries_show_no_state(run, with_state, fills):
    assert run(with_state=with_state).log == ["load", *["commands"] * fills, *STEPS.split()[1:], "commands"]


@pytest.mark.parametrize(
    ("behaviour", "heirs"),
    [
        ({"leaders": NODES}, ["n2 n3", "n3"]),
        ({"leaders": ["n1", "n2", "n1", "n3"]}, ["n2 n3", "n3", "n3"]),
        ({"leaders": ["n1", "n2"]}, ["n2 n3", *["n3"] * (module.TRIES_PER_VOTER * 3 - 1)]),
        ({"leaders": ["n1", "n2", "declined"]}, ["n2 n3", "n3"]),
        ({"leaders": NODES, "is_local": True}, ["n2 n3"]),
    ],
)
def test_the_leader_changes_until_each_voter_has_shown_its_state(run, behaviour, heirs):
    parts = run(**behaviour)
    assert (parts.heirs, "(leader-change)" in parts.log) == (heirs, False)


@pytest.mark.parametrize(("one_state", "stage"), [(True, "(snapshot)"), (False, "commands")])
def test_the_log_is_not_filled_while_the_only_object_has_an_unexplained_change(run, one_state, stage):
    parts = run(fills=True, one_state=one_state, results={"restart": Result.DIFFERENT}, causes=[Cause.STEP])
    assert parts.log[3] == stage


ALL_REACHED = dict.fromkeys(module.REPLACED_BY.values(), True)


@pytest.mark.parametrize(
    ("behaviour", "left_out"),
    [
        ({"scenarios": ALL_REACHED}, ["leader-change", "restart", "snapshot", "snapshot-restart"]),
        ({"scenarios": {**ALL_REACHED, "restart:snapshot": None}}, ["leader-change", "restart"]),
        ({"scenarios": {"fault restart": True}}, []),
        ({"scenarios": ALL_REACHED, "is_fully_modelled": False}, []),
    ],
)
def test_a_step_is_left_out_only_if_the_model_has_judged_its_scenario(run, behaviour, left_out):
    log = run(**{"is_fully_modelled": True, **behaviour}).log
    assert [step for step in STEPS.split() if step not in log] == left_out


def test_the_scenarios_that_replace_steps_exist():
    assert {*module.REPLACED_BY.values()} <= {*SCENARIOS, module.EVERY_NODE}


@pytest.mark.parametrize(("is_fully_modelled", "keys"), [(False, [100, 103, 106]), (True, [])])
def test_some_objects_of_scenarios_are_compared_unless_the_model_has_judged_them(run, is_fully_modelled, keys):
    assert run(scripted=range(100, 140), is_fully_modelled=is_fully_modelled).asked[4:7] == keys


@pytest.mark.parametrize(
    ("step", "causes", "experiments"),
    [
        ("restart", [Cause.STEP], ""),
        ("restart", [Cause.UNTRIED, Cause.STEP], "control"),
        ("restart", [Cause.UNTRIED, Why.BY_ITSELF], "control commands"),
        ("restart", [Cause.UNTRIED, Cause.UNTRIED, Cause.STEP], "control control"),
        ("restart", [Cause.UNTRIED, Cause.NEEDS_REPEAT, Cause.STEP], "control restart-again"),
        ("snapshot-restart", [Cause.NEEDS_REPEAT, Cause.STEP], "snapshot-again snapshot-restart-again"),
        ("restart", [Cause.NEEDS_REPEAT, Cause.NEEDS_SECOND_CONTROL, Cause.STEP], "restart-again control"),
    ],
)
def test_a_change_gets_experiments_until_its_cause_is_known(run, step, causes, experiments):
    parts = run(results={step: Result.DIFFERENT}, causes=causes)
    assert (parts.log, parts.is_fit) == (f"{STEPS} {experiments}".split(), causes[-1] is not Cause.STEP)
    assert all(parts.enough)


@pytest.mark.parametrize("cause", [Cause.UNTRIED, Cause.NEEDS_REPEAT, Cause.NEEDS_SECOND_CONTROL])
def test_a_crash_or_an_interruption_ends_the_experiments(run, cause):
    parts = run(results={"restart": Result.DIFFERENT}, causes=[Cause.UNTRIED, cause], is_over_after="control")
    assert (parts.stages, parts.is_fit) == (f"{STEPS} control", False)


def test_the_second_control_watches_the_same_clone_until_a_periodic_task_would_show(run):
    parts = run(results={"restart": Result.DIFFERENT}, causes=[Cause.NEEDS_SECOND_CONTROL, Cause.WATCHING])
    assert (parts.controls, parts.enough) == ([{"of": 1, "key": 50, "watch_s": PERIODIC_S}], [False])


@pytest.mark.parametrize("upgraded", [None, ["n2"]])
def test_the_settings_have_the_declared_delays_and_the_uncertain_objects(run, upgraded):
    settings = run(upgraded=upgraded).settings
    assert (settings.settle_s, settings.catch_up_s) == (module.SETTLE_S + 32, 15 + 32)
    assert (settings.uncertain, settings.upgraded) == ([2], upgraded)


def test_an_unused_object_is_compared_too_unless_the_server_has_one_state(run):
    keyed, single = run(), run(one_state=True)
    assert keyed.asked == [UNUSED_KEYS[0], 0, 2, 1]
    assert (keyed.settings.unused, single.settings.unused) == (UNUSED_KEYS[0], None)


def test_further_commands_prefer_objects_with_state(run):
    assert run().further == [1, 0, 2]


def test_late_effects_are_awaited_only_if_a_later_comparison_could_mistake_them(run):
    assert run().at_once == [False] * 5 + [True]
    assert run(is_fully_modelled=True).at_once == [True] * 6
