"""What a run owes after its last heal, how capsize asks for it, and which refusals are honest."""

from dataclasses import replace

import pytest

from capsize.checker.liveness.duty import Duty
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation
from capsize.test.liveness.duties import Duties

NODES = ("n1", "n2", "n3")
WRITE, READ, CAS = Invocation("write", 0, 5), Invocation("read", 0), Invocation("cas", 0, (3, 4))
ENQUEUE, DEQUEUE = Invocation("enqueue", 0, 1), Invocation("dequeue", 0)


def ok(op, nodes=("n1",)):
    return [(op, node, "") for node in nodes]


def failed(op, error="broken", node="n1", times=1):
    return [(op, node, f"{error} in term {number}") for number in range(times)]


FORWARDED = ok(WRITE, NODES * 2) + ok(READ, NODES * 2)


def duties_of(requests, *, has_known_model=True, **promises):
    duties = Duties(("read",), 10**9, has_known_model=has_known_model, **promises)
    for now_ns, (op, node, error) in enumerate(requests, 1):
        duties.add(op, node, "fail" if error else "ok", now_ns, error, not_leader=error.startswith("follower"))
    return duties


def owed(load, final=(), *, by_hand=False):
    return duties_of([*load, *final]).owed(len(load) + 1, by_hand=by_hand)


def test_kinds_come_before_nodes_and_nodes_before_keys():
    expected = [Duty("write"), *(Duty("write", node) for node in NODES), Duty("write", key=0)]
    assert owed(ok(WRITE, NODES * 2)) == expected


@pytest.mark.parametrize(
    ("duty", "owing", "twin"),
    [
        (Duty("cas"), ok(CAS), failed(CAS)),
        (Duty("write", key=0), ok(WRITE) * 2, ok(WRITE)),
        (Duty("enqueue", key=0), ok(ENQUEUE) * 2, ok(ENQUEUE)),
        (Duty("write", "n2"), ok(WRITE, ["n1", "n2", "n1"]), ok(WRITE, ["n1", "n1", "n2"])),
        (Duty("cas", "n2"), FORWARDED + ok(CAS, NODES), FORWARDED + failed(CAS) + ok(CAS, NODES)),
        (Duty("cas", "n2"), FORWARDED + failed(CAS) + ok(CAS, NODES * 2), FORWARDED + ok(CAS, ["n2"])),
        (
            Duty("cas", key=0),
            FORWARDED + ok(CAS) + failed(CAS) + ok(WRITE) + failed(CAS),
            FORWARDED + ok(CAS) + failed(CAS, times=2) + ok(WRITE),
        ),
    ],
    ids=["served", "written twice", "twice", "as a follower", "before failures", "in turns", "beside service"],
)
def test_one_fact_makes_a_duty(duty, owing, twin):
    assert (duty in owed(owing), duty in owed(twin)) == (True, False)


def test_a_key_whose_first_write_failed_is_owed_unless_a_test_sent_it():
    load, duty = FORWARDED + failed(Invocation("write", 1, 6)), Duty("write", key=1)
    assert (duty in owed(load), duty in owed(load, by_hand=True)) == (True, False)


def test_one_queue_may_stay_empty():
    assert Duty("dequeue", key=0) not in owed(ok(DEQUEUE) * 2 + (failed(DEQUEUE) + ok(ENQUEUE)) * 2)


def test_a_refused_final_read_is_owed_if_another_node_answers_it():
    duty, refused = Duty("read", "n2", 0, is_read=True), failed(READ, node="n2")
    assert duty in owed(FORWARDED, ok(READ) + refused)
    assert duty not in owed(FORWARDED, refused)
    assert duty not in owed(FORWARDED + refused, ok(READ))
    assert duty not in owed(FORWARDED, ok(READ) + failed(READ, "follower", "n2"))


def test_a_request_comes_after_one_that_prepares_its_key():
    assert duties_of(FORWARDED + ok(CAS)).requests(Duty("cas"), 0) == [WRITE, Invocation("cas", 0, (5, 4))]
    assert duties_of(ok(ENQUEUE) + ok(DEQUEUE)).requests(Duty("dequeue"), 0) == [ENQUEUE, DEQUEUE]


def test_a_kind_is_tried_on_changing_keys():
    duties = duties_of(ok(WRITE) + ok(Invocation("write", 1, 6)) + failed(Invocation("write", 2, 7)))
    assert [duties.requests(Duty("write"), number)[0].key for number in range(3)] == [1, 0, 1]


def test_a_transaction_that_only_reads_does_not_stand_for_one_that_writes():
    writing = Invocation("txn", None, (("r", 1, None), ("w", 2, 5)))
    duties = duties_of(ok(writing) + ok(Invocation("txn", 2, (("r", 2, None),))))
    assert duties.requests(Duty("txn", key=2), 0) == [writing]


def test_a_failure_is_certain_only_if_capsize_knows_that_the_request_must_succeed():
    assert duties_of(FORWARDED + ok(CAS)).is_certain(Duty("cas"))
    assert not duties_of(FORWARDED + ok(CAS), has_known_model=False).is_certain(Duty("cas"))
    assert not duties_of(ok(CAS)).is_certain(Duty("cas"))
    increments = ok(Invocation("incr", 0, 1)) * 2
    assert duties_of(increments).is_certain(Duty("incr"))
    assert not duties_of(increments, has_known_model=False).is_certain(Duty("incr"))
    assert [duties_of(FORWARDED).is_certain(Duty("read", "n2", key, is_read=True)) for key in (0, 1)] == [True, False]


BROKEN = DefiniteError("broken in term 99")


@pytest.mark.parametrize(
    ("load", "error", "is_honest"),
    [
        (ok(DEQUEUE) + failed(DEQUEUE, times=5), BROKEN, False),
        (ok(DEQUEUE) + failed(DEQUEUE, times=4), BROKEN, True),
        (ok(DEQUEUE) + failed(DEQUEUE, times=5), DefiniteError("empty"), True),
        (ok(DEQUEUE) + failed(DEQUEUE, times=5), TimeoutError(), False),
        (ok(DEQUEUE) + failed(DEQUEUE, times=4), TimeoutError(), True),
        (ok(DEQUEUE) + failed(DEQUEUE, "OSError: reset", times=5), OSError("reset in term 9"), False),
        (ok(DEQUEUE) + failed(DEQUEUE, times=5), OSError("reset in term 9"), True),
        (failed(DEQUEUE) + ok(DEQUEUE) + failed(DEQUEUE, times=5), BROKEN, True),
        (failed(ENQUEUE) + ok(ENQUEUE) + failed(ENQUEUE, times=5), BROKEN, False),
        (FORWARDED + ok(CAS), BROKEN, False),
    ],
)
def test_a_no_is_honest_unless_the_workload_got_it_for_good(load, error, is_honest):
    assert duties_of(load).is_honest_no(Duty(load[-1][0].f), error) is is_honest


BUY, REFUND = Invocation("buy", 0), Invocation("refund", 0)
OFTEN_REFUSED = ok(BUY) * 10 + (failed(BUY) + ok(BUY)) * 3


@pytest.mark.parametrize(
    ("load", "is_proof"),
    [
        (ok(BUY) * 10, True),
        (ok(BUY) * 9, False),
        (ok(REFUND) + ok(BUY) * 10, False),
        (OFTEN_REFUSED, False),
        (ok(BUY) * 10 + (failed(BUY, times=2) + ok(BUY)) * 3, True),
        (ok(BUY) * 10 + (failed(BUY) + ok(REFUND)) * 5, True),
    ],
    ids=["dependable", "rare", "never first", "refused", "failed in outages", "stalled"],
)
def test_a_new_key_must_take_a_kind_that_was_never_refused(load, is_proof):
    assert duties_of(load, has_known_model=False).needs_new_key(Duty("buy")) is is_proof


@pytest.mark.parametrize(
    ("load", "repeated", "error", "is_proof"),
    [
        (ok(BUY) * 10, "buy", TimeoutError(), True),
        (ok(BUY) * 10 + failed(BUY, times=5), "buy", BROKEN, False),
        (ok(BUY) * 10, "buy", RuntimeError("HTTP 404"), False),
        (ok(BUY) * 10, "refund", TimeoutError(), False),
        ((ok(BUY) + ok(REFUND)) * 10, "buy", TimeoutError(), False),
        (OFTEN_REFUSED, "buy", TimeoutError(), False),
    ],
    ids=["silent", "sold out", "deleted", "not repeatable", "like a lock", "refused"],
)
def test_an_old_key_must_answer_a_kind_that_never_waits(load, repeated, error, is_proof):
    duties, duty = duties_of(load, has_known_model=False), Duty("buy", key=0)
    duties.note_repeated(repeated)
    assert (duties.is_certain(duty, error), duties.is_honest_no(duty, error)) == (is_proof, not is_proof)


@pytest.mark.parametrize(("load", "is_proof"), [(ok(BUY), True), (OFTEN_REFUSED, False)])
def test_a_promise_to_answer_refusals_counts_unless_the_client_breaks_it(load, is_proof):
    duties, duty = duties_of(load, has_known_model=False, answers_refusals=True), Duty("buy", key=0)
    assert (duty in duties.owed(100, by_hand=False), duties.is_certain(duty)) == (is_proof, is_proof)


def test_a_node_is_silent_only_if_it_answers_none_of_several_kinds():
    duties, silent = duties_of([]), []
    for op, outcome in ((BUY, "info"), (REFUND, "fail"), (REFUND, "info")):
        duties.add(op, "n1", outcome, 1, "", not_leader=False)
        silent.append(duties.answers_no_change("n1"))
    assert silent == [False, False, True]


def unknown_model(load, **promises):
    return duties_of(load, has_known_model=False, **promises)


def on(op, key):
    return replace(op, key=key)


def test_a_failed_read_ends_the_time_in_which_one_success_makes_a_node_owe():
    assert Duty("cas", "n2") not in owed(FORWARDED + failed(READ) + ok(CAS, NODES))


def test_probes_take_only_kinds_from_the_load_that_usually_succeed():
    duties = unknown_model(ok(BUY) * 10 + ok(REFUND) * 10 + ok(DEQUEUE) + failed(CAS))
    assert duties.dependable_kinds() == ["buy", "refund"]
    assert duties.dependable_kinds(on_new_keys=True) == ["buy"]
    assert unknown_model(ok(DEQUEUE) + failed(CAS), answers_refusals=True).dependable_kinds() == ["dequeue"]


def test_only_a_whole_kind_that_might_be_refused_is_tried_on_new_keys():
    load = ok(BUY) * 10 + ok(on(WRITE, 1)) * 10
    duties = unknown_model(load)
    assert duties.needs_new_key(Duty("buy", "n1"))
    assert not any(map(duties.needs_new_key, (Duty(), Duty("buy", key=0), Duty("buy", is_read=True), Duty("write"))))
    assert not duties_of(load).needs_new_key(Duty("buy"))


@pytest.mark.parametrize(
    ("duties", "is_owed"),
    [(unknown_model(ok(BUY) * 10), True), (duties_of(ok(BUY) * 10), False), (unknown_model(OFTEN_REFUSED), False)],
    ids=["never waits", "known model", "refused"],
)
def test_each_key_owes_a_kind_of_the_workload_that_never_waits(duties, is_owed):
    assert (Duty("buy", key=0) in duties.owed(100, by_hand=False)) is is_owed


def test_a_key_owes_only_one_of_its_unconditional_changes():
    owing = unknown_model(ok(WRITE) * 10 + ok(ENQUEUE) * 10).owed(100, by_hand=False)
    assert [duty for duty in owing if duty.key is not None] == [Duty("write", key=0)]


def test_of_too_many_keys_the_latest_are_owed_and_a_request_without_a_key_is_none_of_them(monkeypatch):
    monkeypatch.setattr("capsize.test.liveness.duties.MAX_KEYS", 2)
    load = [request for key in (0, 1, 2, None) for request in ok(on(WRITE, key)) * 2]
    assert [duty.key for duty in owed(load) if duty.key is not None] == [1, 2]


def test_a_test_may_want_any_request_refused_that_can_be():
    assert owed(ok(WRITE) * 2 + ok(DEQUEUE), by_hand=True) == [Duty("write"), Duty("write", key=0)]


def test_a_node_does_not_owe_a_key_that_it_never_took():
    load = FORWARDED + (failed(on(WRITE, 1), node="n2") + ok(WRITE, ["n2"])) * 2
    assert Duty("write", "n2", 1) not in owed(load)


def test_a_read_of_a_key_is_owed_only_through_a_node():
    assert Duty("read", key=0, is_read=True) not in owed(FORWARDED, ok(READ) + failed(READ, node="n2"))


def test_a_read_that_no_node_ever_answered_is_not_owed():
    duties = duties_of(FORWARDED + failed(on(READ, 1), node="n2"))
    assert Duty("read", "n2", 1, is_read=True) not in duties.owed(0, by_hand=False)


FAILED_BESIDE_SERVICE = ok(BUY) + failed(BUY) + ok(REFUND) + failed(BUY)


@pytest.mark.parametrize(
    ("load", "duty", "has_many_objects", "is_failing"),
    [
        (ok(BUY), Duty("buy", key=0), True, False),
        (ok(BUY) + failed(BUY), Duty("buy", key=0), True, True),
        (ok(BUY) + failed(BUY), Duty("buy", key=0), False, False),
        (ok(BUY) + failed(BUY), Duty("buy"), True, False),
        (FAILED_BESIDE_SERVICE, Duty("buy"), False, True),
        (FAILED_BESIDE_SERVICE + ok(BUY), Duty("buy"), False, False),
    ],
)
def test_one_failure_makes_a_duty_urgent_only_for_one_of_many_objects(load, duty, has_many_objects, is_failing):
    assert unknown_model(load).is_failing(duty, has_many_objects=has_many_objects) is is_failing


def test_the_newest_key_is_tried_first_and_then_older_ones():
    duties = duties_of([request for key in range(3) for request in ok(on(WRITE, key))] + ok(on(CAS, 3)))
    assert [duties.requests(Duty("write"), number)[0].key for number in range(3)] == [2, 1, 0]
    assert duties.requests(Duty("write", key=0), 0) == [WRITE]


def test_a_cas_is_tried_on_a_key_that_a_write_can_prepare():
    load = ok(WRITE) * 2 + ok(CAS) + ok(on(CAS, 1))
    assert duties_of(load).requests(Duty("cas"), 0) == [WRITE, Invocation("cas", 0, (5, 4))]


DELETE, ODD_CAS = Invocation("delete", 0, (1, 2)), Invocation("cas", 0, "3 4")
LONG_CAS = Invocation("cas", 0, (3, "version", 4))


@pytest.mark.parametrize(
    ("duties", "duty", "requests"),
    [
        (duties_of(ok(CAS)), Duty("cas"), [CAS]),
        (duties_of(ok(WRITE) + ok(CAS)), Duty("cas"), [WRITE, CAS]),
        (duties_of(ok(ENQUEUE) * 2 + ok(CAS)), Duty("cas"), [ENQUEUE, CAS]),
        (duties_of(ok(WRITE) * 2 + ok(DELETE)), Duty("delete"), [WRITE, DELETE]),
        (duties_of(ok(WRITE) * 2 + ok(ODD_CAS)), Duty("cas"), [WRITE, ODD_CAS]),
        (duties_of(ok(WRITE) * 2 + ok(LONG_CAS)), Duty("cas"), [WRITE, Invocation("cas", 0, (5, 4))]),
        (duties_of(ok(WRITE) * 2 + ok(ENQUEUE)), Duty("enqueue"), [ENQUEUE]),
        (unknown_model(ok(BUY) + ok(REFUND), answers_refusals=True), Duty("refund"), [REFUND]),
    ],
    ids=["alone", "one write", "no write", "delete", "no pair", "new value", "unconditional", "answers refusals"],
)
def test_a_key_is_prepared_only_as_far_as_capsize_understands_the_request(duties, duty, requests):
    assert duties.requests(duty, 0) == requests


def test_a_read_needs_no_other_read_before_it():
    duties, count = Duties(("read", "count"), 10**9, has_known_model=False), Invocation("count", 0)
    for op in (READ, count):
        duties.add(op, "n1", "ok", 1, "", not_leader=False)
    assert duties.requests(Duty("count", is_read=True), 0) == [count]


def test_a_stall_of_any_write_or_of_any_node_is_certain_without_an_earlier_success():
    duties = duties_of(FORWARDED + failed(on(WRITE, 1)))
    assert duties.is_certain(Duty())
    assert duties.is_certain(Duty("write", key=1))
    assert not duties.is_honest_no(Duty(), BROKEN)


@pytest.mark.parametrize("duty", [Duty("buy"), Duty("enqueue", key=0)])
def test_silence_proves_a_stall_only_for_one_key_and_a_kind_of_the_workloads_own(duty):
    duties = unknown_model(ok(BUY) * 10 + ok(ENQUEUE) * 10)
    duties.note_repeated(duty.f)
    assert not duties.is_certain(duty, TimeoutError())


def test_a_key_is_not_sold_out_of_an_unconditional_change():
    duties = duties_of(ok(ENQUEUE) + ok(DEQUEUE) + failed(ENQUEUE, times=5) + failed(DEQUEUE, times=5))
    assert [duties.is_honest_no(Duty(f, key=0), BROKEN) for f in ("enqueue", "dequeue")] == [False, True]


@pytest.mark.parametrize(
    ("duties", "duty", "is_inferred"),
    [
        (unknown_model(ok(BUY)), Duty("buy"), True),
        (unknown_model(ok(WRITE) * 2), Duty("write"), True),
        (unknown_model(ok(BUY), answers_refusals=True), Duty("buy"), False),
        (duties_of(ok(WRITE)), Duty("write"), False),
        (unknown_model(ok(READ)), Duty("read", is_read=True), False),
        (unknown_model([]), Duty(node="n1"), False),
    ],
)
def test_that_a_change_must_succeed_is_inferred_unless_a_model_or_the_workload_says_so(duties, duty, is_inferred):
    assert duties.is_inferred(duty) is is_inferred


@pytest.mark.parametrize(
    ("f", "value", "is_read"),
    [("txn", (("r", 1, None),), True), ("batch", (("r", 1, None),), False), ("txn", 5, False), ("txn", (5,), False)],
)
def test_only_a_transaction_of_reads_is_a_read(f, value, is_read):
    assert duties_of([]).is_read(Invocation(f, 1, value)) is is_read


@pytest.mark.parametrize(("keys", "kinds"), [(3, []), (4, ["buy"])])
def test_a_rare_kind_is_dependable_if_several_new_keys_took_it_but_it_may_still_be_refused(keys, kinds):
    duties = unknown_model([request for key in range(keys) for request in ok(on(BUY, key))])
    assert duties.dependable_kinds() == duties.dependable_kinds(on_new_keys=True) == kinds
    assert not duties.needs_new_key(Duty("buy"))


@pytest.mark.parametrize(("between", "never_waits"), [("fail", True), ("info", False)])
def test_a_request_with_an_unknown_outcome_may_have_released_a_lock(between, never_waits):
    duties = unknown_model([])
    for op, node, outcome in [(BUY, "n1", "ok"), (REFUND, "n2", between)] * 10:
        duties.add(op, node, outcome, 1, "", not_leader=False)
    assert (Duty("buy", key=0) in duties.owed(100, by_hand=False)) is never_waits


def test_a_watch_of_a_class_may_be_refused_but_must_be_answered():
    duties = Duties(("get", "watch"), 10**9, has_known_model=False, answers_refusals=True)
    watch, get = Duty("watch", is_read=True), Duty("get", is_read=True)
    assert duties.is_honest_no(watch, DefiniteError("compacted"))
    assert not duties.is_honest_no(watch, TimeoutError())
    assert not duties.is_honest_no(get, DefiniteError("compacted"))


def test_a_watch_of_a_class_is_no_example_for_the_probes_of_reads():
    duties = Duties(("get", "watch"), 10**9, has_known_model=False, answers_refusals=True)
    for f in ("get", "watch"):
        duties.add(Invocation(f, 0), "n1", "ok", 1, "", not_leader=False)
    assert duties.reads.last_request.f == "get"
