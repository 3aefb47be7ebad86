"""The trial of a skip, the deadline experiment and the last watches, on lease servers of different designs."""

import itertools
from collections import defaultdict

import pytest
from nemesis_lines import skip
from virtual_time import VirtualWaiter

from capsize.checker.linearizability import check_linearizable
from capsize.checker.liveness.limits import Limits
from capsize.cluster.client import Client
from capsize.errors import DefiniteError
from capsize.history.operation import Reply
from capsize.history.recorder import Recorder
from capsize.spec import Spec, command, query, unique
from capsize.test.clients.lanes import Lanes
from capsize.test.clients.routing import Routing, operations_of
from capsize.test.clients.scripts.player import Player
from capsize.test.clients.worker import Worker
from capsize.test.timers.busy_objects import BusyObjects
from capsize.test.timers.deadlines import DeadlineExperiment
from capsize.test.timers.objects import TimedObjects
from capsize.test.timers.skip_trial import TrialResult, try_skip
from capsize.test.timers.watches import CatchUp
from capsize.waiter import Waiter
from capsize.workloads.framework.spec_watchers import Watchers
from capsize.workloads.framework.spec_workload import workload_of

NODES = ("n1", "n2")
LIMITS = Limits(election_s=1, is_declared=True, recovery_s=5)


class Lease(Spec):
    def __init__(self):
        self.state = "new"

    @command(ttl=[1, 3600])
    def grant(self, ttl):
        self.state = "held"
        self.after(ttl, self.expire, late=1)
        self.emit("granted")

    def expire(self):
        self.state = "expired"

    @query
    def read(self):
        return self.state


class Sound:
    """A cluster in virtual time, with a run around it. n2 leads, and n1 refuses without `not_leader`."""

    spec = Lease

    def __init__(self, folder):
        self.time, self.skipped_s, self.processes = VirtualWaiter(), 0, itertools.count()
        self.due_s, self.events = {}, defaultdict(list)
        self.recorder = Recorder(folder / "history.jsonl", self.time)
        self.recorder.nemesis("liveness", LIMITS.to_json())
        self.recorder.nemesis("time-check", {"follows_skips": False})
        self.recorder.nemesis("leader", {"leader": "n2"})
        self.time.advance(1)
        self.workload = workload_of(self.spec)(1, 2)
        routing = Routing(NODES, operations_of(self.workload))
        self.recorder.listeners.append(routing.note)
        clients = Lanes(NODES, self.worker, {})
        self.objects = TimedObjects(
            Player(clients, routing, self.time, 5, workload=self.workload, recorder=self.recorder), self.time, LIMITS
        )

    def connect(self, node, process):
        return Connection(self, node)

    def worker(self, node):
        reads = self.workload.reads
        return Worker(
            node,
            processes=self.processes,
            make=self.connect,
            recorder=self.recorder,
            reads=reads,
            timeout_s=1,
            clock=self.time,
        )

    def now_s(self):
        return self.time.now_s() + self.skipped_s

    def grant(self, key, ttl):
        self.due_s[key] = self.now_s() + ttl

    def read(self, key):
        if key not in self.due_s:
            return "new"
        return "held" if self.now_s() < self.due_s[key] else "expired"

    def watch(self, key, start, node):
        return list(enumerate(self.events[key], 1))[start - 1 :]

    def restart(self):
        pass

    def change_leader(self, before):
        before()
        self.time.advance(0.1)
        self.recorder.nemesis("leader", {"leader": "n2"})
        return True

    def skip(self, seconds):
        self.time.advance(0.01)
        for line in skip(self.time.now_s(), 0, seconds):
            self.recorder.nemesis(line["f"], line["value"])
        self.skipped_s += seconds
        self.time.advance(0.01)
        return True

    def verdict(self):
        return check_linearizable(self.recorder.live.history(), self.workload.model())


class Connection(Client):
    def __init__(self, cluster, node):
        self.cluster, self.node = cluster, node

    def invoke(self, op):
        self.cluster.time.advance(0.1 if op.f == "watch" else 0.001)
        if op.f == "watch":
            return Reply(self.cluster.watch(op.key, op.value, self.node))
        if self.node != "n2":
            raise DefiniteError("400")
        result = getattr(self.cluster, op.f)(op.key, **dict(op.value))
        if op.f == "grant":
            self.cluster.events[op.key].append("granted")
        return Reply(result)


class CountsTicks(Sound):
    def now_s(self):
        return self.time.now_s()


class TakesTheClientsTime(Sound):
    def grant(self, key, ttl):
        super().grant(key, ttl - self.skipped_s)


class ChecksSignedTimes(Sound):
    def grant(self, key, ttl):
        if self.skipped_s > 900:
            raise DefiniteError("403")
        super().grant(key, ttl)


class PurgesIdleObjects(Sound):
    def read(self, key):
        return "new" if self.now_s() > self.due_s[key] + 3600 else super().read(key)


class PurgesInALaterSweep(PurgesIdleObjects):
    def skip(self, seconds):
        self.sweep_s = self.time.now_s() + 0.5
        return super().skip(seconds)

    def read(self, key):
        is_swept = self.skipped_s and self.time.now_s() > self.sweep_s
        return super().read(key) if is_swept else Sound.read(self, key)


class LongTimersGoWrong(Sound):
    def read(self, key):
        return "expired twice" if self.now_s() > self.due_s[key] + 3600 else super().read(key)


class NewObjectsGoWrong(Sound):
    def read(self, key):
        return "garbage" if self.skipped_s and super().read(key) == "held" else super().read(key)


class OnlyShortLeasesEndAtOnce(Sound):
    def grant(self, key, ttl):
        super().grant(key, -1 if self.skipped_s and ttl == 1 else ttl)


class HasAStaleTimeForAMoment(Sound):
    def skip(self, seconds):
        self.stale = 2
        return super().skip(seconds)

    def grant(self, key, ttl):
        is_stale = self.skipped_s and self.stale > 0
        if is_stale:
            self.stale -= 1
        super().grant(key, ttl - self.skipped_s if is_stale else ttl)


class ChecksSignedTimesAndGoesWrong(ChecksSignedTimes, LongTimersGoWrong):
    pass


class LosesItsLeaderInSkips(Sound):
    def skip(self, seconds):
        super().skip(seconds)
        self.recorder.nemesis("leader", {"leader": "n2"})
        return True


class StartsTimersAgain(LosesItsLeaderInSkips):
    def skip(self, seconds):
        held = [key for key in self.due_s if self.read(key) == "held"]
        super().skip(seconds)
        self.due_s.update(dict.fromkeys(held, self.now_s() + 3600))
        return True


class LongLeasesLast(Sound):
    def grant(self, key, ttl):
        super().grant(key, ttl * 1.5)


class LongLeasesAreShort(Sound):
    def grant(self, key, ttl):
        super().grant(key, min(ttl, 3500))


class LosesSomeTimers(Sound):
    def grant(self, key, ttl):
        super().grant(key, ttl if key % 2 else 1e9)


class LosesTimersInARestart(Sound):
    def restart(self):
        self.due_s.update({key: 1e9 for key in self.due_s if self.read(key) == "held"})


class KeepsTimersOnTheirLeader(Sound):
    lost_from_s = 0

    def change_leader(self, before):
        super().change_leader(before)
        self.due_s.update({key: 1e9 for key, due_s in self.due_s.items() if due_s > self.now_s() + self.lost_from_s})
        return True


class KeepsLongTimersOnTheirLeader(KeepsTimersOnTheirLeader):
    lost_from_s = 60


class RefusesAbsentObjects(LongLeasesAreShort):
    def read(self, key):
        if key not in self.due_s:
            raise DefiniteError("404")
        return super().read(key)


class RefusesExpiredObjects(Sound):
    def read(self, key):
        if super().read(key) != "held":
            raise DefiniteError("404")
        return "held"


class RefusesExpiredAndLosesSomeTimers(RefusesExpiredObjects, LosesSomeTimers):
    pass


class OnlyLease(Lease, one_state=True):
    @command(ttl=[1, 3600])
    def grant(self, ttl):
        if self.state != "held":
            super().grant(ttl)

    @command
    def release(self):
        self.cancel_timer(self.expire)
        self.state = "new"


class HasOneLease(Sound):
    spec = OnlyLease

    def grant(self, key, ttl):
        if self.read(key) != "held":
            super().grant(key, ttl)

    def release(self, key):
        self.due_s.pop(key, None)


class LosesItsOnlyTimer(HasOneLease, LosesTimersInARestart):
    pass


class SweptLease(Lease):
    @command(ttl=[1])
    def grant(self, ttl):
        self.state = "held"
        self.after(ttl, self.expire, late=12)


class LosesSomeSlowTimers(LosesSomeTimers):
    spec = SweptLease


class OneNodeLosesItsEvents(Sound):
    def watch(self, key, start, node):
        return [] if node == "n1" else super().watch(key, start, node)


class DeliversNothing(Sound):
    def watch(self, key, start, node):
        return []


class AnnouncedLease(Lease):
    @command(ttl=[1])
    def grant(self, ttl):
        self.state = "held"
        self.after(ttl, self.expire, late=1)

    def expire(self):
        self.state = "expired"
        self.emit("expired")


class AnnouncesExpiries(Sound):
    spec = AnnouncedLease


class HasNoEvents(Sound):
    spec = SweptLease


class Messages(Spec):
    def __init__(self):
        self.count = 0

    @command(text=unique("message {}"), ttl=[1, 3600])
    def publish(self, text, ttl):
        self.count += 1
        self.after(ttl, self.expire, text, late=1)

    def expire(self, text):
        self.count -= 1

    @query
    def read(self):
        return self.count


class ExpiresMessages(Sound):
    spec = Messages

    def publish(self, key, text, ttl):
        self.due_s.setdefault(key, []).append(self.now_s() + ttl)

    def read(self, key):
        return sum(self.now_s() < due_s for due_s in self.due_s.get(key, ()))


class PutsItsSweepOff(ExpiresMessages):
    def publish(self, key, text, ttl):
        self.due_s[key] = [max(due_s, self.now_s() + 0.5) for due_s in self.due_s.get(key, ())]
        super().publish(key, text, ttl)


class ShortMessages(Messages):
    @command(text=unique("message {}"), ttl=[2])
    def publish(self, text, ttl):
        self.count += 1
        self.after(ttl, self.expire, text, late=3)


class SweepsRarely(ExpiresMessages):
    spec = ShortMessages

    def read(self, key):
        return sum(self.now_s() // 2.9 * 2.9 < due_s for due_s in self.due_s.get(key, ()))


class StartsAllTimersAgain(ExpiresMessages):
    spec = ShortMessages

    def publish(self, key, text, ttl):
        self.due_s[key] = [self.now_s() + ttl] * (len(self.due_s.get(key, ())) + 1)


@pytest.fixture
def cluster(design, tmp_path):
    cluster = design(tmp_path)
    yield cluster
    cluster.recorder.close()


@pytest.mark.parametrize(
    ("design", "words"),
    [
        (CountsTicks, "the timer expire did not run"),
        (TakesTheClientsTime, "new timers ran at once"),
        (ChecksSignedTimes, "requests failed"),
        (PurgesIdleObjects, "an older object"),
        (PurgesInALaterSweep, "an older object"),
        (RefusesExpiredObjects, "an absent object"),
    ],
)
def test_the_trial_says_why_a_sound_server_cannot_take_skips(cluster, words):
    assert words in try_skip(cluster.objects, cluster.skip).objection


@pytest.mark.parametrize(
    "design",
    [
        LongTimersGoWrong,
        NewObjectsGoWrong,
        OnlyShortLeasesEndAtOnce,
        HasAStaleTimeForAMoment,
        ChecksSignedTimesAndGoesWrong,
    ],
)
def test_the_trial_excuses_no_answer_that_its_designs_do_not_explain(cluster):
    assert try_skip(cluster.objects, cluster.skip).objection is None
    assert cluster.verdict().valid is False


@pytest.mark.parametrize(
    ("design", "follows"),
    [
        (Sound, True),
        (LosesItsLeaderInSkips, True),
        (LongLeasesLast, True),
        (LosesSomeTimers, True),
        (StartsTimersAgain, False),
    ],
)
def test_the_trial_keeps_the_skips_of_other_servers(cluster, follows):
    assert try_skip(cluster.objects, cluster.skip) == TrialResult(follows)


def experiment(cluster, earlier=()):
    cluster.recorder.nemesis("time-check", {"follows_skips": True})
    cluster.recorder.phase("survival")
    deadlines = DeadlineExperiment(cluster.objects, cluster.skip)
    deadlines.start_before_restart()
    cluster.restart()
    cluster.recorder.phase("deadlines")
    deadlines.run(earlier)
    deadlines.run_across(cluster.change_leader)
    return cluster.verdict()


@pytest.mark.parametrize(
    ("design", "is_long_tested", "max_s"),
    [
        (Sound, True, 6),
        (LosesItsLeaderInSkips, True, 6),
        pytest.param(StartsTimersAgain, False, 10, marks=pytest.mark.slow),
    ],
)
def test_a_sound_server_passes_the_experiment_quickly(cluster, is_long_tested, max_s):
    verdict = experiment(cluster)
    assert verdict.valid is True
    assert [kind["tested"] for kind in verdict.figures["timers"]["kinds"]] == [True, is_long_tested]
    assert cluster.time.now_s() < max_s


@pytest.mark.parametrize(
    ("design", "name"),
    [
        (LongLeasesLast, "late-timer"),
        (LongLeasesAreShort, "early-timer"),
        (LosesSomeTimers, "late-timer"),
        (LosesTimersInARestart, "late-timer"),
        (KeepsTimersOnTheirLeader, "late-timer"),
        pytest.param(KeepsLongTimersOnTheirLeader, "late-timer", marks=pytest.mark.slow),
        pytest.param(LosesSomeSlowTimers, "late-timer", marks=pytest.mark.slow),
    ],
)
def test_the_experiment_waits_until_a_wrong_timer_is_proved(cluster, name):
    assert {anomaly.name for anomaly in experiment(cluster).anomalies} == {name}


@pytest.mark.parametrize(("design", "max_expiries"), [(AnnouncesExpiries, 2), (HasNoEvents, 1)])
def test_a_timer_runs_twice_on_an_object_if_watchers_could_get_a_second_event(cluster, max_expiries):
    assert experiment(cluster).valid is True
    expiries = []
    for key in cluster.due_s:
        answers = [op.result for op in cluster.objects.history_of(key) if op.outcome == "ok"]
        expiries.append([answer for answer, _ in itertools.groupby(answers)].count("expired"))
    assert max(expiries) == max_expiries


@pytest.mark.parametrize("design", [RefusesAbsentObjects])
def test_an_absent_object_of_the_load_does_not_end_the_experiment(cluster):
    verdict = experiment(cluster, cluster.workload.live_objects())
    assert {anomaly.name for anomaly in verdict.anomalies} == {"early-timer"}


@pytest.mark.parametrize(
    ("design", "names"), [(RefusesExpiredObjects, set()), (RefusesExpiredAndLosesSomeTimers, {"late-timer"})]
)
def test_an_expired_object_whose_query_fails_does_not_end_the_experiment(cluster, names):
    assert {anomaly.name for anomaly in experiment(cluster).anomalies} == names
    assert cluster.objects.is_served


@pytest.mark.parametrize(("design", "valid"), [(HasOneLease, True), (LosesItsOnlyTimer, False)])
def test_the_only_object_is_freed_for_a_short_timer(cluster, valid):
    cluster.objects.start(cluster.objects.long_kinds)
    verdict = experiment(cluster)
    assert verdict.valid is valid
    assert not valid or [kind["tested"] for kind in verdict.figures["timers"]["kinds"]] == [True, True]


@pytest.mark.parametrize(
    ("design", "names"), [(Sound, []), (OneNodeLosesItsEvents, ["silent-watch"]), (DeliversNothing, ["silent-watch"])]
)
def test_watchers_read_until_they_have_each_event_or_a_silence_is_proved(cluster, names, monkeypatch):
    monkeypatch.setattr("capsize.test.timers.watches.PAUSE_S", 0.001)
    monkeypatch.setattr("capsize.test.timers.watches.CHECK_S", 0.1)
    monkeypatch.setattr("capsize.test.timers.watches.MARGIN_S", 120)
    (target,) = cluster.objects.start(cluster.objects.long_kinds)
    cluster.objects.waiter = Waiter()  # the watchers are threads; each watch advances the history's time
    workers = {number: cluster.worker(node) for number, node in enumerate(NODES)}
    CatchUp(cluster.objects, Watchers.rereading(Watchers(), workers, [target.key]), workers).run()
    assert [anomaly.name for anomaly in cluster.verdict().anomalies] == names
    assert {op.node for op in cluster.recorder.live.history() if op.f == "watch"} == set(NODES)


@pytest.mark.parametrize(
    ("design", "names", "max_s"),
    [
        (ExpiresMessages, [], 3),
        pytest.param(PutsItsSweepOff, ["late-timer"], 5, marks=pytest.mark.slow),
        (SweepsRarely, [], 7),
        pytest.param(StartsAllTimersAgain, ["late-timer"], 8, marks=pytest.mark.slow),
    ],
)
def test_a_timer_must_run_while_its_object_is_busy(cluster, names, max_s, monkeypatch):
    busy, rounds = BusyObjects(cluster.objects), itertools.cycle((2, 3))
    assert busy.start()
    monkeypatch.setattr(cluster.time, "_on_pause", lambda _: [busy.send_commands() for _ in range(next(rounds))])
    busy.await_timers()
    verdict = cluster.verdict()
    assert ([anomaly.name for anomaly in verdict.anomalies], verdict.valid) == (names, not names)
    assert cluster.time.now_s() < max_s


@pytest.mark.parametrize("design", [HasOneLease])
def test_the_only_object_of_a_class_gets_no_pile_of_timers(cluster):
    assert not BusyObjects(cluster.objects).start()
