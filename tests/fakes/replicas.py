"""A class as a replicated server in virtual time, and a whole run against it: load, survival check and verdict."""

import json
from collections import defaultdict
from concurrent.futures import Future
from dataclasses import dataclass
from types import SimpleNamespace
from unittest.mock import patch

from answering import sender_of
from fake_cluster import FakeSystem, World, cluster_of

from capsize.checker.budget import Budget
from capsize.checker.linearizability import check_linearizable
from capsize.checker.survival.stages import SurvivalStep
from capsize.checker.survival.verdict import blame_steps, check_survival
from capsize.cluster.client import Client
from capsize.cluster.system import NodeStatus
from capsize.config import RunConfig
from capsize.errors import Declined, DefiniteError
from capsize.history.formats import read_history
from capsize.history.operation import Reply, freeze, thaw
from capsize.history.recorder import Recorder
from capsize.history.verdict import merge
from capsize.test.experiments.idle_steps import FAULTS
from capsize.test.experiments.state import SurvivalExperiment
from capsize.test.plan.setup import Setup
from capsize.test.survival.observer import Observer, unused_keys
from capsize.waiter import Waiter
from capsize.workloads.framework.spec_workload import workload_of

NODES = ("n1", "n2", "n3")
OPTIONS = {
    "lag_s": {},  # by node, how late local queries see an entry
    "step_s": 2.0,
    "has_index": True,
    "never_applied": None,  # unless None, the status has a commit index: the length of the log plus this
    "forwards": False,  # whether the leader answers all queries that are not local
    "upgrades": False,
    "upgraded_first": (),
    "interrupted_at": 1e9,
    "unknown_outcomes": False,  # whether the last command of the load loses its answer
    "client_routes": False,
    "unfair": {},
    "fills": 0,  # how many commands a snapshot needs; with 0 there is a hook
}


class Copy:
    """The objects of one node after the first entries of the log. An object knows its copy as `self.on`."""

    def __init__(self, cluster, node, lag_s):
        self.cluster, self.node, self.lag_s = cluster, node, lag_s
        self.index, self.logged_at, self.objects, self.ids = 0, 0.0, {}, defaultdict(int)

    def object(self, key):
        if key not in self.objects:
            new = self.objects[key] = object.__new__(self.cluster.server)
            new.on, new.own_key, new.__server__ = self, key, self
            new.__init__()
        return self.objects[key]

    def new_id(self, kind, **_):
        self.ids[kind] += 1
        return f"{kind}{self.ids[kind]}"

    def choose(self, options):
        return sorted(options, key=repr)[0]

    def apply(self):
        """Return the answer to the last entry. An entry without a key is an event, such as `restarted`."""
        answer = None
        for logged_at, f, key, arguments in self.cluster.log[self.index :]:
            if logged_at > self.cluster.now - self.lag_s:
                break
            self.index, self.logged_at = self.index + 1, logged_at
            if key is not None:
                answer = getattr(self.object(key), f)(**thaw(arguments))
            for each in list(self.objects.values()) if key is None else ():
                getattr(each, f, lambda: None)()
        return answer


class Replicas(FakeSystem):
    """It is also the clock of the test. The class `server` may set the attributes in `OPTIONS`."""

    def __init__(self, server, workload):
        super().__init__()
        vars(self).update({name: getattr(server, name, default) for name, default in OPTIONS.items()})
        self.server, self.workload = server, workload
        self.now, self.term, self.leader_name, self.restarts = 0.0, 1, "n1", 0
        self.log, self.has_snapshot, self.upgraded = [], False, set()
        self.latest = {node: Copy(self, node, 0.0) for node in NODES}
        self.own = {node: Copy(self, node, self.lag_s.get(node, 0.0)) for node in NODES}

    def now_ns(self):
        return int(self.now * 1e9)

    def append(self, f, key=None, arguments=None):
        self.log.append((self.now, f, key, arguments))

    def answer(self, node, op):
        assert isinstance(op.value, dict), "clients get the arguments as a dict"
        self.now += 0.0005
        rule = self.workload.query_rules.get(op.f)
        copy = self.latest[self.leader_name if self.forwards else node]
        if rule is None:
            copy.apply()
            self.append(op.f, op.key, op.value)
            return copy.apply()
        copy = self.own[node] if rule.local else copy
        copy.apply()
        try:
            return getattr(copy.object(op.key), op.f)(**thaw(op.value))
        except KeyError:
            raise DefiniteError("404 not found") from None

    def client(self, node, process):
        cluster = self

        class Asking(Client):
            def invoke(self, op):
                return Reply(json.loads(json.dumps(cluster.answer(node.name, op), default=list)))

        return Asking()

    def status(self, node):
        self.own[node.name].apply()
        role, index = "leader" if node.name == self.leader_name else "follower", self.own[node.name].index
        applied = index if self.has_index else None
        committed = None if self.never_applied is None else len(self.log) + self.never_applied
        return NodeStatus(
            node.name, role, self.term, leader=self.leader_name, applied_index=applied, commit_index=committed
        )

    def install(self, node):
        self.upgraded.add(node.name)

    def command(self, node):
        if node.name == "n3":  # all nodes are restarted together, or else this one is the last to be upgraded
            self.restarts, self.term, self.now = self.restarts + 1, self.term + 1, self.now + self.step_s
            self.append("restarted")
        return super().command(node)


class VirtualSteps:
    """The steps without the session, whose faults need real time."""

    def __init__(self, replicas, cluster, config, recorder):
        self._replicas, self._cluster, self._config, self._recorder = replicas, cluster, config, recorder

    def voters(self):
        return list(NODES)

    def change_leader(self, heirs):
        self._require(SurvivalStep.LEADER_CHANGE)
        replicas, old = self._replicas, self._replicas.leader_name
        replicas.leader_name = min({*NODES} - {old}, key=lambda node: (node not in heirs, node < old, node))
        replicas.append("failed_over")
        replicas.term, replicas.now = replicas.term + 1, replicas.now + replicas.step_s
        return {"nodes": [replicas.leader_name], "old_leader": old}

    def snapshot(self, may_send):
        self._require(SurvivalStep.SNAPSHOT)
        replicas = self._replicas
        if replicas.fills and not may_send:
            raise Declined("no hook")
        key = 0 if replicas.workload.definition.one_state else replicas.workload.new_object()
        for op in [replicas.workload.next_command(key) for _ in range(replicas.fills)]:
            self._recorder.invoke(10**6, op, "n1")
            self._recorder.complete(10**6, op, "n1", "ok", result=freeze(replicas.answer("n1", op)))
        replicas.has_snapshot, replicas.now = True, replicas.now + 1.0
        return {"nodes": list(NODES)}

    def restart(self, step):
        self._require(step)
        if reason := self._replicas.unfair.get("restarts"):
            raise Declined(reason)
        for node in self._cluster.nodes:
            self._replicas.command(node)
        return {"nodes": list(NODES)}

    def upgrade(self, wait_for_service):
        pending = [node for node in self._cluster.nodes if node.name not in self._cluster.upgraded]
        for node in pending:
            self._cluster.switch(node, upgraded=True)
            self._replicas.command(node)
            wait_for_service(node)
        return {"nodes": [node.name for node in pending]}

    def _require(self, step):
        if FAULTS[step] in self._config.skipped_faults:
            raise Declined("skipped")


class ReplicasWaiter(Waiter):
    """Waits in the virtual time of the replicas."""

    def __init__(self, replicas):
        super().__init__()
        self._replicas = replicas

    @property
    def is_cancelled(self):
        return self._replicas.now >= self._replicas.interrupted_at

    def now_s(self):
        return self._replicas.now

    def _block(self, alarm, seconds):
        self._replicas.now += seconds


@dataclass
class Run:
    """`is_fit` is what the experiment returned."""

    cluster: Replicas
    history: object
    is_fit: bool

    def verdict(self, spec=None):
        """Return the verdict of the model and of the comparison, with the run's class or with another."""
        workload = self.cluster.workload if spec is None else workload_of(spec)(1, 1)
        model = workload.model and workload.model()
        verdicts = [check_survival(self.history, workload.query_rules, model)]
        if model is not None:
            of_operations = check_linearizable(self.history, model, budget=Budget())
            verdicts.append(blame_steps(of_operations, self.history, workload.query_rules, model))
        return merge("run", verdicts)

    def steps(self):
        lines = (line["value"] for line in self.history.faults if line["f"] == "state-step")
        return [line["step"] for line in lines if "skipped" not in line]


def _at_once(name, call):
    """Threads would take most of the time, and make the clock's readings depend on their order."""
    done = Future()
    try:
        done.set_result(call())
    except Exception as error:
        done.set_exception(error)
    return done


@patch("capsize.test.survival.observer.MIN_PAUSE_S", 0.65)
@patch("capsize.test.survival.commands.FURTHER_COMMANDS", 12)
@patch("capsize.test.survival.asking.in_background", _at_once)
@patch("capsize.test.clients.worker.BoundedClient", lambda client, timeout_s: client)
def run(spec, server, folder, *, requests=30, seed=1, lines=(), takes_steps=True, changed_once=None, **config):
    """Send a load to `server`, and check that its state survives. The event `loaded` comes in between."""
    workload = workload_of(spec)(seed, 1)
    replicas, world = Replicas(server, workload), World(3)
    world.alive = dict.fromkeys(NODES, True)
    cluster = cluster_of(world, replicas)
    cluster.then = replicas if replicas.upgrades else None
    config = RunConfig(seed=seed, recovery_timeout_s=15.0, **config)
    recorder = Recorder(folder / "history.jsonl", replicas)
    plan = SimpleNamespace(
        workload=workload, system=replicas, config=config, setup=Setup(changed_once=changed_once or {})
    )
    waiter = ReplicasWaiter(replicas)
    observer = Observer(plan, cluster, recorder, replicas, sender_of(workload, waiter), bool, bool)
    observer.ask_empty_cluster(unused_keys(workload) or [0])
    _load(replicas, recorder, requests)
    for node in replicas.upgraded_first:
        cluster.switch(cluster.node(node), upgraded=True)
    replicas.append("loaded")
    for line in lines:
        recorder.nemesis(*line)
    recorder.phase("survival", nodes=NODES)
    steps = VirtualSteps(replicas, cluster, config, recorder)
    is_fit = SurvivalExperiment(plan, cluster, recorder, replicas, waiter=waiter, observer=observer, steps=steps).run(
        takes_steps=takes_steps
    )
    recorder.phase("interrupted" if waiter.is_cancelled else "done")
    recorder.close()
    cluster.destroy()
    return Run(replicas, read_history(recorder.path), is_fit)


def run_to_the_end(spec, server, folder):
    """Like the runner, try a second cluster if only that can prove a change."""
    first = run(spec, server, folder)
    if changed_once := first.verdict().figures["survival"].get("changed_once"):
        (folder / "second").mkdir()
        return run(spec, server, folder / "second", changed_once=changed_once)
    return first


def _load(replicas, recorder, requests):
    workload, client = replicas.workload, replicas.client(SimpleNamespace(name="n1"), 0)
    for process, op in zip(range(requests), workload.requests(0), strict=False):
        replicas.now += 0.02
        recorder.invoke(process, op, "n1")
        try:
            outcome, result = "ok", freeze(client.invoke(op).result)
        except DefiniteError:
            outcome, result = "fail", None
        recorder.complete(process, op, "n1", outcome, result=result)
        workload.on_answer(0, op, outcome, thaw(result))
    for key in list(recorder.keys.values()) if replicas.unknown_outcomes else ():
        recorder.invoke(requests + key, op := workload.next_command(key), "n1")
        recorder.complete(requests + key, op, "n1", "info")
