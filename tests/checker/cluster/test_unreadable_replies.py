"""A reply that the client cannot parse is garbage only if no sound server could have meant something by it."""

import pytest
from timed_histories import Story

from capsize.checker.cluster.unreadable_replies import check_unreadable_replies
from capsize.history.unknown_replies import UnknownReply

UNDECLARED = {"recovery_s": 30, "unknown_election_s": 30}


def unknown(story, text, *times_s, f="read", **fields):
    for at_s in times_s:
        story.call(at_s, f, outcome="fail", error=str(UnknownReply(text, "client.py")), **fields)
    return story


def every_second(first_s, last_s):
    return range(first_s, last_s + 1)


def restarted():
    """Key 0 holds a number, the client has read a number of key 1, and the cluster serves after a restart."""
    story = Story().call(1, "write", value=7).call(1, "write", key=1, value=8).call(2, "read", key=1, result=8)
    return story.fault(3, 4).call(5, "write", key=2, value=9)


def is_garbage(story, *, nodes=("n1",), is_map=True, has_timers=False):
    verdict = check_unreadable_replies(story.history(), nodes, {"read"}, is_map=is_map, has_timers=has_timers)
    assert verdict is None or (verdict.valid, verdict.anomalies[0].key) == (False, 0)
    return verdict is not None


@pytest.mark.parametrize("text", ["200 7\x00", "200 \ufffd\ufffd", "OK: \x07"])
def test_one_reply_that_is_no_text_is_garbage(text):
    assert is_garbage(unknown(restarted(), text, 3.5))


def test_a_client_that_understands_no_result_does_not_know_the_format():
    assert not is_garbage(unknown(Story().call(1, "write", value=7), "200 \x08\x07", *every_second(6, 200)))


@pytest.mark.parametrize("text", ['200 {"val', "200", "200 None", "200 busy", "OK: x7"])
def test_text_in_place_of_a_stored_value_is_garbage_only_if_it_lasts(text):
    assert not is_garbage(unknown(restarted(), text, 6, 8))
    assert is_garbage(unknown(restarted(), text, *every_second(6, 40)))


def test_a_later_write_or_fault_excuses_nothing():
    story = unknown(restarted(), "200 x7", *every_second(6, 40)).call(41, "write", value=1).call(42, "read", result=1)
    assert is_garbage(story.call(43, "delete").fault(44, 45))


def test_the_scenario_that_asks_is_no_fault():
    story = unknown(restarted(), "200 x7", *every_second(6, 40))
    for line in story.fault(0, 50, "restart").lines[-5:]:
        line["value"]["step"] = "scenario"
    assert is_garbage(story)


def test_without_any_service_the_replies_must_last_as_long_as_a_stall():
    def story():
        return Story().call(1, "write", value=7).call(2, "read", result=7).fault(3, 4).line(0, "liveness", **UNDECLARED)

    assert not is_garbage(unknown(story(), "200 no quorum", *every_second(6, 40)))
    assert is_garbage(unknown(story(), "200 no quorum", *every_second(6, 200)))


@pytest.mark.parametrize(
    "excuse",
    [
        lambda story: story.call(20, "read", result=7, node="n2"),
        lambda story: story.call(1.5, "delete", is_lost=True),
        lambda story: story.call(1.5, "write", value="a text, which may come back without quotes"),
        lambda story: story.call(1.5, "cas", value=(7, None)),
        lambda story: story.fault(20, 21),
        lambda story: story.fault(5.5, None),
        lambda story: story.line(4, "rollback"),
        lambda story: story.line(20, "stood-still", for_s=10),
    ],
    ids=["another-node", "deleted", "text", "emptied", "fault", "not-healed", "restored", "trouble"],
)
def test_what_may_explain_the_replies_excuses_them(excuse):
    assert not is_garbage(excuse(unknown(restarted(), "200 None", *every_second(6, 40))))


def test_a_key_that_may_be_absent_or_an_error_status_proves_nothing():
    assert not is_garbage(
        unknown(restarted().call(1, "write", key=3, value=1, is_lost=True), "200 None", *every_second(6, 40), key=3)
    )
    assert not is_garbage(unknown(restarted(), "500 \x00", *every_second(6, 40)))


def test_the_query_of_a_class_owes_its_earlier_form_until_its_object_changes():
    def story():
        return unknown(restarted().call(2, "read", result={"jobs": 1}), "200 empty", *every_second(6, 40))

    assert is_garbage(story(), is_map=False)
    assert not is_garbage(story().call(2.5, "claim"), is_map=False)
    assert not is_garbage(story(), is_map=False, has_timers=True)


@pytest.mark.parametrize(
    "text", ["not leader\x00", "busy" + "\x00" * 60, "d\ufffdj\ufffd occup\ufffd", "\ufffd[31mbusy\ufffd[0m"]
)
def test_words_with_an_odd_byte_are_garbage_only_if_they_last(text):
    assert not is_garbage(unknown(restarted(), f"200 {text}", 6))
    assert is_garbage(unknown(restarted(), f"200 {text}", *every_second(6, 40)))


def test_replies_that_lie_far_apart_do_not_last():
    assert not is_garbage(unknown(restarted(), "200 not leader", 6, 40))
    assert not is_garbage(unknown(restarted(), "200 not leader", *every_second(6, 15), *every_second(30, 40)))


@pytest.mark.parametrize(
    ("times_s", "expected"), [((), False), ((6,), False), ((23,), False), ((40,), False), (range(6, 41, 5), True)]
)
def test_every_node_must_be_asked_throughout(times_s, expected):
    story = unknown(restarted(), "200 not leader", *every_second(6, 40), node="n2")
    unknown(story.call(5.9, "read", result=7).call(40.1, "read", result=7), "200 x7", *times_s)
    assert is_garbage(story, nodes=("n1", "n2")) is expected
