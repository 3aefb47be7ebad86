"""Which node ran which release when."""

import pytest
from nemesis_lines import S, fault

from capsize.history.cluster.timeline import Timeline
from capsize.history.cluster.upgrades import list_changes, stage_names, stages

TIMELINE = Timeline(
    [
        *fault("kill", "n1", 1, 2),
        *fault("upgrade", "n1", 3, 4, landed=False),
        *fault("downgrade", "n1", 5, 6, n1={"release": "1.0"}),
        *fault("upgrade", "n2", 7, 8, n2={"release": "2.1"}),
        fault("upgrade", "n3", 9, None)[0],
    ]
)


def test_a_change_counts_once_it_is_injected():
    changes = [(change.time_ns / S, change.node, change.upgraded) for change in list_changes(TIMELINE)]
    assert changes == [(3, "n1", True), (5, "n1", False), (7, "n2", True)]


def test_a_reported_release_outweighs_the_one_that_was_asked_for():
    run = {"tested": "etcd 1", "upgraded": {"tested": "etcd 2"}}
    assert [stage.release for stage in stages(run | {"release": "1.0"}, TIMELINE)] == ["1.0", "2.1"]
    assert [stage.release for stage in stages(run, Timeline())] == ["1", "2"]


@pytest.mark.parametrize(
    ("before", "after", "names"),
    [
        ("etcd 1", "etcd 2", ("1 default fsync", "2 fsync=off")),
        ("etcd 1", "etcd 1", ("1 version=a default fsync", "1 version=b fsync=off")),
        ("etcd", "etcd 2", ("version=a default fsync", "2 version=b fsync=off")),
        ("etcd 1", "etcd", ("1 version=a default fsync", "version=b fsync=off")),
    ],
)
def test_stages_are_named_by_what_differs(before, after, names):
    config = {"options": {"version": "a", "reads": "local"}, "then": {"version": "b", "fsync": "off"}}
    assert stage_names({"tested": before, "upgraded": {"tested": after}, "config": config}, Timeline()) == names
