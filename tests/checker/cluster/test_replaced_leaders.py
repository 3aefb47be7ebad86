"""A run tests reads from a replaced leader only if a client asked one for what others had changed."""

from collections.abc import Iterator, Sequence
from typing import Any

import pytest

from capsize.checker.cluster.replaced_leaders import was_asked
from capsize.history import History

S = 10**9
NODES = ("n1", "n2", "n3")


def cut(leader: str, sides: Sequence[Sequence[str]], start_s: float, end_s: float) -> Iterator[dict[str, Any]]:
    """Yield the lines of a partition into `sides` while `leader` led."""
    cuts = {node: [other for other in NODES if other not in side] for side in sides for node in side}
    for phase, at_s, detail in (("intend", start_s, {"leader": leader, "cuts": cuts}), ("heal", end_s, {})):
        value = {"id": 1, "targets": [leader], "phase": phase, "detail": detail}
        yield {"time_ns": int(at_s * S), "process": "nemesis", "type": "info", "f": "partition", "value": value}


def asked(process: int, f: str, key: int, node: str, at_s: float, outcome: str = "ok") -> Iterator[dict[str, Any]]:
    """Yield both lines of an operation that took 0.1 s."""
    line = {"process": process, "f": f, "key": key, "value": None if f == "read" else process, "node": node}
    yield line | {"type": "invoke", "time_ns": int(at_s * S)}
    yield line | {"type": outcome, "time_ns": int((at_s + 0.1) * S)}


def judged(*lines: Iterator[dict[str, Any]]) -> bool:
    events = sorted((event for group in lines for event in group), key=lambda event: event["time_ns"])
    return was_asked(History.from_events(events), {"read"})


ALONE = (("n1",), ("n2", "n3"))


@pytest.mark.parametrize("outcome", ["ok", "fail"])
def test_a_read_of_what_the_others_have_changed_is_a_test_whatever_the_answer(outcome: str) -> None:
    assert judged(cut("n1", ALONE, 1, 5), asked(1, "write", 7, "n2", 2), asked(2, "read", 7, "n1", 3, outcome))


def test_reads_that_could_not_have_been_old_are_none() -> None:
    write, read = (1, "write", 7, "n2", 2), (2, "read", 7, "n1", 3)
    assert not judged(asked(*write), asked(*read)), "no leader was cut off"
    assert not judged(cut("n2", (("n1",), ("n2", "n3")), 1, 5), asked(*write), asked(*read)), (
        "the leader had a majority"
    )
    assert not judged(cut("n1", ALONE, 1, 5), asked(*write), asked(2, "read", 8, "n1", 3)), "another key"
    assert not judged(cut("n1", ALONE, 1, 5), asked(*write), asked(2, "read", 7, "n1", 1.5)), "before the write"
    assert not judged(cut("n1", ALONE, 1, 5), asked(*write), asked(2, "read", 7, "n1", 6)), "after the cut"
    assert not judged(cut("n1", ALONE, 1, 5), asked(*write, "fail"), asked(*read)), "nothing was changed"


@pytest.mark.parametrize(
    ("first", "second", "counts"),
    [
        (("write", 7, "n2", 1), ("read", 7, "n1", 3), True),
        (("write", 7, "n2", 0.5), ("read", 7, "n1", 3), False),
        (("write", 7, "n1", 1), ("read", 7, "n1", 3), False),
        (("read", 7, "n2", 1), ("read", 7, "n1", 3), False),
        (("write", 7, "n2", 1), ("read", 7, "n3", 3), False),
        (("write", 7, "n2", 1), ("write", 7, "n1", 3), False),
        (("write", 7, "n2", 1), ("read", 7, "n1", 1.1), False),
        (("write", 7, "n2", 1), ("read", 7, "n1", 5), False),
    ],
)
def test_it_takes_a_write_elsewhere_and_then_a_read_on_the_leader_within_the_cut(first, second, counts):
    assert judged(cut("n1", ALONE, 1, 5), asked(1, *first), asked(2, *second)) is counts


@pytest.mark.parametrize(
    ("cuts", "lines", "counts"),
    [
        ({"n1": ["n2"], "n2": ["n1"]}, 2, True),
        ({"n1": ["n2"], "n2": ["n1"]}, 1, False),
        ({"n1": ["n2"], "n2": ["n1"], "n3": []}, 2, False),
        (None, 2, False),
    ],
)
def test_it_takes_a_healed_cut_from_half_of_the_nodes(cuts, lines, counts):
    fault = list(cut("n1", ALONE, 1, 5))[:lines]
    fault[0]["value"]["detail"]["cuts"] = cuts
    assert judged(iter(fault), asked(1, "write", 7, "n2", 2), asked(2, "read", 7, "n1", 3)) is counts
