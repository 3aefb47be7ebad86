"""Which request a probe sends, and how the history gets it."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from capsize.checker.liveness.duty import Duty
from capsize.cluster.probe_requests import READY_KEY, ProbeRequests
from capsize.cluster.protocols.json_lines import NotKnown
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation
from capsize.history.unknown_replies import UnknownReply
from capsize.test.clients.request_streams import RequestStreams
from capsize.test.liveness.duties import Duties
from capsize.test.liveness.probe_choice import ProbeChoice, ProbeRequest, Record
from capsize.workloads import Workload

BUY, REFUND, SOLD = Invocation("buy", 0, "old"), Invocation("refund", 0), Invocation("sold", 0)
NEXT, ON_NEW_KEY, RENEWED = Invocation("buy", 0, "next"), Invocation("buy", 1), Invocation("buy", 0, "renewed")


class Concert(Workload):
    """No spare object. The next requests are a rare kind, then a usual one on an old key and on a new one."""

    reads = ("sold",)
    left = (Invocation("rare", 2), NEXT, ON_NEW_KEY)

    def requests(self, thread):
        yield from self.left

    def probe_change(self, key, number):
        return None


class Ended(Concert):
    left = ()


class Spare(Concert):
    def probe_change(self, key, number):
        return Invocation("buy", key, number)


class Renewing(Concert):
    answers_refusals = True

    def recordable_repetition(self, op):
        return replace(op, value="renewed")


class Compared(Renewing):
    query_rules = {"sold": None}  # noqa: RUF012


def choice_of(kind, stage="load", *, group=None, load=(*[BUY] * 10, SOLD), has_clients=True):
    workload = kind(1, 1)
    duties = Duties(workload.reads, 10**9, has_known_model=False, answers_refusals=workload.answers_refusals)
    for op in load:
        duties.add(op, "n1", "ok", 1, "", not_leader=False)
    streams = RequestStreams(workload, ["n1"], ["0"])
    clients = SimpleNamespace(workload=workload, streams=streams, group_of=lambda key: f"g{key}")
    requests = ProbeRequests(SimpleNamespace(lacks=()), workload)
    choice = ProbeChoice(requests, duties, clients if has_clients else None, group)
    choice.is_healed, choice.is_after_last_answer = stage != "load", stage == "end"
    return choice


def refusable(op, record, preparations=()):
    return ProbeRequest(op, record, preparations, may_be_refused=True)


@pytest.mark.parametrize(
    ("kind", "stage", "attempt", "expected"),
    [
        (Spare, "load", 0, ProbeRequest(Invocation("buy", READY_KEY, 7), Record.NOTHING)),
        (Concert, "load", 1, refusable(NEXT, Record.OPERATION)),
        (Concert, "load", 2, ProbeRequest(ON_NEW_KEY, Record.OPERATION, is_for_new_key=True)),
        (Concert, "healed", 0, refusable(NEXT, Record.OPERATION)),
        (Concert, "end", 0, refusable(NEXT, Record.LINE)),
        (Ended, "load", 0, None),
        (Ended, "healed", 0, None),
        (Ended, "end", 2, refusable(BUY, Record.LINE)),
        (Compared, "load", 2, ProbeRequest(NEXT, Record.OPERATION)),
        (Compared, "healed", 0, ProbeRequest(RENEWED, Record.OPERATION)),
        (Compared, "end", 0, ProbeRequest(RENEWED, Record.OPERATION)),
    ],
)
def test_any_write_is_recorded_unless_it_goes_to_a_spare_object(kind, stage, attempt, expected):
    assert choice_of(kind, stage).choose(Duty(), "n1", attempt, 7) == expected


def test_a_workload_may_name_the_change_that_probes_record():
    named = type("Named", (Compared,), {"recorded_change": lambda self: REFUND})
    assert choice_of(named).choose(Duty(), "n1", 0, 7).op == REFUND
    assert choice_of(named, "healed", load=()).choose(Duty(), "n1", 0, 7).op == REFUND


@pytest.mark.parametrize(
    ("kind", "stage", "expected"),
    [
        (Concert, "end", ProbeRequest(BUY, Record.LINE, [])),
        (Concert, "healed", None),
        (Renewing, "end", ProbeRequest(RENEWED, Record.LINE, [])),
        (Renewing, "healed", None),
        (Compared, "healed", ProbeRequest(RENEWED, Record.OPERATION)),
        (type("OnlyCompared", (Concert,), {"query_rules": {"sold": None}}), "healed", None),
    ],
)
def test_a_change_is_repeated_before_the_last_answer_only_as_an_operation(kind, stage, expected):
    assert choice_of(kind, stage).choose(Duty("buy", key=0), "n1", 0, 7) == expected


@pytest.mark.parametrize("duty", [Duty(is_read=True), Duty("sold", is_read=True)])
def test_a_read_is_repeated_at_any_time(duty):
    assert choice_of(Spare).choose(duty, "n1", 0, 7) == ProbeRequest(SOLD, Record.NOTHING)


def test_without_an_earlier_read_a_probe_writes():
    assert choice_of(Spare, load=()).choose(Duty(is_read=True), "n1", 0, 7).op.f == "buy"


def test_every_second_attempt_finds_its_key_prepared():
    choice = choice_of(Concert, "end", load=(BUY, REFUND), has_clients=False)
    assert [choice.repetition(Duty("refund"), attempt).preparations for attempt in range(3)] == [[BUY], (), [BUY]]


def test_a_kind_that_an_old_key_may_refuse_is_tried_on_a_new_one():
    choice, duty = choice_of(Concert, "end"), Duty("buy")
    assert choice.choose(duty, "n1", 0, 7) == ProbeRequest(ON_NEW_KEY, Record.LINE, is_for_new_key=True)
    assert choice.choose(duty, "n1", 0, 7) == refusable(BUY, Record.LINE, [])


def test_new_keys_need_a_load_that_has_some_and_no_group():
    exhausted = choice_of(Ended, "end")
    exhausted.choose(Duty("buy"), "n1", 0, 7)
    choices = exhausted, choice_of(Concert, group="g0"), choice_of(Concert, has_clients=False)
    assert not any(choice.uses_new_keys(Duty("buy")) for choice in choices)


def test_a_group_is_probed_only_on_its_own_keys():
    assert choice_of(Concert, group="g1").choose(Duty(), "n1", 2, 7) == refusable(ON_NEW_KEY, Record.OPERATION)
    assert choice_of(Spare, group="g0").choose(Duty(), "n1", 0, 7).op == NEXT
    assert [choice_of(Spare, group=group).has_spare_object for group in (None, "g0")] == [True, False]


def test_there_is_a_change_to_send_until_the_load_has_no_more():
    assert choice_of(Spare, load=()).has_change
    assert not choice_of(Concert, load=()).has_change
    without_load = choice_of(Concert, has_clients=False)
    assert (without_load.has_change, without_load.choose(Duty(), "n1", 0, 7)) == (False, None)
    whole, of_group = choice_of(Ended), choice_of(Ended, group="g0")
    assert whole.has_change
    for choice in (whole, of_group):
        choice.choose(Duty(), "n1", 0, 7)
    assert (whole.has_change, of_group.has_change) == (False, True)
    whole.is_healed = True
    assert whole.has_change


HELD = NotKnown(str(UnknownReply("409 held", "client.py")))


@pytest.mark.parametrize(
    ("error", "following"),
    [(HELD, NEXT), (DefiniteError("held"), NEXT), (DefiniteError("no quorum"), RENEWED), (TimeoutError(), RENEWED)],
)
def test_a_refused_command_is_not_repeated(error, following):
    choice = choice_of(Compared)
    choice.is_healed = True
    for outcome in ("fail", "ok"):
        choice._duties.add(BUY, "n1", outcome, 2, "held", not_leader=False)
    first = choice.choose(Duty(), "n1", 0, 1)
    choice.note_outcome(first, "n1", error)
    assert (first.op, choice.choose(Duty(), "n1", 1, 2).op) == (RENEWED, following)


def test_an_unknown_reply_clears_a_duty_unless_it_is_new_and_lasts():
    duties = choice_of(Compared)._duties
    assert duties.is_honest_no(Duty("buy"), HELD)
    for _ in range(20):
        duties.add(BUY, "n1", "info", 2, str(HELD), not_leader=False)
    assert not duties.is_honest_no(Duty("buy"), HELD)
    for outcome in ("ok", *["info"] * 20):
        duties.add(BUY, "n1", outcome, 3, str(HELD), not_leader=False)
    assert duties.is_honest_no(Duty("buy"), HELD)


class NewObjects(Compared):
    def probe_change(self, key, number):
        return Invocation("buy", number)


@pytest.mark.parametrize(
    ("error", "keys"), [(DefiniteError("quota"), [5, 1, 7]), (HELD, [5, 1, 7]), (TimeoutError(), [5, 6, 7])]
)
def test_refused_probes_try_new_objects_and_the_first_one_in_turn(error, keys):
    choice = choice_of(NewObjects)
    choice._requests.check_ready(SimpleNamespace(invoke=bool))
    for number, key in enumerate(keys, 5):
        request = choice.choose(Duty(), "n1", 0, number)
        assert request.op.key == key
        choice.note_outcome(request, "n1", error)
