"""The parts `meanwhile` and `size`: what the others do while the node is away."""

from collections.abc import Callable, Mapping

from capsize.errors import Refused
from capsize.test.scenarios.generated.stage import Stage

HUNDREDS = 200


def _send(stage: Stage, change: Callable[[], int]) -> None:
    """Send as many commands as the size says, and require that some succeed. The objects get the last ones."""
    if stage.parts.size == "hundreds":
        stage.session.fill_log(int(stage.session.eased(HUNDREDS)))  # a snapshot may have spoiled the first try
    stage.session.require(change(), f"no command succeeded while {stage.node.name} was away")


def commands(stage: Stage) -> None:
    via = stage.via or stage.leader()
    _send(stage, lambda: stage.changed.change(via))


def election(stage: Stage) -> None:
    """The leader restarts, which needs no further voter. Commands come before it, and mostly after it."""
    session = stage.session
    commands(stage)
    old = stage.leader()
    term = session.status(old).term
    if old is stage.node:
        session.lead(session.others(old)[0])
    else:
        session.restart(old, wait=True)
    new = stage.leader()
    if new is old and (term is None or (status := session.status(new)).term is None or status.term_lags):
        session.lacks("term")
    elif new is old and session.status(new).term == term:
        raise Refused(f"{old.name} resumed its term after its restart, so there was no election")
    if session.rng.random() < 2 / 3:  # otherwise the last entry is the first one of its term
        session.require(stage.changed.change(new), f"no command succeeded after the election of {new.name}")


def snapshot(stage: Stage) -> None:
    """Objects and parts of objects are removed, too: a snapshot must replace the node's state, and not add to it."""
    commands(stage)
    stage.changed.remove()
    stage.session.leave_behind(stage.node, once=stage.parts.has_one_snapshot)


def members(stage: Stage) -> None:
    """Another follower is removed. It is added again when the node has returned."""
    session = stage.session
    session.remove_member(session.others(stage.node, stage.leader(), stage.via or ())[-1])
    commands(stage)


def rare(stage: Stage) -> None:
    via = stage.via or stage.leader()
    _send(stage, lambda: stage.changed.change(via, times=2, rare=True))


def emptying(stage: Stage) -> None:
    via = stage.via or stage.leader()

    def empty() -> int:
        removed, drained = stage.changed.remove(via), stage.changed[1::2].drain(via)
        if drained and not removed:
            raise Refused("the server accepts no command of this workload that removes anything")
        return removed

    _send(stage, empty)


MEANWHILE: Mapping[str, Callable[[Stage], None]] = {
    "commands": commands,
    "election": election,
    "snapshot": snapshot,
    "members": members,
    "rare": rare,
    "emptying": emptying,
}
