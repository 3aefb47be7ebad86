"""The cases of a class, and the scripts that reach them."""

import dis
import itertools
from concurrent.futures import ThreadPoolExecutor
from random import Random

import pytest
from leases import Lease

from capsize.checker.cases.dry_run import DryRun
from capsize.checker.cases.exploration import explore
from capsize.checker.cases.script import Event
from capsize.checker.cases.search import Search
from capsize.checker.cases.tracing import ready_to_trace
from capsize.checker.spec.arguments import Supply
from capsize.checker.spec.definition import Definition
from capsize.spec import Spec, command, query, seen, unique
from capsize.workloads.etcd_expiry import Expiry
from capsize.workloads.framework.spec_workload import workload_of


@pytest.fixture(scope="module")
def lease():
    return explore(Definition.of(Lease))


class Queue(Spec):
    """Each way through a command has an answer of its own, so a plain instance can judge the scripts."""

    def __init__(self):
        self.waiting, self.claimed, self.failures = [], None, 0

    @command(name=unique("job {}"))
    def submit(self, name):
        if len(self.waiting) == 25:
            return {"way": "full"}
        self.waiting.append(name)
        return {"way": "submitted"}

    @command
    def claim(self):
        if self.claimed or not self.waiting:
            return {"way": "nothing"}
        self.claimed = self.waiting.pop(0)
        return {"way": "claimed", "job": self.claimed}

    @command(job=seen("claim.job"))
    def fail(self, job):
        if job != self.claimed:
            return {"way": "not claimed"}
        self.claimed, self.failures = None, self.failures + 1
        if self.failures == 5:
            return {"way": "dead"}
        self.waiting.insert(0, job)
        return {"way": "again"}

    @query
    def size(self):
        return {"way": "size", "size": len(self.waiting)}


def way_of(script):
    queue, jobs, numbers = Queue(), [], itertools.count()
    for action in (*script.setup, script.action):
        answer = getattr(queue, action.method.name)(**action.resolve(Supply(Random(0), numbers, {"claim.job": jobs})))
        if "job" in answer and answer["job"] not in jobs:
            jobs.append(answer["job"])
    return answer["way"]


@pytest.mark.slow
def test_on_a_plain_instance_the_scripts_take_every_way_and_each_case_always_the_same_one():
    scripts = explore(Definition.of(Queue)).scripts(Event.RESTART)
    ways = {(name.partition(".")[0], way_of(script)) for name, script in scripts.items()}
    assert len(ways) == len(dict(ways)) == 8
    shortest = {way_of(script): len(script.setup) for name, script in scripts.items() if name.endswith(".1")}
    expected = {"submitted": 0, "nothing": 0, "size": 0, "claimed": 1, "again": 2, "not claimed": 3}
    assert shortest == {**expected, "dead": 10, "full": 25}


def test_a_timer_is_a_case_and_each_of_its_lengths_has_a_setup(lease):
    assert list(lease.names.values()) == ["acquire#1", "acquire#2", "release#1", "release#2", "get#1", "expire#1"]
    assert str(lease.scripts(Event.RESTART)["expire#1.1"]) == "acquire(ttl=1); wait 1 s"
    setups = {delay.seconds: list(map(str, setup)) for (_, delay), setup in lease.timer_setups.items()}
    assert setups == {1: ["acquire(ttl=1)"], 3600: ["acquire(ttl=3600)"]}


def test_an_old_id_is_tried_while_the_object_has_a_newer_one(lease):
    assert any(str(each).endswith("release(token=<an older token>)") for each in lease.scripts(Event.RESTART).values())


def test_only_requests_whose_order_matters_collide(lease):
    pairs = {(each.rival.method.name, each.action.method.name) for each in lease.scripts(Event.COLLISION).values()}
    assert pairs == {*itertools.product(["acquire", "release"], ["acquire", "release", "get"])} - {
        ("acquire", "release")
    }


def test_skipped_operations_are_in_no_script():
    exploration = explore(Definition.of(Lease), frozenset({"release"}))
    scripts = [script for event in Event for script in exploration.scripts(event).values()]
    assert scripts
    assert not any("release" in str(script) for script in scripts)


def test_a_class_that_raises_in_a_deep_state_keeps_its_other_cases():
    class Fragile(Spec):
        def __init__(self):
            self.count = 0

        @command
        def add(self):
            self.count += 1
            assert self.count < 120

        @query
        def get(self):
            return self.count

    assert list(explore(Definition.of(Fragile)).names.values()) == ["add#1", "get#1"]


@pytest.mark.slow
def test_the_setup_of_a_timer_goes_on_until_a_query_would_show_its_end():
    setups = explore(Definition.of(Expiry)).timer_setups
    assert [[action.method.name for action in setup] for setup in setups.values()] == [["grant", "put"]] * 2


def new_id(rng):
    return f"{rng.getrandbits(64):x}"


def payments(request, **options):
    class Payments(Spec, **options):
        def __init__(self):
            self.total = 0

        @command(request=request, amount=lambda rng: rng.randint(1, 50))
        def pay(self, request, amount):
            self.total = amount

        @query
        def read(self):
            return self.total

    return workload_of(Payments)(1, 2)


REQUEST_IDS = [
    pytest.param(lambda rng: rng.choice([None, new_id(rng)]), id="sometimes"),
    pytest.param(new_id, id="always", marks=pytest.mark.slow),
    pytest.param(lambda rng: {"id": new_id(rng), "n": rng.randrange(2)}, id="in an object", marks=pytest.mark.slow),
    pytest.param([None, new_id], id="in a list", marks=pytest.mark.slow),
    pytest.param(lambda rng: rng.random(), id="with a fraction", marks=pytest.mark.slow),
]


def ids_in(operations):
    return [repr(op.value["request"]) for op in operations if op.value["request"]]


@pytest.mark.parametrize("generator", REQUEST_IDS)
def test_no_script_repeats_what_a_function_made_once_but_each_keeps_its_common_arguments(generator):
    workload = payments(generator)
    scripts = [each for event in Event for each in workload.exploration.scripts(event).values()]
    actions = [each for script in scripts for each in (*script.setup, script.action) if each.method.name == "pay"]
    sent = [[workload.script_request(target, each) for target in workload.script_objects(2)] for each in actions]
    ids = ids_in(itertools.chain(*sent))
    assert len(ids) == len(set(ids)) > 0
    assert all(first.value["amount"] == second.value["amount"] for first, second in sent)


@pytest.mark.parametrize("generator", REQUEST_IDS)
def test_neither_the_load_nor_a_probe_repeats_what_a_function_made_once(generator):
    workload, sent = payments(generator, one_state=True), []
    for op in itertools.islice(workload.requests(0), 150):
        workload.on_answer(0, op, "info" if op.f == "pay" and len(sent) < 4 else "ok", None)
        sent += [op] if op.f == "pay" else []
    sent += [*map(workload.recordable_repetition, sent), *(workload.recorded_change() for _ in range(3))]
    assert len(ids_in(sent)) == len(set(ids_in(sent))) > 0


def test_a_command_with_an_unknown_outcome_is_repeated_if_its_functions_repeat_their_values():
    workload = payments(lambda rng: rng.choice("abc"), one_state=True)
    commands = (op for op in workload.requests(0) if op.f == "pay")
    workload.on_answer(0, lost := next(commands), "info", None)
    assert sum(op == lost for op in itertools.islice(commands, 20)) > 10


def test_a_state_that_is_visited_twice_keeps_the_successors_of_both_visits():
    dry_run = DryRun(Definition.of(Lease), ())
    search, acquired = Search(dry_run), dry_run.successors(dry_run.start)[0]
    search._visit(dry_run.start, [dry_run.successors(acquired)[0]])
    search._visit(dry_run.start)
    assert {after.cases[-1] for after in search.states[dry_run.start]} == search.cases


def test_threads_that_ask_at_once_share_one_search():
    class Another(Queue):
        pass

    with ThreadPoolExecutor(3) as pool:
        first, *others = pool.map(explore, [Definition.of(Another)] * 3)
    assert all(other is first for other in others)


def test_no_code_stays_instrumented_for_tracing():
    def is_instrumented():
        return any("INSTRUMENTED" in each.opname for each in dis.get_instructions(is_instrumented, adaptive=True))

    before = is_instrumented()  # as under a debugger
    with ready_to_trace():
        assert is_instrumented()
    assert is_instrumented() is before
