"""hunt.json keeps its format."""

from pathlib import Path

from capsize.history import store
from capsize.hunt.folder import HUNT, HuntFolder
from capsize.hunt.state import MAX_CURVE_POINTS, HuntState
from capsize.run.generator.tried import Tried

STORED = {
    "version": 2,
    "seed": 7,
    "asked": {"nodes": 3},
    "about": "raft",
    "faults": ["kill"],
    "argv": ["capsize", "hunt"],
    "started_at": "2026-12-01T10:00:00+00:00",
    "owner": "an earlier process",
    "runs": 35,
    "learned_runs": 32,
    "tries": 5,
    "failed": 1,
    "seconds": 61.25,
    "verdicts": {"true": 33, "unknown": 2},
    "ignored": {"stale-read": 2},
    "curve": [[32, 90, 55.1]],
    "fruitless": {"cas": None, "members": 2},
    "status": "35 runs",
    "missing": "no read saw a written value",
    "open_stall": None,
    "tried": Tried(operations=9, left_out_faults={"kill": "why"}).to_json(),
}


def new_state() -> HuntState:
    return HuntState(8, {}, "new", ("halves",), "today", ("capsize", "hunt", "-q"), "this process")


def test_the_state_is_written_as_it_was_read() -> None:
    assert HuntState.from_json(STORED).to_json() == STORED


def test_a_hunt_continues_with_the_command_line_of_the_new_session(tmp_path: Path) -> None:
    store.write_json(tmp_path / HUNT, STORED)
    state = HuntFolder(tmp_path).read_state(new_state())
    assert state is not None
    assert (state.seed, state.learned_runs, state.faults) == (7, 32, ("kill",))
    assert (state.argv, state.owner) == (("capsize", "hunt", "-q"), "this process")


def test_a_long_curve_is_thinned_and_keeps_its_ends() -> None:
    state = new_state()
    for runs in range(MAX_CURVE_POINTS + 1):
        state.end_generation(runs, situations=runs)
    assert [point.runs for point in state.curve] == list(range(0, MAX_CURVE_POINTS + 1, 2))
