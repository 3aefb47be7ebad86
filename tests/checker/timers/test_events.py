"""Watchers get each emitted event once and in order."""

import pytest
from timed_histories import Story

from capsize.checker.linearizability import check_linearizable
from capsize.checker.models.model import SpecError
from capsize.checker.spec.model import model_of
from capsize.checker.timers.clock import Deadlines, RunClock
from capsize.checker.timers.events import EventLog
from capsize.history.verdict import Verdict
from capsize.report.timers_text import timer_notes
from capsize.spec import ANY, Spec, command, query


class Board(Spec):
    def __init__(self):
        self.notes = {}

    @command(text=["a", "b"])
    def post(self, text):
        note = self.new_id("note")
        self.notes[note] = text
        self.emit({"posted": text, "note": note, "at": ANY})
        self.after(100, self.drop, note)
        return note

    def drop(self, note):
        del self.notes[note]
        self.emit({"dropped": note})

    @query
    def read(self):
        return set(self.notes)


A, B = {"posted": "a", "note": 1, "at": 0.5}, {"posted": "b", "note": 2, "at": 0.7}


def posted():
    return Story().call(1, "post", {"text": "a"}, 1).call(2, "post", {"text": "b"}, 2)


def check(story):
    return check_linearizable(story.history(), model_of(Board)())


def names(story):
    verdict = check(story)
    assert verdict.valid == (not verdict.anomalies)
    return [anomaly.name for anomaly in verdict.anomalies]


def test_watchers_may_lag_and_revisions_may_have_gaps():
    story = posted().watch(3, 1, [[5, A]]).watch(9, 6, [[8, B]]).watch(10, 1, [[5, A], [8, B]], process=2)
    assert names(story) == []
    assert check(story).figures["events"] == {"received": 2, "undelivered_keys": [], "tested": True}


@pytest.mark.parametrize(("failed", "notes"), [(1, []), (3, ["not tested: the events of 3 of 4 watched objects"])])
def test_the_verdict_says_if_most_objects_could_not_be_watched(failed, notes):
    story = posted().watch(3, 1, [[5, A], [8, B]])
    for key in range(failed + 1):
        story.watch(4 + key, 1, None, outcome="fail", key=key)
    verdict = check(story)
    printed = timer_notes(Verdict("run", {}, figures={verdict.checker: verdict.figures}))
    assert [note.partition(",")[0] for note in printed[1:]] == notes


def test_the_end_of_a_run_learns_which_events_are_still_missing():
    assert check(posted().watch(3, 1, [[5, A]])).figures["events"]["undelivered_keys"] == [0]
    assert check(posted()).figures["events"]["undelivered_keys"] == []


def test_an_event_orders_overlapping_commands_and_shows_a_lost_id():
    story = Story().call(1, "post", {"text": "a"}, is_lost=True).call(1, "post", {"text": "b"}, 2, end_s=2)
    story.watch(3, 1, [[1, B], [2, A]])
    assert names(story.call(4, "read", result=[1, 2])) == []
    assert names(story.call(5, "read", result=[2])) != []


@pytest.mark.parametrize(
    ("events", "name"),
    [
        ([[1, A], [1, A]], "duplicate-event"),
        ([[2, B], [1, A]], "out-of-order"),
        ([[1, B]], "wrong-event"),
        ([[1, B], [2, A]], "wrong-event"),
        ([[1, A], [2, A], [3, B]], "wrong-event"),
        ([[1, A], [2, B], [3, B]], "wrong-event"),
    ],
)
def test_a_wrong_stream_is_invalid(events, name):
    assert names(posted().watch(3, 1, events)) == [name]


def test_a_wrong_event_is_shown_with_the_expected_one():
    (anomaly,) = check(posted().watch(3, 1, [[1, A], [2, {"dropped": 9}]])).anomalies
    assert 'got the event {"dropped": 9}; expected {"at": ANY, "note": 2, "posted": "b"}' in anomaly.because[0]


def test_watchers_must_agree():
    assert names(posted().watch(3, 1, [[1, A], [2, B]]).watch(4, 1, [[2, B]], process=2)) == ["lost-event"]
    assert names(posted().watch(3, 1, [[1, A]]).watch(4, 1, [[1, B]], process=2)) == ["diverged-reads"]


def test_watchers_may_differ_where_the_class_allows_it():
    story = posted().watch(3, 1, [[1, A], [2, B]]).watch(4, 1, [[1, A], [2, {**B, "at": 9}]], process=2)
    assert names(story) == []
    assert names(story.watch(5, 1, [[1, A], [2, {**B, "note": 3}]], process=3)) == ["diverged-reads"]


def test_a_revision_may_have_several_events():
    assert names(posted().watch(3, 1, [[4, A], [4, B]]).watch(4, 5, []).watch(40, 5, [])) == []
    assert names(posted().watch(3, 1, [[4, B], [4, A]])) == ["wrong-event"]
    assert names(posted().watch(3, 1, [[4, A], [4, B]]).watch(4, 1, [[4, A]], process=2)) == ["diverged-reads"]
    assert names(posted().watch(3, 1, [[4, A]]).watch(4, 1, [[4, A], [4, A]], process=2)) == ["duplicate-event"]


def test_an_event_cannot_arrive_before_its_command_or_its_timer():
    assert names(posted().watch(1.5, 1, [[1, A], [2, B]])) == ["wrong-event"]
    assert names(posted().watch(50, 1, [[1, A], [2, B], [3, {"dropped": 1}]])) == ["early-timer"]
    verdict = check(posted().watch(101, 1, [[1, A], [2, B], [3, {"dropped": 1}]]))
    assert verdict.figures["timers"]["seen"] == 1


def test_events_after_a_gap_are_not_counted():
    assert names(posted().watch(3, 7, [[8, B]])) == []


def polled(story, times_s, **fields):
    for at_s in times_s:
        story.watch(at_s, 6, [], **fields)
    return story


class TestSilence:
    def test_a_watch_that_stays_silent_for_the_recovery_time_is_invalid(self):
        story = polled(posted().watch(1.5, 1, [[5, A]]), [3, 20, 32])
        assert names(story) == []
        (anomaly,) = check(polled(story, [34])).anomalies
        assert anomaly.name == "silent-watch"
        assert "from 3.000 s to 34.000 s" in anomaly.because[0]
        assert '"posted": "b"' in anomaly.because[0]

    def test_it_does_not_help_that_another_watcher_got_the_event(self):
        story = posted().watch(1.5, 1, [[5, A]]).watch(3, 1, [[5, A], [8, B]], process=2)
        assert names(polled(story, [3, 34])) == ["silent-watch"]

    def test_a_watch_may_be_silent_until_the_event_happens(self):
        story = Story().call(1, "post", {"text": "a"}, 1).watch(1.5, 1, [[5, A]]).call(40, "post", {"text": "b"}, 2)
        assert names(polled(story, [3, 20, 39, 41, 60])) == []

    def test_a_fault_or_a_new_connection_starts_the_wait_again(self):
        def begun():
            return polled(posted().watch(1.5, 1, [[5, A]]), [3, 20, 34])

        assert names(begun().fault(10, 11).call(12, "read", result=[1, 2])) == []
        assert names(polled(begun(), [10], outcome="fail")) == []
        assert names(polled(polled(posted().watch(1.5, 1, [[5, A]]), [3]), [34], process=2)) == []


@pytest.mark.parametrize("result", [[A], {"events": []}, [["1", A]], 5])
def test_an_answer_of_another_shape_accuses_no_server(result):
    with pytest.raises(SpecError, match=r"expected \[\[revision, event\]"):
        check(posted().watch(3, 1, result))


def log_of(story):
    return EventLog(story.history())


def test_the_first_answer_with_an_event_counts_and_a_failed_watch_has_none():
    story = Story().watch(1, 1, [[1, "a"]], end_s=9).watch(2, 1, [[1, "a"]], process=2).watch(3, 2, None, process=2)
    log = log_of(story.watch(4, 2, [[2, "b"]], process=3, outcome="fail"))
    assert (log.events, [watch.process for watch in log.receivers]) == (["a"], [2])


@pytest.mark.parametrize(("start", "result"), [(1, [[1]]), (1, [5]), (1, [{"a": 1, "b": 2}]), ("1", [])])
def test_a_watch_needs_a_first_revision_and_pairs(start, result):
    with pytest.raises(SpecError, match="expected"):
        log_of(Story().watch(1, start, result))


def silences(story):
    history = story.history()
    return EventLog(history).silences(Deadlines(RunClock(history, ["watch"]), []), 30)


def test_failed_watches_are_no_silence():
    assert silences(polled(Story().watch(0, 1, [[5, A]]), [1, 40], outcome="fail")) == {}


def test_after_a_shifted_wall_clock_a_silence_still_counts():
    story = polled(posted().watch(1.5, 1, [[5, A]]).fault(-9, -8, "clock-jump"), [3, 40])
    assert names(story) == ["silent-watch"]
