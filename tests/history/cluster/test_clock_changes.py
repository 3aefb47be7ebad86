import pytest
from nemesis_lines import S, fault, line, skip

from capsize.history.cluster.clock_changes import NEVER_NS, Skip, skips, wall_shifts
from capsize.history.columns import History

DECLINED = [skip(1, 2, 60)[0], line(2, "skip-time", id="skip 1", phase="skip", detail={"reason": "it runs Erlang"})]


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (skip(1, 2, 60), [Skip(S, 2 * S, 60)]),
        (skip(1, 2, 60, landed=False), [Skip(S, 2 * S, 60, is_certain=False)]),
        (skip(1, 2, 60)[:1], [Skip(S, NEVER_NS, 60, is_certain=False)]),
        (DECLINED, []),
        (fault("clock-jump", "n1", 1, 2), []),
    ],
)
def test_a_skip_is_certain_only_if_it_landed(lines, expected):
    assert skips(History.from_events(lines)) == expected


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (fault("clock-jump", "n1", 1, 2), [(S, 2 * S)]),
        (fault("clock-rate", "n1", 1, 2, healed=False), [(S, NEVER_NS)]),
        (fault("clock-skew", "n1", 1, None), [(S, NEVER_NS)]),
        (fault("mine:Fault", "n1", 1, 2), [(S, 2 * S)]),
        (fault("kill", "n1", 1, 2) + skip(3, 4, 60), []),
    ],
)
def test_clocks_may_differ_until_a_clock_fault_is_known_to_be_healed(lines, expected):
    assert [shift[:2] for shift in wall_shifts(History.from_events(lines))] == expected
