"""Whole runs against small servers in virtual time: each bug is named, each oddity passes, and no guess decides."""

import random

import pytest
from replicas import NODES, run, run_to_the_end

from capsize.analysis.ignoring import Ignored
from capsize.checker.survival.verdict import check_survival
from capsize.errors import DefiniteError, NotLeader
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.timeline import Timeline
from capsize.history.cluster.upgrades import list_changes
from capsize.history.columns import History
from capsize.report.survival_text import survival_notes
from capsize.spec import ANY, Spec, any_order, command, including, query, seen, unique

pytestmark = pytest.mark.slow
STEPS = ["load", "leader-change", "restart", "snapshot", "snapshot-restart", "commands"]
CHANGED, DIVERGED = "state-changed", "state-diverged"


def variant(base, *mixins, **members):
    return type(base.__name__, (*mixins, base), members)


def one_state(spec):
    return type(spec.__name__, (spec,), {}, one_state=True)


def declaring(spec, name, **options):
    """Return the class with other options for a query without arguments."""
    old = getattr(spec, name)
    has_body = old.__code__.co_names != ()
    new = (lambda self: old(self)) if has_body else _without_body()
    return variant(spec, **{name: query(**options)(new)})


def _without_body():
    def show(self): ...

    return show


# -- classes without bodies -------------------------------------------------------------------------------------------
class Open(Spec):
    @command(amount=range(1, 100))
    def add(self, amount): ...

    @query
    def show(self): ...


class OpenLocal(Open):
    @query(local=True)
    def inspect(self): ...


class Counter(OpenLocal):
    """A sound server. `more` adds fields to its answers."""

    def __init__(self):
        self.total, self.jobs = 0, []

    def add(self, amount):
        self.total += amount
        self.jobs.append({"id": self.new_id("job"), "owner": f"user{amount}", "at": self.on.logged_at})
        return self.jobs[-1]["id"]

    def more(self):
        return {}

    def show(self):
        return {"total": self.total, "jobs": self.jobs, **self.more()}

    def inspect(self):
        return self.show()

    @property
    def now(self):
        return self.on.cluster.now

    @property
    def cluster(self):
        return self.on.cluster


def with_fields(more, base=Counter, **members):
    return variant(base, more=more, **members)


def in_each_job(more, base=Counter, **members):
    def show(self):
        return {"total": self.total, "jobs": [{**job, **more(self, job)} for job in self.jobs]}

    return variant(base, show=show, **members)


class ResetsTotal(Counter):
    def restarted(self):
        self.total = 0


class Forgets(Counter):
    def restarted(self):
        self.__init__()


class SnapshotOmitsOwners(Counter):
    def restarted(self):
        for job in self.jobs if self.cluster.has_snapshot else ():
            job["owner"] = ""


class ReplaysTwice(Counter):
    def restarted(self):
        self.jobs = self.jobs * 2


class OneNodeForgets(Counter):
    def restarted(self):
        if self.on.node == "n3":
            self.__init__()


class KeepsDeletedJob(Counter):
    def loaded(self):
        if self.on.node == "n2" and self.own_key == 0:
            self.jobs.append({"id": "old", "owner": "bob", "at": 0})


class FailoverResets(Counter):
    def failed_over(self):
        self.total = 0


class Reverses(Counter):
    def restarted(self):
        self.jobs.reverse()


class UpgradeDropsOwners(Counter):
    upgrades = True

    def restarted(self):
        for job in self.jobs if self.on.node in self.cluster.upgraded else ():
            del job["owner"]


class Expiring(Counter):
    """Jobs with an odd amount expire."""

    ttl_s = 2.0

    def show(self):
        return {
            "jobs": [job for job in self.jobs if int(job["owner"][4:]) % 2 == 0 or self.now < job["at"] + self.ttl_s]
        }


class Auction(Counter):
    step_s = 8.0

    def show(self):
        return {"total": self.total, "open": not self.jobs or self.now < self.jobs[0]["at"] + 14}


class LoadsSlowly(Counter):
    loading_s, loaded_at = 4.0, 0.0

    def restarted(self):
        self.loaded_at = self.on.logged_at + self.loading_s

    def show(self):
        return {"total": 0, "jobs": []} if self.now < self.loaded_at else super().show()


class OnlyLeaderAnswers(Counter):
    refusal = NotLeader

    def show(self):
        if self.on.node != self.cluster.leader_name:
            raise self.refusal("ask the leader")
        return super().show()


class AppliesLate(Counter):
    unknown_outcomes = True

    def failed_over(self):
        self.total += self.total > 0 and self.on.logged_at < 5


class SilentAfterRestart(Counter):
    silent, error = NODES, ConnectionError

    def show(self):
        if self.cluster.restarts and self.on.node in self.silent:
            raise self.error("still loading")
        return super().show()


class Files(Spec):
    @command
    def create(self): ...

    @command(file=seen("create"), weight=0.5)
    def remove(self, file): ...

    @query(file=seen("create"), local=True)
    def stat(self, file): ...

    @query
    def name(self): ...


class FileServer(Files):
    def __init__(self):
        self.files, self.made = {}, []

    def create(self):
        self.made.append(self.new_id("file"))
        self.files[self.made[-1]] = "data"
        return self.made[-1]

    def remove(self, file):
        self.files.pop(file, None)

    def stat(self, file):
        return self.files[file]

    def name(self):
        return "files"


class FilesComeBack(FileServer):
    def restarted(self):
        self.files = dict.fromkeys(self.made, "data")


class OneNodeLosesFiles(FileServer):
    def restarted(self):
        if self.on.node == "n3":
            self.files = dict(list(self.files.items())[1:])


def stat_with(more, **members):
    return variant(FileServer, stat=lambda self, file: {"data": self.files[file], **more(self)}, **members)


ALL_LAG = dict.fromkeys(NODES, 0.6)


def clock(self):
    return {"p99_ms": self.now}


def countdown(self, job):
    return {"ttl": int(job["at"] + 3600 - self.now)}


def total_and_ttl(self):
    return [self.total, 4000 - int(self.now)]


def metrics(self):
    return [{"name": "total", "value": self.total}, {"name": "uptime", "value": self.now}]


def crc(self):
    is_off = self.on.node == "n2" and self.total > 0
    return {"p99_ms": self.now, "crc32": self.total + is_off, "shards": [{"id": 1, "owner": "n3" if is_off else "n1"}]}


def count_of_jobs(self):
    return {"count": len(Expiring.show(self)["jobs"])}


def owners_by_id(self):
    return {job["id"]: job["owner"] for job in self.jobs}


def locally(inspect, **members):
    """Return a server that loses its total, which only the local query shows."""
    return variant(ResetsTotal, show=lambda _: "up", inspect=inspect, **members)


BUGS = {
    "a counter is reset": (Open, ResetsTotal, CHANGED, "restart", ["show.total"], NODES),
    "the same with one state": (one_state(Open), ResetsTotal, CHANGED, "restart", ["show.total"], NODES),
    "the same beside a clock": (Open, with_fields(clock, ResetsTotal), CHANGED, "restart", ["show.total"], NODES),
    "the same while all nodes lag": (
        OpenLocal,
        locally(Counter.show, lag_s=ALL_LAG),
        CHANGED,
        "restart",
        ["inspect.total"],
        NODES,
    ),
    "the same while the status shows that all nodes lag": (
        OpenLocal,
        locally(Counter.show, lag_s=dict.fromkeys(NODES, 4), never_applied=0),
        CHANGED,
        "restart",
        ["inspect.total"],
        NODES,
    ),
    "the same while one node lags without an index": (
        OpenLocal,
        locally(Counter.show, lag_s={"n3": 8}, has_index=False),
        CHANGED,
        "restart",
        ["inspect.total"],
        NODES,
    ),
    "the same late, and beside a clock of the same name": (
        OpenLocal,
        locally(metrics, lag_s=ALL_LAG),
        CHANGED,
        "restart",
        ["inspect.*.value"],
        NODES,
    ),
    "the same beside a countdown in one list": (
        Open,
        variant(ResetsTotal, show=total_and_ttl),
        CHANGED,
        "restart",
        ["show.*"],
        NODES,
    ),
    "the same beside a clock of the same name": (
        Open,
        variant(ResetsTotal, show=metrics),
        CHANGED,
        "restart",
        ["show.*.value"],
        NODES,
    ),
    "the same in a field named term": (
        Open,
        variant(ResetsTotal, show=lambda s: {"term": s.total}),
        CHANGED,
        "restart",
        ["show.term"],
        NODES,
    ),
    "a number that equals the index is lost with the log": (
        one_state(Open),
        variant(Forgets, show=lambda s: {"jobs": len(s.jobs)}),
        CHANGED,
        "restart",
        ["show.jobs"],
        NODES,
    ),
    "a snapshot omits a field": (Open, SnapshotOmitsOwners, CHANGED, "snapshot-restart", ["show.jobs.*.owner"], NODES),
    "the same beside countdowns": (
        Open,
        in_each_job(countdown, SnapshotOmitsOwners),
        CHANGED,
        "snapshot-restart",
        ["show.jobs.*.owner"],
        NODES,
    ),
    "the same under ids": (
        Open,
        variant(SnapshotOmitsOwners, show=owners_by_id),
        CHANGED,
        "snapshot-restart",
        None,
        NODES,
    ),
    "the same after a late command": (
        Open,
        variant(SnapshotOmitsOwners, AppliesLate),
        CHANGED,
        "snapshot-restart",
        ["show.jobs.*.owner"],
        NODES,
    ),
    "the log is replayed twice": (Open, ReplaysTwice, CHANGED, "restart", ["show.jobs.*"], NODES),
    "the same with one state, too": (one_state(Open), ReplaysTwice, CHANGED, "restart", ["show.jobs.*"], NODES),
    "permanent jobs are lost while others expire": (
        Open,
        variant(Expiring, Forgets),
        CHANGED,
        "restart",
        ["show.jobs.*"],
        NODES,
    ),
    "the same in a count": (
        Open,
        variant(Expiring, Forgets, show=count_of_jobs),
        CHANGED,
        "restart",
        ["show.count"],
        NODES,
    ),
    "one node forgets": (Open, OneNodeForgets, DIVERGED, "restart", None, ("n3",)),
    "one node keeps a job": (Open, KeepsDeletedJob, DIVERGED, "load", ["show.jobs.*"], ("n2",)),
    "the same without an index": (
        OpenLocal,
        variant(KeepsDeletedJob, has_index=False, show=lambda _: "up", inspect=Counter.show),
        DIVERGED,
        "load",
        ["inspect.jobs.*"],
        ("n2",),
    ),
    "the same if only leaders answer": (
        Open,
        variant(OnlyLeaderAnswers, KeepsDeletedJob),
        CHANGED,
        "leader-change",
        ["show.jobs.*"],
        ("n2",),
    ),
    "a checksum and an owner differ beside a clock": (
        Open,
        with_fields(crc),
        DIVERGED,
        "load",
        ["show.crc32", "show.shards.*.owner"],
        ("n2",),
    ),
    "each node reads its clock": (
        Open,
        in_each_job(lambda s, job: {"at": job["at"] + NODES.index(s.on.node)}),
        DIVERGED,
        "load",
        ["show.jobs.*.at"],
        ("n2",),
    ),
    "each node takes itself for the holder": (
        Open,
        with_fields(lambda s: {"holder": s.on.node if s.total else None}),
        DIVERGED,
        "load",
        ["show.holder"],
        ("n2",),
    ),
    "only the leader has the state": (Open, FailoverResets, CHANGED, "leader-change", ["show.total"], NODES),
    "the same after unknown outcomes": (
        Open,
        variant(FailoverResets, unknown_outcomes=True),
        CHANGED,
        "leader-change",
        ["show.total"],
        NODES,
    ),
    "a list that is declared as ordered is reversed": (
        declaring(Open, "show", ordered=True),
        Reverses,
        CHANGED,
        "restart",
        ["the order of show.jobs"],
        NODES,
    ),
    "a field that is declared as state describes the server": (
        declaring(Open, "show", compare=["boot"]),
        with_fields(lambda s: {"boot": s.cluster.restarts}),
        CHANGED,
        "restart",
        ["show.boot"],
        NODES,
    ),
    "the upgrade drops a field": (Open, UpgradeDropsOwners, CHANGED, "upgrade", ["show.jobs.*.owner"], NODES),
    "deleted files come back": (Files, FilesComeBack, CHANGED, "restart", ["stat"], NODES),
    "one node loses files": (Files, OneNodeLosesFiles, DIVERGED, "restart", ["stat"], ("n3",)),
}


# -- classes with bodies ----------------------------------------------------------------------------------------------
class Ledger(Spec):
    def __init__(self):
        self.count, self.total = 0, 0

    @command(amount=range(1, 100))
    def pay(self, amount):
        self.count, self.total = self.count + 1, self.total + amount

    @query
    def stats(self):
        return self.count

    @query(local=True)
    def inspect(self):
        return {"total": self.total}


class Queue(Spec):
    def __init__(self):
        self.waiting = []

    @command(job=unique("job {}"))
    def submit(self, job):
        self.waiting.append(job)

    @query
    def show(self):
        return {"waiting": self.waiting}


class Election(Spec):
    def __init__(self):
        self.leader, self.term = None, 0

    @command(who=NODES)
    def campaign(self, who):
        self.leader, self.term = who, self.term + 1

    @query
    def observe(self):
        return {"leader": self.leader, "term": self.term}


class Groups(Spec):
    def __init__(self):
        self.groups = {}

    @command(group=["admins", "guests"])
    def create(self, group):
        self.groups.setdefault(group, [])

    @query(group=["admins", "guests"])
    def users(self, group):
        return self.groups.get(group)


class Lock(Spec):
    def __init__(self):
        self.holder = None

    @command(who=["red", "green"])
    def acquire(self, who):
        self.holder = self.holder or who

    @query(local=True)
    def show(self):
        return {"holder": self.holder, "since": ANY if self.holder else None}


class Users(Spec):
    def __init__(self):
        self.users = {}

    @command(name=unique("user{}"))
    def create(self, name):
        self.users[name] = {"created": ANY}

    @query
    def show(self):
        return self.users


class Backends(Spec):
    def __init__(self):
        self.backends = set()

    @command(name=["a", "b", "c"])
    def register(self, name):
        self.backends.add(name)

    @query
    def pick(self):
        return self.choose(self.backends) if self.backends else None


class Partly(Spec):
    def __init__(self):
        self.amounts = []

    @command(amount=range(1, 100))
    def add(self, amount):
        self.amounts.append(amount)

    @query
    def show(self):
        return including({"now": ANY, "items": any_order(including({"amount": each}) for each in self.amounts)})


def partly(top=lambda _: {}, item=lambda _, __: {}):
    def show(self):
        items = [{"amount": amount, **item(self, amount)} for amount in self.amounts]
        return {"now": f"{self.on.node} {self.on.cluster.restarts}" * bool(items), "items": items, **top(self)}

    return variant(Partly, show=show)


class Tickets(Spec):
    """No query shows the next number."""

    def __init__(self):
        self.sold, self.next = 0, 0

    @command
    def buy(self):
        self.sold, self.next = self.sold + 1, self.next + 1
        return self.next

    @query
    def count(self):
        return self.sold


class Lease(Spec):
    def __init__(self):
        self.grants, self.held = 0, set()

    @command(ttl=[4, 3600])
    def grant(self, ttl):
        self.grants += 1
        self.held.add(self.grants)
        self.after(ttl, self.expire, self.grants)

    def expire(self, number):
        self.held.remove(number)

    @query
    def count(self):
        return self.grants

    @query(local=True)
    def show(self):
        return including({"held": self.held})


class LeaseServer(Lease):
    def __init__(self):
        self.grants, self.ends = 0, {}

    def grant(self, ttl):
        self.grants += 1
        self.ends[self.grants] = self.on.logged_at + ttl

    def show(self):
        return {"held": [number for number, end in self.ends.items() if self.on.cluster.now < end], "of": self.grants}


def setting(spec, event, **values):
    return variant(spec, **{event: lambda self: vars(self).update(values)})


def stamped(self):
    return {"at": len(self.amounts) * NODES.index(self.on.node)}


BUGS |= {
    "a queue is reversed": (
        Queue,
        variant(Queue, restarted=lambda s: s.waiting.reverse()),
        CHANGED,
        "restart",
        ["the order of show.waiting"],
        NODES,
    ),
    "fields named leader and term are lost": (
        Election,
        variant(Election, restarted=Election.__init__),
        CHANGED,
        "restart",
        None,
        NODES,
    ),
    "an owner moves to another node": (
        Election,
        setting(Election, "restarted", leader="n1"),
        CHANGED,
        "restart",
        ["observe.leader"],
        NODES,
    ),
    "empty groups are dropped": (Groups, setting(Groups, "restarted", groups={}), CHANGED, "restart", ["users"], NODES),
    "a local answer is lost": (
        Ledger,
        setting(Ledger, "restarted", total=0),
        CHANGED,
        "restart",
        ["inspect.total"],
        NODES,
    ),
    "a local answer is wrong on two nodes": (
        Ledger,
        variant(Ledger, inspect=lambda s: {"total": s.total * (1 if s.on.node == "n3" else 2)}),
        DIVERGED,
        "load",
        ["inspect.total"],
        ("n1", "n2"),
    ),
    "a further field differs": (Partly, partly(stamped), DIVERGED, "load", ["show.at"], ("n2",)),
    "a further field of an item is lost": (
        Partly,
        variant(
            partly(item=lambda s, amount: {"tax": amount * (amount not in getattr(s, "old", ()))}),
            restarted=lambda s: setattr(s, "old", list(s.amounts)),
        ),
        CHANGED,
        "restart",
        ["show.items.*.tax"],
        NODES,
    ),
}


@pytest.mark.parametrize("case", BUGS)
def test_a_bug_is_reported_with_its_field_and_step(case, tmp_path):
    spec, server, name, step, fields, nodes = BUGS[case]
    finished = run_to_the_end(spec, server, tmp_path)
    verdict = finished.verdict()
    assert verdict.valid is False
    (anomaly,) = verdict.anomalies
    assert (anomaly.name, anomaly.details["step"], anomaly.facts.nodes) == (name, step, nodes)
    assert fields in (None, sorted(anomaly.details["fields"]))
    assert step not in verdict.figures["survival"]["survived"]
    assert not finished.is_fit


def shuffled(self):
    return {"jobs": sorted(self.jobs, key=lambda _: random.random())}


def in_order_of_process(self):
    order = random.Random(f"{self.on.node} {self.cluster.restarts}")
    return {"jobs": order.sample(self.jobs, len(self.jobs))}


def new_release(self):
    return {"version": "2", "sha256": self.total} if self.on.node in self.cluster.upgraded else {"version": "1"}


def countdown_on_first_node(self):
    return {"ttl": 4000 - int(self.now) if self.jobs and self.on.node == "n1" else 0}


def set_by_timer(old, new, after_s=6):
    return in_each_job(lambda s, job: {"end": (old if s.now < job["at"] + after_s else new)(job)})


def took_ms(share):
    return lambda s: {"took_ms": int(random.Random(s.now).random() < share)}


BY_ITSELF, PER_NODE, SERVER = "changes by itself", "each node has its own", "describes the server"
RELEASE, NO_ORDER = "differs between the releases", "has no fixed order"
SOUND = {
    "plain": (OpenLocal, Counter, {}),
    "only leaders answer": (Open, OnlyLeaderAnswers, {}),
    "followers refuse without saying why": (Open, variant(OnlyLeaderAnswers, refusal=DefiniteError), {}),
    "a node lags": (OpenLocal, variant(Counter, lag_s={"n3": 8}), {}),
    "a node lags without an index": (OpenLocal, variant(Counter, lag_s={"n3": 12}, has_index=False), {}),
    "an entry is never applied": (OpenLocal, variant(Counter, never_applied=1), {}),
    "a local countdown on one node without an index": (
        OpenLocal,
        variant(Counter, has_index=False, inspect=countdown_on_first_node),
        {"inspect.ttl": BY_ITSELF},
    ),
    "all nodes lag": (OpenLocal, variant(Counter, lag_s=ALL_LAG), {}),
    "the state loads slowly": (Open, LoadsSlowly, {}),
    "local state loads more slowly": (
        OpenLocal,
        variant(LoadsSlowly, loading_s=8, show=Counter.show, inspect=LoadsSlowly.show),
        {},
    ),
    "a clock": (Open, with_fields(clock), {"show.p99_ms": BY_ITSELF}),
    "a clock with one state": (one_state(Open), with_fields(clock), {"show.p99_ms": BY_ITSELF}),
    "a slow clock": (Open, with_fields(lambda s: {"tick": s.now // 7}), None),
    "a clock on followers": (
        Open,
        with_fields(lambda s: {"idle": 0 if s.on.node == s.cluster.leader_name else int(s.now + 1)}),
        None,
    ),
    "countdowns": (Open, in_each_job(countdown), {"show.jobs.*.ttl": BY_ITSELF}),
    "a countdown in a pair": (Open, variant(Counter, show=total_and_ttl), {"show.*": BY_ITSELF}),
    **{
        f"jobs expire after {ttl_s} s": (Open, variant(Expiring, ttl_s=ttl_s), {"show.jobs.*": BY_ITSELF})
        for ttl_s in (3.5, 6, 7.5)
    },
    "a count of jobs that expire": (Open, variant(Expiring, ttl_s=6, show=count_of_jobs), {"show.count": BY_ITSELF}),
    "a timer sets an id": (Open, set_by_timer(lambda _: None, lambda job: job["id"]), {"show.jobs.*.end": BY_ITSELF}),
    "a timer moves a time": (
        Open,
        set_by_timer(lambda job: job["at"], lambda job: job["at"] + 4, 4),
        {"show.jobs.*.end": BY_ITSELF},
    ),
    "a revision of the server": (Open, with_fields(lambda s: {"rev": 2 * s.on.index + 7}), {"show.rev": SERVER}),
    "a duration that is mostly 0": (Open, with_fields(took_ms(0.2)), None),
    "an auction closes": (Open, Auction, {"show.open": BY_ITSELF}),
    "the node and its start time": (
        one_state(Open),
        with_fields(lambda s: {"via": s.on.node, "up": f"{s.on.node} {s.cluster.restarts}"}),
        {"show.via": PER_NODE, "show.up": PER_NODE},
    ),
    "the node in each job": (Open, in_each_job(lambda s, _: {"via": s.on.node}), {"show.jobs.*.via": PER_NODE}),
    "the node in each file": (Files, stat_with(lambda s: {"via": s.on.node}), {"stat.via": PER_NODE}),
    "the address of the leader": (
        Open,
        with_fields(lambda s: {"via": f"http://{s.on.node}"}, forwards=True),
        {"show.via": SERVER},
    ),
    "the term in each file": (Files, stat_with(lambda s: {"epoch": s.on.cluster.term + 50}), {"stat.epoch": SERVER}),
    "the status with one state": (
        one_state(Open),
        with_fields(lambda s: {"a": s.cluster.leader_name, "b": s.cluster.term, "c": s.on.index}),
        dict.fromkeys(["show.a", "show.b", "show.c"], SERVER),
    ),
    "lists in a random order": (
        Open,
        variant(Counter, show=shuffled, forwards=True),
        {"the order of show.jobs": NO_ORDER},
    ),
    "lists in each process's order": (
        Open,
        variant(Counter, show=in_order_of_process),
        {"the order of show.jobs": NO_ORDER},
    ),
    "lists in the leader's order": (
        Open,
        variant(Counter, show=in_order_of_process, forwards=True),
        {"the order of show.jobs": NO_ORDER},
    ),
    "a list that is declared as unordered": (
        declaring(Open, "show", ordered=False),
        Reverses,
        {"the order of show.jobs": "declared"},
    ),
    "a field that is ignored": (declaring(Open, "show", ignore=["total"]), ResetsTotal, {"show.total": "declared"}),
    "files that answer 404": (Files, FileServer, {}),
    "timers that fire between the steps": (Lease, LeaseServer, {}),
    "a model": (Ledger, Ledger, {}),
    "a model and a node that lags": (Ledger, variant(Ledger, lag_s={"n3": 8}), {}),
    "a model and nodes that all lag": (Ledger, variant(Ledger, lag_s=dict.fromkeys(NODES, 7)), {}),
    "ANY only while a lock is held": (
        Lock,
        variant(Lock, show=lambda s: {"holder": s.holder, "since": s.holder and f"{s.on.node}{s.own_key}"}),
        {},
    ),
    "ANY under unique names": (
        Users,
        variant(Users, show=lambda s: {name: {"created": s.on.node + name} for name in s.users}),
        {},
    ),
    "nodes that choose differently": (
        Backends,
        variant(Backends, choose=lambda s, options: (min if s.on.node == "n1" else max)(options)),
        {},
    ),
    "ANY beside further fields": (Partly, partly(lambda s: {"clock": s.on.cluster.now}), {"show.clock": BY_ITSELF}),
}
UNCHECKED = {
    "the state loads slowly": [
        "the first answers after a restart",
        "the first answers after a restart from a snapshot",
    ],
}


@pytest.mark.parametrize("case", SOUND)
def test_a_sound_server_survives_all_steps_and_its_ignored_fields_are_listed(case, tmp_path):
    spec, server, ignored = SOUND[case]
    finished = run(spec, server, tmp_path)
    verdict = finished.verdict()
    figures = verdict.figures["survival"]
    assert verdict.valid is True, verdict.axes
    assert (set(figures["survived"]), finished.is_fit) == (set(STEPS), True)
    assert list(figures["unchecked"]) == UNCHECKED.get(case, [])
    assert ignored in (None, figures["ignored"])
    assert all(text in " ".join(survival_notes(verdict)) for text in ("a restart from a snapshot", *figures["ignored"]))


@pytest.mark.parametrize("members", [{}, {"upgraded_first": ["n1"]}, {"upgraded_first": ["n2"], "forwards": True}])
def test_a_new_release_may_add_fields(members, tmp_path):
    finished = run(Open, with_fields(new_release, upgrades=True, **members), tmp_path)
    verdict = finished.verdict()
    assert verdict.valid is True, verdict.axes
    assert "upgrade" in verdict.figures["survival"]["survived"]
    assert verdict.figures["survival"]["ignored"]["show.sha256"] == RELEASE
    upgraded = {change.node for change in list_changes(Timeline.of(finished.history))}
    assert upgraded == set(NODES).difference(members.get("upgraded_first", ()))


def null_after_restart(self):
    return {"tags": None if self.cluster.restarts and self.total else []}


GUESSES = {
    "an order changes": (Open, Reverses, "ordered=True"),
    "one node has another order": (
        Open,
        variant(Counter, loaded=lambda s: s.on.node == "n2" and s.jobs.reverse()),
        "ordered=False",
    ),
    "an empty list becomes null": (Open, with_fields(null_after_restart), 'compare=["tags"]'),
    "one node has another value in all objects": (
        Open,
        with_fields(lambda s: {"disk": s.on.node == "n2" and bool(s.cluster.log)}),
        'ignore=["disk"]',
    ),
    "a number of the whole server goes back": (
        Open,
        with_fields(lambda s: {"revision": 2 * s.on.index + 7 - 9 * s.cluster.restarts}),
        'compare=["revision"]',
    ),
    "no command moves the field of one state": (
        one_state(Open),
        with_fields(lambda s: {"epoch": s.cluster.term + 50}),
        'ignore=["epoch"]',
    ),
    "a timer of one state fires once": (one_state(Open), Auction, 'ignore=["open"]'),
    "a node keeps refusing": (
        OpenLocal,
        variant(
            SilentAfterRestart, silent=["n3"], error=DefiniteError, show=Counter.show, inspect=SilentAfterRestart.show
        ),
        "still loading",
    ),
    "a node refuses everything that the others answer": (
        Open,
        variant(SilentAfterRestart, silent=["n3"], error=DefiniteError),
        "still loading",
    ),
    "two nodes begin to refuse everything": (
        Open,
        variant(SilentAfterRestart, silent=["n2", "n3"], error=DefiniteError),
        "still loading",
    ),
    "no node answers": (Open, SilentAfterRestart, "no node answered"),
    "a node stays behind": (OpenLocal, variant(Counter, lag_s={"n3": 1e6}), "applied_index"),
    "the same with a model": (Ledger, variant(Ledger, lag_s={"n3": 1e6}), "applied_index"),
    "only local queries, and no index": (
        Lock,
        variant(
            setting(Lock, "restarted", holder=None), show=lambda s: {"holder": s.holder, "since": None}, has_index=False
        ),
        "applied_index",
    ),
    "a field never settles": (
        Open,
        in_each_job(lambda s, _: {"drift": s.cluster.restarts and s.now}),
        "did not settle",
    ),
    "the queries show no state": (
        Open,
        variant(Forgets, show=lambda s: {"key": s.own_key, "now": s.now, "via": s.on.node}),
        "proved nothing",
    ),
    "the run is interrupted": (Open, variant(Counter, interrupted_at=4), "ended while"),
    "the same before a difference has lasted": (Open, variant(KeepsDeletedJob, interrupted_at=4), "did not settle"),
    "the same before the control has ended": (Open, variant(ResetsTotal, interrupted_at=21), "the run ended before"),
}


def test_a_test_that_takes_no_steps_may_end_without_state(tmp_path):
    verdict = run(Open, variant(Forgets, show=lambda s: {"n": 0}), tmp_path, takes_steps=False).verdict()
    assert verdict.valid is True
    assert "stopped before" not in str(verdict.figures)


@pytest.mark.parametrize("case", GUESSES)
def test_what_is_not_proved_is_unknown_and_says_what_would_settle_it(case, tmp_path):
    spec, server, words = GUESSES[case]
    verdict = run(spec, server, tmp_path).verdict()
    assert verdict.valid == "unknown"
    assert any(words in reason for finding in verdict.axes.values() for reason in finding.because), verdict.axes


@pytest.mark.parametrize(
    ("server", "options", "valid"),
    [
        (
            with_fields(lambda s: {"revision": 2 * s.on.index + 7 - 9 * s.cluster.restarts}),
            {"compare": ["revision"]},
            False,
        ),
        (
            with_fields(lambda s: {"revision": 2 * s.on.index + 7 - 9 * s.cluster.restarts}),
            {"ignore": ["revision"]},
            True,
        ),
        (with_fields(null_after_restart), {"compare": ["*"]}, False),
        (Reverses, {"ordered": True}, False),
        (Reverses, {"ordered": False}, True),
    ],
)
def test_the_advised_declaration_settles_a_stored_run(server, options, valid, tmp_path):
    assert run(Open, server, tmp_path).verdict(declaring(Open, "show", **options)).valid is valid


class CleansUp(Counter):
    """It drops all jobs from time to time."""

    first_s, period_s = 0.0, 60

    def show(self):
        last_s = self.now - (self.now - self.first_s) % self.period_s
        return {"total": self.total, "jobs": [job for job in self.jobs if job["at"] > last_s]}


@pytest.mark.parametrize("first_s", range(3, 12, 2))
@pytest.mark.parametrize(("spec", "period_s"), [(Open, 15), (Open, 60), (Open, 3600), (one_state(Open), 3600)])
def test_a_periodic_task_that_meets_a_step_is_no_bug(spec, period_s, first_s, tmp_path):
    server = variant(CleansUp, first_s=first_s, period_s=period_s)
    assert run_to_the_end(spec, server, tmp_path).verdict().valid is not False


def test_a_restart_that_ends_leases_is_a_bug_although_they_would_soon_have_expired(tmp_path):
    server = variant(Forgets, show=lambda s: {"jobs": [job for job in s.jobs if s.now < job["at"] + 25]})
    assert [each.name for each in run(Open, server, tmp_path).verdict().anomalies] == [CHANGED]


def test_a_loss_that_the_clone_does_not_repeat_is_a_bug_if_a_second_cluster_does(tmp_path):
    def restarted(self):
        self.total *= any(job["at"] > 2 for job in self.jobs)

    def play(name, server, **more):
        (tmp_path / name).mkdir()
        return run(Open, server, tmp_path / name, **more)

    first = play("first", variant(Counter, restarted=restarted))
    assert (first.steps()[-4:-1], first.verdict().valid) == (["control", "restart", "control"], "unknown")
    changed_once = first.verdict().figures["survival"]["changed_once"]
    again = play("again", variant(Counter, restarted=restarted), changed_once=changed_once).verdict()
    assert [each.name for each in again.anomalies] == [CHANGED]
    sound = play("sound", Counter, changed_once=changed_once).verdict()
    assert (sound.valid, "show.total changed on the first cluster" in str(sound.axes)) == ("unknown", True)


class Notes(Spec):
    """Only the local query shows the text."""

    def __init__(self):
        self.text = None

    @command(text=unique("note {}"))
    def write(self, text):
        self.text = text

    @command(weight=0.2)
    def erase(self):
        self.text = None

    @query
    def is_written(self):
        return self.text is not None

    @query(local=True)
    def inspect(self):
        return self.text


@pytest.mark.parametrize(("lost_keys", "valid"), [((), True), ((0, 1), "unknown")])
def test_an_object_that_all_nodes_refuse_must_be_empty(lost_keys, valid, tmp_path):
    def inspect(self):
        if self.text is None or self.own_key in lost_keys:
            raise KeyError
        return self.text

    verdict = run(Notes, variant(Notes, inspect=inspect), tmp_path).verdict()
    assert verdict.valid == valid
    assert valid is True or "all nodes refused inspect" in str(verdict.axes)


def test_a_stored_run_gets_the_rules_of_the_given_class(tmp_path):
    finished = run(Partly, partly(stamped), tmp_path)
    verdict = finished.verdict(declaring(Partly, "show", ignore=["at"]))
    assert (finished.verdict().valid, verdict.valid) == (False, True)
    assert "the state after further steps" in verdict.figures["survival"]["unchecked"]


def test_a_body_that_was_added_after_the_run_hides_no_difference(tmp_path):
    class Added(Open):
        @query
        def show(self):
            return ANY

    assert run(Open, KeepsDeletedJob, tmp_path).verdict(Added).valid is False


def test_the_model_judges_a_local_answer_on_which_all_nodes_agree(tmp_path):
    finished = run(Ledger, setting(Ledger, "loaded", total=1), tmp_path)
    assert {anomaly.name for anomaly in finished.verdict().anomalies} == {"not-linearizable"}
    assert finished.steps() == ["start", "load"]


@pytest.mark.parametrize(
    "server",
    [
        setting(LeaseServer, "restarted", ends={}),
        variant(LeaseServer, show=lambda s: {**LeaseServer.show(s), "of": s.grants * (s.on.node != "n2")}),
    ],
)
def test_timers_exempt_neither_a_lost_lease_nor_a_further_field(server, tmp_path):
    assert run(Lease, server, tmp_path).verdict().valid is False


def test_a_wrong_answer_during_the_load_ends_the_check_at_once(tmp_path):
    finished = run(Ledger, variant(Ledger, stats=lambda s: s.count + 1), tmp_path)
    assert (finished.verdict().valid, finished.steps(), finished.is_fit) == (False, ["start", "load"], False)
    assert finished.cluster.now < 2


@pytest.mark.parametrize(("base", "changes"), [(Ledger, []), (setting(Ledger, "restarted", total=0), [CHANGED])])
def test_an_ignored_wrong_answer_does_not_end_the_check(base, changes, tmp_path):
    def stats(self):
        is_loading = all(f != "loaded" for _, f, _, _ in self.on.cluster.log)
        return self.count + (is_loading and self.own_key == 0)

    finished = run(Ledger, variant(base, stats=stats), tmp_path, requests=60, ignores_anomalies=True)
    verdict = finished.verdict()
    assert [anomaly.name for anomaly in verdict.anomalies] == [*changes, "not-linearizable"]
    assert Ignored.of(verdict, ["not-linearizable"]).exit_code == len(changes)
    assert "restart" in finished.steps()


def test_commands_after_the_restarts_show_state_that_no_query_shows(tmp_path):
    verdict = run(Tickets, setting(Tickets, "restarted", next=0), tmp_path).verdict()
    assert {op.f for anomaly in verdict.anomalies for op in anomaly.operations} == {"buy"}


@pytest.mark.parametrize("spec", [Open, one_state(Open)])
def test_empty_objects_get_some_state_before_the_steps(spec, tmp_path):
    finished = run(spec, variant(Forgets, loaded=Counter.__init__), tmp_path)
    assert (finished.verdict().valid, finished.steps()[:4]) == (False, ["start", "load", "commands", "leader-change"])


@pytest.mark.parametrize("server", [ResetsTotal, variant(FailoverResets, unknown_outcomes=True), Counter])
def test_every_command_is_in_the_history(server, tmp_path):
    finished = run(Open, server, tmp_path)
    applied = [(key, arguments["amount"]) for _, f, key, arguments in finished.cluster.log if f == "add"]
    assert applied == [
        (op.key, dict(op.value)["amount"]) for op in finished.history if (op.f, op.outcome) == ("add", "ok")
    ]


@pytest.mark.parametrize(("server", "is_lost"), [(Forgets, True), (OneNodeForgets, True), (ResetsTotal, False)])
def test_a_lost_object_is_reported_as_such_and_without_advice_to_ignore_it(server, is_lost, tmp_path):
    (anomaly,) = run(Open, with_fields(clock, server), tmp_path).verdict().anomalies
    assert bool(anomaly.details["lost_objects"]) == ("whole object" in anomaly.because[0]) == is_lost
    assert any("ignore=" in reason for reason in anomaly.because) != is_lost


@pytest.mark.parametrize(
    ("spec", "server", "config", "unchecked"),
    [
        (Open, AppliesLate, {}, "the state after a change of leader"),
        (Open, variant(ReplaysTwice, unfair={"restarts": "it has no disk"}), {}, "the state after a restart"),
        (Open, SnapshotOmitsOwners, {"skip_faults": "snapshot"}, "the state after a snapshot"),
        (Open, variant(KeepsDeletedJob, client_routes=True), {}, "that the nodes agree"),
        (OpenLocal, variant(SilentAfterRestart, silent=["n3"]), {}, "the state of n3"),
        (OpenLocal, variant(Counter, inspect=lambda _: {}["missing"]), {}, "the query inspect"),
    ],
)
def test_what_could_not_be_checked_is_named(spec, server, config, unchecked, tmp_path):
    verdict = run(spec, server, tmp_path, **config).verdict()
    assert verdict.valid is True, verdict.axes
    assert list(verdict.figures["survival"]["unchecked"])[:1] == [unchecked]


@pytest.mark.parametrize(("has_index", "valid"), [(True, False), (False, "unknown")])
def test_trouble_of_the_machine_exempts_only_a_node_that_may_be_behind(has_index, valid, tmp_path):
    server, lines = variant(KeepsDeletedJob, has_index=has_index), [("stood-still", {"for_s": 5.0})]
    assert run(Open, server, tmp_path, lines=lines).verdict().valid == valid


def test_a_node_whose_files_were_damaged_is_neither_compared_nor_restarted(tmp_path):
    damage = {"id": 1, "phase": "inject", "targets": ["n2"], "fault": {"fault": "bit-flip"}}
    finished = run(Open, KeepsDeletedJob, tmp_path, lines=[("bit-flip", damage)])
    verdict = finished.verdict()
    assert (verdict.valid, verdict.figures["survival"]["survived"], finished.cluster.restarts) == (True, ["load"], 0)


@pytest.mark.parametrize("node", NODES)
def test_a_node_that_differs_is_found_although_the_leader_answers_all_queries(node, tmp_path):
    def loaded(self):
        self.total += self.on.node == node and self.own_key == 0

    finished = run(Open, variant(Counter, forwards=True, loaded=loaded), tmp_path)
    (anomaly,) = finished.verdict().anomalies
    assert (node in anomaly.because[1], "control" in finished.steps()) == (True, False)


@pytest.mark.parametrize(
    ("spec", "server", "valid"),
    [(Open, Counter, True), (one_state(Open), Counter, True), (Open, SnapshotOmitsOwners, False)],
)
def test_without_a_hook_the_log_is_filled_and_its_commands_are_no_change(spec, server, valid, tmp_path):
    verdict = run(spec, variant(server, fills=5), tmp_path).verdict()
    figures = verdict.figures["survival"]
    assert (verdict.valid, "snapshot-restart" in figures["survived"]) == (valid, valid)
    assert (figures["unchecked"], figures["nodes"]) == ({}, 3)


def test_other_checkers_know_of_the_restarts(tmp_path):
    roster = Roster(Timeline.of(run(Open, Counter, tmp_path).history))
    assert roster.may_have_restarted("n2", 5 * 10**9, 6 * 10**9)
    assert not roster.may_have_restarted("n2", 0, 10**8)


def test_a_run_that_never_compared_its_nodes_is_not_valid():
    start = {"process": "nemesis", "type": "info", "f": "state-step", "value": {"step": "start"}}
    assert check_survival(History.from_events([])) is None
    assert check_survival(History.from_events([start])).valid == "unknown"


@pytest.mark.parametrize("server", [variant(Counter, interrupted_at=4), variant(SilentAfterRestart, interrupted_at=20)])
def test_an_interrupted_check_without_a_difference_is_no_sign_of_a_bug(server, tmp_path):
    verdict = check_survival(run(Open, server, tmp_path).history)
    assert {str(axis): finding.valid for axis, finding in verdict.axes.items()} == {"coverage": "unknown"}


class LosesItsCopyWithALaterEntry(Ledger):
    """Each node applies the first entry after a restart at once. A second later, another one deletes its local copy."""

    is_lost = False

    def restarted(self):
        cluster = self.on.cluster
        if cluster.log[-1][1] == "restarted":
            cluster.log.append((self.on.logged_at + 1.0, "cleaned_up", None, None))

    def cleaned_up(self):
        self.is_lost = True

    def inspect(self):
        return {"total": 0} if self.is_lost else super().inspect()


def test_the_first_new_entry_after_a_restart_does_not_end_the_comparison(tmp_path):
    finished = run(Ledger, LosesItsCopyWithALaterEntry, tmp_path)
    assert finished.verdict().valid is False
    assert finished.steps()[-1] == "restart", "later commands could hide the loss"


class DropsItsCopyLater(Ledger):
    """After a restart, only the local query answers. Its state is deleted after `drops_after_s`."""

    drops_after_s, dropped_at = 0.0, float("inf")

    def restarted(self):
        self.dropped_at = self.on.logged_at + self.drops_after_s

    def stats(self):
        if self.on.cluster.restarts:
            raise ConnectionError("no answer")
        return super().stats()

    def inspect(self):
        return super().inspect() if self.on.cluster.now < self.dropped_at else {"total": 0}


@pytest.mark.parametrize("after_s", [2, 26])
def test_a_local_answer_that_turns_wrong_late_in_a_stage_has_time_to_settle(after_s, tmp_path):
    assert run(Ledger, variant(DropsItsCopyLater, drops_after_s=after_s), tmp_path).verdict().valid is False
