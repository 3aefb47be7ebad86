"""The tests of the tests: each scenario fails on the mutants of its rows, and passes on the sound reference Raft.

CI plays the plain style of server, and the long tests play the others. docs/reference/reference-raft.md lists the
mutants that a style makes harmless, or hides from their test; those rows are not played.
"""

import json
import re
from pathlib import Path

import pytest
from retry import Inconclusive, expect_verdict

from capsize.analysis.evidence import Evidence
from capsize.cluster.systems.raft import STYLES
from capsize.config import RunConfig
from capsize.errors import Refused
from capsize.history.cluster.scenarios import is_reached
from capsize.nemesis.conditions import split_name
from capsize.nemesis.rules import RULES, Caught
from capsize.nemesis.scenario import SCENARIOS
from capsize.test.plan.setup import Setup
from capsize.test.runner import run
from capsize.trace.packed import open_trace

pytestmark = [pytest.mark.slow, pytest.mark.realtime, pytest.mark.fuse, pytest.mark.timeout(900)]
MANUAL = Path(__file__).parents[2] / "docs" / "reference" / "reference-raft.md"
EXCEPTIONS = {
    (mutant, style)
    for style, mutants in re.findall(
        r"^\| `(\S+)` \| (.+) \| (?:harmless|not caught): ", MANUAL.read_text(), re.MULTILINE
    )
    for mutant in re.findall(r"`(\S+)`", mutants)
}
SEEDS = range(1, 21)
"""A row ends at its first success. Some depend on a race, which a busy machine seldom wins."""
CAUGHT = [entry for rule in RULES for entry in rule.mutants if isinstance(entry, Caught)]
NEEDS_ANOTHER_SERVER = {"leader/slow-apply/commands/few/plain/answers"}
"""The reference Raft syncs no file but its log, so these scenarios never reach their state."""
NARROW_RACES = {"read.index_reuse_round"}
"""Its test must fit an election and a write into less than the longest election timeout, so CI does not play it."""
IN_TRACE = {"term": "term", "last_index": "last", "commit_index": "commit"}


def row(subject, name, style):
    is_in_ci = style == "plain" and name not in NARROW_RACES
    return pytest.param(subject, style, marks=[] if is_in_ci else [pytest.mark.long], id=f"{name}-{style}")


MUTANT_ROWS = [
    row(entry, entry.mutant, style) for entry in CAUGHT for style in STYLES if (entry.mutant, style) not in EXCEPTIONS
]
SOUND_ROWS = [row(name, name, style) for name in SCENARIOS if name not in NEEDS_ANOTHER_SERVER for style in STYLES]


def play(store, name, seed, **options):
    """Play a scenario alone, with the sizes and the short ending that a default run gives it."""
    name, conditions = split_name(name)
    kind = SCENARIOS[name]
    sizes = {"snapshot_every": "10000" if kind.snapshots is False else "20", "append_max": "2"}
    config = RunConfig(
        seed=seed,
        system="raft",
        workload=kind.workload or "register",
        options={**sizes, **options},
        faults=(name,),
        conditions=",".join(conditions),
        nodes=max(3, kind.nodes),
        backend="local",
        disk="fuse",
        stop_at_anomaly=True,
        recovery_timeout_s=10.0,
    )
    return run(config, store, Setup(last_checks=frozenset(), reports_pass=False))


def plays_of(finished):
    """Return the record of each scenario of a run."""
    evidence = Evidence(finished.folder, json.loads((finished.folder / "run.json").read_text()))
    return [each for each in evidence.timeline.faults.values() if each.name in SCENARIOS and each.step]


def require_failure(store, name, *, may_be_played=False, **options):
    """Play a test until it fails. With `may_be_played`, a test that admits that it has no evidence is enough, too."""
    plays = []
    for seed in SEEDS:
        finished = play(store, name, seed, trace="off", **options)
        plays += plays_of(finished)
        has_passed = any(map(is_reached, plays))
        if finished.verdict.valid is False or (may_be_played and not has_passed and any(each.landed for each in plays)):
            return
    assert not has_passed, f"it passed {sum(map(is_reached, plays))} times on its mutant, and never failed"
    raise Inconclusive(f"it missed its state: {[each.skipped for each in plays]}")


def test_each_exception_names_a_row():
    assert EXCEPTIONS
    assert {(entry.mutant, style) for entry in CAUGHT for style in STYLES if style != "plain"} >= EXCEPTIONS


@pytest.mark.parametrize(("entry", "style"), MUTANT_ROWS)
def test_a_test_fails_on_its_mutant(entry, style, tmp_path):
    require_failure(tmp_path, entry.test, may_be_played=style == "bare", style=style, mutant=entry.mutant)


@pytest.mark.long
def test_a_test_fails_on_its_mutant_that_votes_again_although_the_status_has_no_vote(tmp_path):
    require_failure(tmp_path, "restart:vote", style="paper", status="role,term", mutant="vote.no_persist")


@pytest.mark.parametrize(("name", "style"), SOUND_ROWS)
def test_a_test_passes_on_the_sound_raft_and_the_traces_confirm_its_state(name, style, tmp_path):
    """Only the plain style must reach the state. For the others, the rows of the mutants show that."""
    for seed in SEEDS[: 8 if style == "plain" else 1]:
        try:
            finished = play(tmp_path, name, seed, style=style)
        except Refused as reason:
            if style == "plain":
                raise
            pytest.skip(str(reason))
        assert finished.verdict.valid is not False, finished.verdict.anomalies
        plays = plays_of(finished)
        if reached := list(filter(is_reached, plays)):
            expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
            confirm(name, finished.folder, reached[-1].detail("probe"))
            return
    if style == "plain":
        raise Inconclusive(f"it missed its state: {[each.skipped for each in plays]}")


def events_of(folder, node):
    """Return the events of a node's trace, each with the node's whole state after it as `st`."""
    with open_trace(folder / "nodes" / node / "trace.jsonl") as file:
        lines = file.read().decode().splitlines()
    events, state = [], {}
    for event in (event for line in lines if line.endswith("]}") for event in json.loads(line)["evs"]):
        state = state | event.get("st", {})
        events.append(event | {"st": state})
    return events


def confirm(name, folder, stated):
    """Compare the terms and indexes that a scenario has stated with the traces."""
    for node, fields in stated.get("saw", {}).items():
        states = [event["st"] for event in events_of(folder, node)]
        for field, value in fields.items():
            traced = [state.get(IN_TRACE[field]) for state in states]
            assert value in [None, *(each[0] if isinstance(each, list) else each for each in traced)], (node, field)
    if name in CONDITIONS:
        assert CONDITIONS[name](events_of(folder, stated["node"]), stated), stated


def before_and_after_restart(events):
    last = max(index for index, event in enumerate(events) if event["ev"] == "recover")
    return events[:last], events[last:]


def led_with_its_snapshot(events, stated):
    _, after = before_and_after_restart(events)
    first = next(event for event in after if event["ev"] in ("snapshot_installed", "become_leader"))
    base = after[0]["x"]["base"][0]
    return first["ev"] == "become_leader" and base > 0 and stated["base_index"] in (None, base)


def restarted_with_a_shorter_log(events, stated):
    before, after = before_and_after_restart(events)
    tail_end = stated["saw"][stated["node"]]["last_index"]
    return any(event["ev"] == "truncate" for event in before) and after[0]["x"]["last"][0] < tail_end


def voted_in_that_term(events, stated):
    ((winner, fields),) = stated["saw"].items()
    votes = [event for event in before_and_after_restart(events)[0] if event["ev"] == "vote_granted"]
    return (winner, fields["term"]) in [(event["x"]["to"], event["st"]["term"]) for event in votes]


def roles_in_its_term(events, stated):
    term = stated["saw"][stated["node"]]["term"]
    roles = ("become_candidate", "become_leader")
    return {event["st"]["role"] for event in events if event["ev"] in roles and event["st"]["term"] == term}


def voted_between_rivals(events, stated):
    (term,) = {fields["term"] for fields in stated["saw"].values()}
    votes = {event["x"]["to"] for event in events if event["ev"] == "vote_granted" and event["st"]["term"] == term}
    return len(stated["saw"]) == 2 and len(votes) == 1 and votes <= stated["saw"].keys()


CONDITIONS = {
    "restart:snapshot": led_with_its_snapshot,
    "lost-tail": restarted_with_a_shorter_log,
    "restart:vote": voted_in_that_term,
    "lost-tail:figure-8": lambda events, stated: "L" in roles_in_its_term(events, stated),
    "election:split": lambda events, stated: roles_in_its_term(events, stated) & {"C", "L"} == {"C"},
    "election:rivals": voted_between_rivals,
}
"""The defining condition of a scenario, on the trace of its node."""
