"""Clients stay in step: one that was delayed catches up, but all together only a little."""

import heapq

import pytest

from capsize.test.clients.pace import Pace

SECOND = 1_000_000_000


def counts(*, until_s: float, took_s: dict[int, float], stuck: tuple[float, float, set[int]]) -> list[int]:
    """Return how many requests each of ten clients sends, at 100 per second. `stuck`: from, to, and which clients."""
    pace, sent = Pace(7, 10, 100.0, 0), [0] * 10
    due = [(pace.next_ns(thread, 0), thread) for thread in range(10)]
    heapq.heapify(due)
    begin_s, end_s, them = stuck
    while due[0][0] < until_s * SECOND:
        now_ns, thread = heapq.heappop(due)
        sent[thread] += 1
        now_ns += int(took_s.get(thread, 0.001) * SECOND)
        if thread in them and begin_s * SECOND <= now_ns < end_s * SECOND:
            now_ns = int(end_s * SECOND)
        heapq.heappush(due, (pace.next_ns(thread, now_ns), thread))
    return sent


def test_all_send_equally_many_requests_at_the_rate() -> None:
    sent = counts(until_s=20, took_s={}, stuck=(0, 0, set()))
    assert max(sent) - min(sent) <= 1
    assert 1980 <= sum(sent) <= 2020


def test_a_delayed_client_catches_up_but_not_in_a_burst() -> None:
    soon = counts(until_s=7, took_s={}, stuck=(2, 6, {3}))
    assert 10 < max(soon) - soon[3] < 30  # it was 40 requests behind, and is three times as fast as usual
    late = counts(until_s=12, took_s={}, stuck=(2, 6, {3}))
    assert max(late) - min(late) <= 2


def test_only_half_a_second_of_what_all_miss_is_made_up_for() -> None:
    assert sum(counts(until_s=20, took_s={}, stuck=(2, 2.5, set(range(10))))) >= 1990
    sent = counts(until_s=20, took_s={}, stuck=(2, 6, set(range(10))))
    assert 1630 <= sum(sent) <= 1690
    slow = counts(until_s=20, took_s=dict.fromkeys(range(10), 0.5), stuck=(0, 0, set()))
    assert 350 <= sum(slow) <= 410


def test_clients_that_get_answers_share_the_rate_of_those_that_fail() -> None:
    pace, sent, skipped = Pace(7, 10, 100.0, 0), [0] * 10, [0] * 10
    due = [(pace.next_ns(thread, 0), thread) for thread in range(10)]
    heapq.heapify(due)
    while due[0][0] < 20 * SECOND:
        now_ns, thread = heapq.heappop(due)
        sent[thread] += 1
        if thread < 6:
            skipped[thread] += pace.skip(thread)
        heapq.heappush(due, ((pace.retry_ns if thread < 6 else pace.next_ns)(thread, now_ns + 1000), thread))
    assert 1950 <= sum(sent[6:]) <= 2050
    assert max(sent[:6]) <= 220
    assert all(abs(sent[thread] + skipped[thread] - sent[9]) <= 5 for thread in range(6))  # so they use the same keys


def test_a_client_program_that_starts_slowly_tries_again_less_often() -> None:
    quick, slow = (Pace(7, 10, 300.0, 0).retry_ns(0, 0, open_ns) for open_ns in (0, SECOND // 10))
    assert slow == pytest.approx(5 * quick)
