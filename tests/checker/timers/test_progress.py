"""What a run learns about the timers that it waits for. Times are in seconds."""

import pytest
from nemesis_lines import S

from capsize.checker.spec.model import model_of
from capsize.checker.timers.progress import Progress, progress_of
from tests.checker.timers.test_timers import Lock, acquired, gone, held


def progress(story, key=0):
    return progress_of(story.history(), model_of(Lock)(), [key])[key]


@pytest.mark.parametrize(
    ("story", "left_s", "is_visible", "is_overdue"),
    [
        (acquired(), 2, False, False),
        (held(acquired(), 1.5), 0.5, True, False),
        (held(acquired().fault(1, None), 4), -2, True, False),
        (held(acquired().fault(1, None), 5), -3, True, True),
    ],
)
def test_a_timer_is_overdue_if_an_answer_after_its_deadline_shows_it_waiting(story, left_s, is_visible, is_overdue):
    (timer,) = progress(story).waiting
    assert (timer.left_s, timer.is_visible, timer.is_overdue) == (left_s, is_visible, is_overdue)


def test_only_the_timer_that_has_run_was_seen():
    now = progress(gone(acquired(), 3).call(4, "acquire", {"ttl": 3600}, 8))
    assert [timer.seconds for timer in now.seen] == [2]
    assert [timer.deadline_ns for timer in now.waiting] == [3606 * S]


def test_nothing_is_awaited_of_a_wrong_or_an_unused_object():
    story = gone(acquired(), 1)
    assert (progress(story), progress(story, key=1)) == (Progress(False), Progress(True))
