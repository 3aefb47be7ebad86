"""The experiment and its checker on small servers in virtual time: each bug is named, and each oddity passes."""

import copy
import random
from types import SimpleNamespace

import pytest
from fake_cluster import FakeSystem, World, cluster_of

from capsize.checker.survival.rules import QueryRule
from capsize.checker.survival.verdict import check_survival
from capsize.cluster.client import Client
from capsize.cluster.system import NodeStatus
from capsize.config import RunConfig
from capsize.errors import DefiniteError, NotLeader
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.timeline import Timeline
from capsize.history.cluster.upgrades import list_changes
from capsize.history.formats import read_history
from capsize.history.operation import Invocation, Reply, freeze
from capsize.history.recorder import Recorder
from capsize.report.survival_text import survival_notes
from capsize.run.survival.experiment import SurvivalExperiment

NODES = ("n1", "n2", "n3")
STEPS = ["load", "leader-change", "restart", "snapshot", "snapshot-restart"]


class Jobs(FakeSystem):
    """A sound server. It is also the clock of the test, and its signal. Each step takes two seconds."""

    rule = QueryRule()
    keys = (0, 1, 2)
    unknown_keys = ()
    upgrades = False
    interrupted_at = 1e9

    def __init__(self):
        super().__init__()
        self.now, self.term, self.leading, self.index = 0.0, 1, "n1", 100
        self.states = {node: {} for node in NODES}
        self.has_snapshot, self.starts, self.upgraded = False, 0, set()

    def now_ns(self):
        return int(self.now * 1e9)

    def wait(self, seconds):
        self.now += seconds
        return self.is_set()

    def is_set(self):
        return self.now >= self.interrupted_at

    def submit(self, key):
        self.index += 1
        for state in self.states.values():
            state.setdefault(key, []).append({"id": self.index, "at": self.now, "owner": "alice"})

    def jobs(self, node, key):
        return self.states[node].get(key, [])

    def more(self, node, key):
        return {}

    def applied(self, node):
        return self.index

    def on_restart(self, node): ...
    def on_failover(self): ...
    def after_load(self): ...

    def client(self, node, process):
        server = self

        class Asking(Client):
            def invoke(self, op):
                if op.f == "submit":
                    return Reply(server.submit(op.key))
                return Reply(freeze({"jobs": server.jobs(node.name, op.key), **server.more(node.name, op.key)}))

        return Asking()

    def status(self, node):
        role = "leader" if node.name == self.leading else "follower"
        return NodeStatus(node.name, role, self.term, applied_index=self.applied(node.name))

    def transfer_leadership(self, leader, to):
        self.leading, self.term, self.index, self.now = to.name, self.term + 1, self.index + 1, self.now + 2
        self.on_failover()

    def snapshot(self, node):
        self.has_snapshot = True

    def install(self, node):
        self.upgraded.add(node.name)

    def command(self, node):
        if node.name == "n1":
            self.starts, self.now = self.starts + 1, self.now + 2
        self.on_restart(node.name)
        return super().command(node)


def record(server, folder, lines=(), **config):
    world = World(3)
    world.alive = dict.fromkeys(NODES, True)
    cluster = cluster_of(world, server)
    cluster.then = server if server.upgrades else None
    workload = SimpleNamespace(
        reads=("list",),
        settles_s=0.0,
        query_rules={"list": server.rule},
        state_queries=lambda keys: [Invocation("list", key) for key in keys],
        on_answer=lambda *_: None,
    )
    plan = SimpleNamespace(
        workload=workload, system=server, config=RunConfig(seed=1, recovery_timeout_s=15.0, **config)
    )
    recorder = Recorder(folder / "history.jsonl", server)
    experiment = SurvivalExperiment(plan, cluster, recorder, server, interrupted=server, show=str, has_crash=bool)
    experiment.ask_empty_cluster()
    for process, key in enumerate(server.keys * 2):
        recorder.invoke(process, Invocation("submit", key), "n1")
        server.submit(key)
        recorder.complete(process, Invocation("submit", key), "n1", "info" if key in server.unknown_keys else "ok")
    server.now = 10.0
    server.after_load()
    for line in lines:
        recorder.nemesis(*line)
    recorder.phase("survival", nodes=NODES)
    experiment.run()
    recorder.phase("interrupted" if server.is_set() else "done")
    recorder.close()
    cluster.destroy()
    return Timeline.of(read_history(recorder.path))


def variant(base=Jobs, **members):
    return type(base.__name__, (base,), members)


def with_field(name, value, **members):
    return variant(more=lambda self, node, key: {name: value(self, node, key)}, **members)


class SnapshotOmitsOwners(Jobs):
    def on_restart(self, node):
        for job in self.states[node][0] if self.has_snapshot else ():
            job["owner"] = ""


class ReplaysTwice(Jobs):
    def on_restart(self, node):
        self.states[node][0] += copy.deepcopy(self.states[node][0])


class OneNodeForgets(Jobs):
    def on_restart(self, node):
        self.states["n3"] = {}


class KeepsDeletedJob(Jobs):
    def after_load(self):
        self.states["n2"][0].append({"id": 5, "at": 0, "owner": "bob"})


class FailoverForgets(Jobs):
    def on_failover(self):
        self.states = {node: {} for node in NODES}


class ReadsClockWhileApplying(Jobs):
    def jobs(self, node, key):
        return [{**job, "at": job["id"] + NODES.index(node) / 10} for job in super().jobs(node, key)]


class ReversesAtRestart(Jobs):
    def on_restart(self, node):
        self.states[node][0].reverse()


class UpgradeDropsOwners(Jobs):
    upgrades = True

    def on_restart(self, node):
        for job in self.states[node][0] if node in self.upgraded else ():
            del job["owner"]


class CountsDown(Jobs):
    def jobs(self, node, key):
        return [{**job, "ttl": int(3600 - self.now)} for job in super().jobs(node, key)]


class Expires(Jobs):
    ttl_s = 10.5

    def jobs(self, node, key):
        return [job for job in super().jobs(node, key) if self.now < job["at"] + self.ttl_s or job["id"] == 5]


class AppliesLate(Jobs):
    unknown_keys = (0,)

    def on_failover(self):
        if self.term == 2:
            self.submit(0)


class Lags(Jobs):
    rule = QueryRule(local=True)
    until_s = 23

    def is_behind(self, node):
        return node == "n3" and self.now < self.until_s

    def jobs(self, node, key):
        return [] if self.is_behind(node) else super().jobs(node, key)

    def applied(self, node):
        return 1 if self.is_behind(node) else self.index


class LoadsSlowly(Jobs):
    loaded_s = 0

    def on_restart(self, node):
        self.loaded_s = self.now + (8 if self.rule.local else 4)

    def jobs(self, node, key):
        return [] if self.now < self.loaded_s else super().jobs(node, key)


class OnlyLeaderAnswers(Jobs):
    def jobs(self, node, key):
        if node != self.leading:
            raise NotLeader("not the leader")
        return super().jobs(node, key)


class SilentAfterRestart(Jobs):
    silent = NODES

    def jobs(self, node, key):
        if self.starts and node in self.silent:
            raise DefiniteError("still loading")
        return super().jobs(node, key)


def both(*bases):
    return type("".join(base.__name__ for base in bases), bases, {})


def no_index(self, node):
    return None


@pytest.mark.parametrize(
    ("server", "name", "step", "field", "nodes"),
    [
        (SnapshotOmitsOwners, "state-changed", "snapshot-restart", "list.jobs.*.owner", NODES),
        (both(CountsDown, SnapshotOmitsOwners), "state-changed", "snapshot-restart", "list.jobs.*.owner", NODES),
        (both(AppliesLate, SnapshotOmitsOwners), "state-changed", "snapshot-restart", "list.jobs.*.owner", NODES),
        (ReplaysTwice, "state-changed", "restart", "list.jobs.*", NODES),
        (both(Lags, ReplaysTwice), "state-changed", "restart", "list.jobs.*", NODES),
        (OneNodeForgets, "state-diverged", "restart", "list.jobs.*", ("n3",)),
        (KeepsDeletedJob, "state-diverged", "load", "list.jobs.*", ("n2",)),
        (both(CountsDown, Expires, KeepsDeletedJob), "state-diverged", "load", "list.jobs.*", ("n2",)),
        (variant(KeepsDeletedJob, applied=no_index, rule=Lags.rule), "state-diverged", "load", "list.jobs.*", ("n2",)),
        (both(OnlyLeaderAnswers, KeepsDeletedJob), "state-changed", "leader-change", "list.jobs.*", ("n2",)),
        (FailoverForgets, "state-changed", "leader-change", "list.jobs.*", NODES),
        (variant(FailoverForgets, unknown_keys=Jobs.keys), "state-changed", "leader-change", "list.jobs.*", NODES),
        (ReadsClockWhileApplying, "state-diverged", "load", "list.jobs.*.at", ("n2",)),
        (
            with_field("digest", lambda s, node, _: s.now and ord(node[1]), keys=(0,)),
            "state-diverged",
            "load",
            "list.digest",
            ("n2",),
        ),
        (
            variant(ReversesAtRestart, rule=QueryRule(ordered=True)),
            "state-changed",
            "restart",
            "the order of list.jobs",
            NODES,
        ),
        (with_field("hash", lambda s, _, key: f"h{key}{s.starts}"), "state-changed", "restart", "list.hash", NODES),
        (with_field("next", lambda s, *_: 7 - s.starts), "state-changed", "restart", "list.next", NODES),
        (UpgradeDropsOwners, "state-changed", "upgrade", "list.jobs.*.owner", NODES),
        (
            with_field("version", lambda s, *_: f"v{s.starts}", keys=(0,)),
            "state-changed",
            "restart",
            "list.version",
            NODES,
        ),
        (
            with_field("locks", lambda s, *_: [{"term": s.starts}]),
            "state-changed",
            "restart",
            "list.locks.*.term",
            NODES,
        ),
        (
            with_field("holder", lambda s, *_: "" if s.starts else "n1"),
            "state-changed",
            "restart",
            "list.holder",
            NODES,
        ),
    ],
)
def test_a_bug_is_reported_with_its_field_and_step(server, name, step, field, nodes, tmp_path):
    verdict = check_survival(record(server(), tmp_path))
    (anomaly,) = verdict.anomalies
    assert verdict.valid is False
    assert (anomaly.name, anomaly.details["step"], anomaly.details["fields"]) == (name, step, [field])
    assert anomaly.facts.nodes == nodes


@pytest.mark.parametrize(
    ("server", "ignored"),
    [
        (Jobs, {}),
        (OnlyLeaderAnswers, {}),
        (Lags, {}),
        (variant(Lags, applied=no_index), {}),
        (variant(Lags, applied=no_index, rule=QueryRule()), {}),
        (LoadsSlowly, {}),
        (variant(LoadsSlowly, rule=Lags.rule), {}),
        (CountsDown, {"list.jobs.*.ttl": "changes by itself"}),
        *[(variant(Expires, ttl_s=ttl_s), {"list.jobs.*": "changes by itself"}) for ttl_s in (10.5, 12, 14, 16, 18)],
        (with_field("tick", lambda s, *_: s.now // 14), {"list.tick": "changes by itself"}),
        (
            with_field("idle", lambda s, node, _: 0 if node == s.leading else int(s.now)),
            {"list.idle": "changes by itself"},
        ),
        (
            with_field("rss", lambda s, node, _: ord(node[1]) + s.starts, keys=(0,)),
            {"list.rss": "each node has its own"},
        ),
        (with_field("uuid", lambda s, node, _: s.now and ord(node[1])), {"list.uuid": "each node has its own"}),
        (with_field("via", lambda s, *_: f"http://{s.leading}:80"), {"list.via": "describes the server"}),
        (with_field("raftTerm", lambda s, *_: s.term + 50), {"list.raftTerm": "describes the server"}),
        (with_field("position", lambda s, *_: s.index), {"list.position": "describes the server"}),
        (with_field("boot", lambda s, *_: f"b{s.starts}-{s.term}"), {"list.boot": "describes the server"}),
        (
            with_field("as", lambda s, node, _: s.now and ["Follower", "Leader"][node == s.leading]),
            {"list.as": "describes the server"},
        ),
        (ReversesAtRestart, {"the order of list.jobs": "not declared as ordered"}),
        (variant(ReadsClockWhileApplying, rule=QueryRule(ignore=("at",))), {"list.at": "declared"}),
    ],
)
def test_a_sound_server_survives_all_steps_and_its_ignored_fields_are_listed(server, ignored, tmp_path):
    verdict = check_survival(record(server(), tmp_path))
    assert verdict.valid is True
    assert (verdict.figures["survived"], verdict.figures["ignored"]) == (STEPS, ignored)
    notes = " ".join(survival_notes(SimpleNamespace(figures={"survival": verdict.figures})))
    assert all(text in notes for text in ("a restart from a snapshot", *ignored))


def test_lists_in_a_random_order_with_countdowns_are_the_same(tmp_path):
    server = variant(CountsDown, jobs=lambda s, *at: sorted(CountsDown.jobs(s, *at), key=lambda _: random.random()))
    assert check_survival(record(server(), tmp_path)).valid is True


def test_a_new_release_may_add_fields(tmp_path):
    def more(self, node, key):
        return {"version": "2", "paused": False} if node in self.upgraded else {"version": "1"}

    timeline = record(variant(upgrades=True, more=more)(), tmp_path)
    verdict = check_survival(timeline)
    assert (verdict.valid, verdict.figures["survived"]) == (True, [*STEPS, "upgrade"])
    assert [change.node for change in list_changes(timeline)] == list(NODES)


@pytest.mark.parametrize(
    ("server", "config", "unchecked"),
    [
        (AppliesLate, {}, "the state after a change of leader"),
        (variant(ReplaysTwice, unfair={"restarts": "it has no disk"}), {}, "the state after a restart"),
        (variant(ReplaysTwice, forgets=lambda *_: "it has no disk"), {}, "the state after a restart"),
        (SnapshotOmitsOwners, {"skip_faults": "snapshot"}, "the state after a snapshot"),
        (variant(KeepsDeletedJob, client_routes=True), {}, "that the nodes agree"),
        (variant(SilentAfterRestart, silent=("n3",), rule=Lags.rule), {}, "the state of n3"),
    ],
)
def test_what_could_not_be_checked_is_named(server, config, unchecked, tmp_path):
    verdict = check_survival(record(server(), tmp_path, **config))
    assert verdict.valid is True
    assert unchecked in verdict.figures["unchecked"]


@pytest.mark.parametrize(
    "server",
    [
        SilentAfterRestart,
        variant(Lags, until_s=1e9),
        variant(OneNodeForgets, applied=no_index, rule=Lags.rule),
        with_field("drift", lambda s, *_: s.starts and s.now),
        variant(interrupted_at=12),
        variant(KeepsDeletedJob, interrupted_at=13),
        variant(ReplaysTwice, interrupted_at=25),
    ],
)
def test_what_is_not_proved_is_unknown(server, tmp_path):
    assert check_survival(record(server(), tmp_path)).valid == "unknown"


@pytest.mark.parametrize(("applied", "valid"), [(Jobs.applied, False), (no_index, "unknown")])
def test_trouble_of_the_machine_excuses_only_a_node_that_may_be_behind(applied, valid, tmp_path):
    lines = [("stood-still", {"for_s": 5.0})]
    assert check_survival(record(variant(KeepsDeletedJob, applied=applied)(), tmp_path, lines)).valid == valid


def test_a_node_whose_files_were_damaged_is_neither_compared_nor_restarted(tmp_path):
    server, damage = KeepsDeletedJob(), {"id": 1, "phase": "inject", "targets": ["n2"], "fault": {"fault": "bit-flip"}}
    verdict = check_survival(record(server, tmp_path, [("bit-flip", damage)]))
    assert (verdict.valid, verdict.figures["survived"], server.starts) == (True, ["load"], 0)


def test_other_checkers_know_of_the_restarts(tmp_path):
    roster = Roster(record(Jobs(), tmp_path))
    assert roster.may_have_restarted("n2", 12 * 10**9, 13 * 10**9)
    assert not roster.may_have_restarted("n2", 0, 9 * 10**9)


def test_a_run_that_never_compared_its_nodes_is_not_valid():
    assert check_survival(Timeline()) is None
    assert check_survival(Timeline([{"f": "state-step", "value": {"step": "start"}}])).valid == "unknown"


@pytest.mark.parametrize("server", [variant(interrupted_at=12), variant(SilentAfterRestart, interrupted_at=20)])
def test_an_interrupted_check_without_a_difference_is_no_sign_of_a_bug(server, tmp_path):
    verdict = check_survival(record(server(), tmp_path))
    assert {str(axis): finding.valid for axis, finding in verdict.axes.items()} == {"coverage": "unknown"}
