"""Measure how long the check of a `Spec` takes, on default runs against simulated servers.

    python bench/state_machines.py [SEEDS [SECONDS]]

The load is the real one: 15 clients send 300 requests a second for 30 s, here in virtual time. Every three seconds, one
node or the whole cluster stops answering. A request that times out takes effect at once, when the fault ends, much
later, or never. A broken server forgets its last changes once, late in the run. Such a run can still be valid, if
commands with unknown outcomes explain the loss.
"""

import copy
import heapq
import itertools
import random
import sys
import time
from collections import Counter, defaultdict

from capsize.checker.linearizability import check_linearizable
from capsize.history import History
from capsize.history.operation import thaw
from capsize.spec import Spec, command, query, seen, unique
from capsize.workloads.framework.spec_workload import workload_of

NODES, CLIENTS, RATE, TIMEOUT_S, FAULT_EVERY_S, FAULT_S, FORGOTTEN = 5, 15, 300, 1.0, 3.0, 1.5, 5


class Jobs(Spec):
    def __init__(self):
        self.waiting, self.claimed, self.done = {}, set(), 0

    @command(priority=[1, 2])
    def submit(self, priority=1):
        job = self.new_id("job")
        self.waiting[job] = priority
        return job

    @command
    def claim(self):
        job = max(self.waiting, key=self.waiting.get, default=None)
        if job is not None:
            del self.waiting[job]
            self.claimed.add(job)
        return job

    @command(job=seen("job"))
    def finish(self, job):
        if job not in self.claimed:
            return False
        self.claimed.remove(job)
        self.done += 1
        return True

    @query
    def stats(self):
        return {"waiting": len(self.waiting), "claimed": len(self.claimed), "done": self.done}


class Sessions(Spec):
    """No query shows a session whose id was lost."""

    def __init__(self):
        self.sessions = {}

    @command(user=["ann", "bo"])
    def login(self, user):
        session = self.new_id("session")
        self.sessions[session] = {"user": user, "data": None}
        return {"id": session}

    @command(session=seen("session"), data=unique())
    def store(self, session, data):
        if session not in self.sessions:
            return "no such session"
        self.sessions[session]["data"] = data
        return "stored"

    @command(session=seen("session"))
    def logout(self, session):
        return self.sessions.pop(session, None) is not None

    @query(session=seen("session"))
    def lookup(self, session):
        return self.sessions.get(session)


class Ledger(Spec):
    def __init__(self):
        self.balances = dict.fromkeys("abc", 0)

    @command(account=list("abc"), amount=range(1, 50))
    def deposit(self, account, amount):
        self.balances[account] += amount

    @command(source=list("abc"), target=list("abc"), amount=range(100))
    def move(self, source, target, amount):
        if self.balances[source] < amount:
            return "insufficient funds"
        self.balances[source] -= amount
        self.balances[target] += amount
        return "moved"

    @query(account=list("abc"))
    def balance(self, account):
        return self.balances[account]


class Schemas(Spec):
    def __init__(self):
        self.subjects = {}

    @command(subject=list("abc"), schema=unique("schema-{}"))
    def register(self, subject, schema):
        versions = self.subjects.setdefault(subject, [])
        versions.append({"id": self.new_id("schema"), "schema": schema})
        return {"id": versions[-1]["id"], "version": len(versions)}

    @command(subject=list("abc"), weight=0.1)
    def drop(self, subject):
        return len(self.subjects.pop(subject, []))

    @query(subject=list("abc"))
    def versions(self, subject):
        return self.subjects.get(subject, [])

    @query
    def names(self):
        return sorted(self.subjects)


CLASSES = (Jobs, Sessions, Ledger, Schemas)


def with_one_state(cls):
    return type(cls.__name__, (cls,), {}, one_state=True)


class SimulatedRun:
    """The class itself is the server, with random ids."""

    def __init__(self, cls, seed, *, seconds=30.0, broken=False):
        self.rng, self.seconds = random.Random(seed), seconds
        self.workload = workload_of(cls)(seed, CLIENTS)
        self.workload.clients_per_node = CLIENTS // NODES
        self.workload.wait_s = 0  # there are no threads here, so the clients start one after the other instead
        self.objects = defaultdict(type("Server", (cls,), {"new_id": lambda *_: f"{self.rng.getrandbits(40):x}"}))
        self.earlier = defaultdict(list)
        self.down = [self.rng.choice([range(NODES), [self.rng.randrange(NODES)]]) for _ in range(int(seconds))]
        self.now, self.events, self.queue, self.numbers = 0.0, [], [], itertools.count()
        for thread in range(CLIENTS):
            self.start(self.client(thread))
        if broken:
            self.start(self.forget())
        while self.queue:
            self.now, _, task = heapq.heappop(self.queue)
            self.start(task)
        self.history = History.from_events(self.events)

    def start(self, task):
        """Run a generator until it yields the seconds to wait."""
        if (delay := next(task, None)) is not None:
            heapq.heappush(self.queue, (self.now + delay, next(self.numbers), task))

    def forget(self):
        yield 0.88 * self.seconds
        self.objects.update({key: states[0] for key, states in self.earlier.items()})

    def apply(self, op):
        target = self.objects[op.key]
        before = target if op.f in self.workload.reads else copy.deepcopy(target)
        result = thaw(getattr(target, op.f)(**op.value))
        if vars(before) != vars(target):
            self.earlier[op.key] = [*self.earlier[op.key], before][-FORGOTTEN:]
        return result

    def apply_later(self, op, delay):
        yield delay
        self.apply(op)

    def record(self, process, kind, op, result=None):
        request = {"f": op.f, "key": op.key, "value": dict(op.value), "result": result}
        self.events.append({"time_ns": int(self.now * 1e9), "process": process, "type": kind, **request})

    def client(self, thread):
        rng, process, requests = self.rng, thread, self.workload.requests(thread)
        yield 0.02 * thread
        while self.now < self.seconds:
            op = next(requests)
            self.record(process, "invoke", op)
            yield rng.uniform(0.001, 0.008)
            period, since = divmod(self.now, FAULT_EVERY_S)
            if period and since < FAULT_S and thread % NODES in self.down[int(period)]:
                outcome, result = "fail" if op.f in self.workload.reads else "info", None
                if rng.random() < 0.4:
                    self.start(self.apply_later(op, rng.choice([0, 0, FAULT_S - since, rng.uniform(0, 10)])))
                yield TIMEOUT_S
            else:
                outcome, result = "ok", self.apply(op)
                yield rng.uniform(0.001, 0.008)
            self.record(process, outcome, op, result)
            self.workload.on_answer(thread, op, outcome, result)
            process += CLIENTS if outcome == "info" else 0
            yield rng.expovariate(RATE / CLIENTS)


def main():
    seeds = range(int(sys.argv[1]) if sys.argv[1:] else 10)
    seconds = float(sys.argv[2]) if sys.argv[2:] else 30.0
    for cls, one_state, broken in itertools.product(CLASSES, (True, False), (False, True)):
        verdicts, times, steps, commands = Counter(), [], [], Counter()
        for seed in seeds:
            run = SimulatedRun(with_one_state(cls) if one_state else cls, seed, seconds=seconds, broken=broken)
            began = time.process_time()
            verdict = check_linearizable(run.history, run.workload.model())
            times.append(time.process_time() - began)
            steps.append(verdict.figures["steps"])
            verdicts[verdict.valid] += 1
            commands.update(op.outcome for op in run.history if op.f not in run.workload.reads)
        print(
            f"{cls.__name__:9}{'one state' if one_state else 'objects':10}{'broken' if broken else 'sound':7}"
            f"{commands['ok'] // len(seeds):5} commands, {commands['info'] // len(seeds):3} unknown; "
            f"at most {max(times):4.1f} s, {max(steps):9,} steps; valid: {dict(verdicts)}",
            flush=True,
        )


if __name__ == "__main__":
    main()
