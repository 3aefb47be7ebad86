"""A failure names the most suspect crash point of its own nodes."""

from nemesis_lines import S, fault

from capsize.diagnosis.crash_points import describe_crash, last_right_ns
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import Operation


def crash(at_s, node, point, state):
    lines = fault("crash-point", node, at_s, at_s + 0.2)
    lines[0]["value"]["detail"] = {"crash_point": {"node": node, "point": point, "state": state, "operations": [point]}}
    return lines


TIMELINE = Timeline(
    [
        *crash(1, "n1", "after rename old", "leader"),
        *crash(5, "n1", "after truncate log", "follower"),
        *crash(6, "n1", "after write pid", "recovering"),
        *crash(7, "n2", "after rename other", "follower"),
    ]
)


def test_a_harmless_crash_in_the_recovery_does_not_hide_the_one_before_it():
    assert describe_crash(TIMELINE, ["n1"], 9 * S).operations == ("after truncate log",)


def test_a_crash_stays_suspect_until_the_data_is_seen_to_be_right():
    timeline = Timeline([*crash(2, "n1", "after rename state", "leader"), *crash(4, "n1", "after write log", "leader")])

    def named(written_s):
        write = Operation(0, "write", "x", 1, written_s * S, written_s * S + 1, "ok")
        read = Operation(0, "read", "x", None, 5 * S, 5 * S + 1, "ok")
        return describe_crash(timeline, ["n1"], 5 * S, last_right_ns([read, write])).operations

    assert named(written_s=1) == ("after rename state",)
    assert named(written_s=3) == ("after write log",)


def test_later_crashes_and_those_of_other_nodes_are_not_named():
    assert describe_crash(TIMELINE, ["n1"], 2 * S).operations == ("after rename old",)
    assert describe_crash(TIMELINE, ["n3"], 9 * S) is None
