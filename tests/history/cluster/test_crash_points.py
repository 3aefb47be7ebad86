import pytest
from nemesis_lines import fault, line

from capsize.history.cluster.crash_points import KnownPoints, crashes_of
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History


def crash(name="kill", *, landed=True, **seen):
    lines = fault(name, "n1", 1, 2, landed=landed)
    lines[0]["value"]["detail"] = {"crash_point": {"node": "n1", "point": "after write log", "state": "leader", **seen}}
    return lines


def timeline(lines):
    return Timeline.of(History.from_events(lines))


@pytest.mark.parametrize(
    ("lines", "causes"),
    [
        (crash(), [None]),
        (crash(cause=0), ["0"]),
        (crash(landed=False), []),
        (crash("pause"), []),
        (crash(node="n2"), []),
        (fault("kill", "n1", 1, 2), []),
    ],
)
def test_a_crash_counts_only_if_it_killed_the_node_at_the_point(lines, causes):
    assert [each.cause for each in crashes_of(timeline(lines)).values()] == causes


def test_the_points_of_runs_add_up_and_can_be_stored():
    seen = line(3, "file-operations", seen={"write log": 5, "rename snap": 1})
    killed = KnownPoints.of(timeline([*crash(), seen]))
    known = killed + killed + KnownPoints.of(timeline(crash("power-loss", point="before rename snap")))
    assert known.to_json() == {
        "seen": {"write log": 10, "rename snap": 3},
        "kills": {"after write log": {"leader": 2}},
        "power_losses": {"before rename snap": {"leader": 1}},
    }
    assert KnownPoints.from_json(known.to_json()) == known
    assert known.untried == ["before write log", "after rename snap"]
    assert [known.crashes("after write log", power=power).total() for power in (False, True)] == [2, 0]


def test_only_a_rare_point_has_a_cause():
    known = KnownPoints()
    causes = {"write log": ["kill"] * 10, "rename snap": ["kill", "wipe", "wipe"], "delete log": [None]}
    for operation, faults in causes.items():
        for cause in faults:
            known.add_operation(operation, cause)
    assert [known.cause_of(f"after {operation}") for operation in causes] == [None, "wipe", None]
