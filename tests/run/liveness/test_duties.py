"""What a run owes after its last heal, how capsize asks for it, and which refusals are honest."""

from __future__ import annotations

import pytest

from capsize.checker.liveness.duty import Duty
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation
from capsize.run.liveness.duties import Duties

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
