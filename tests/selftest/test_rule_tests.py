"""The tests of the tests: each scenario fails on the mutants of its rows, and passes on the sound reference Raft.

The commit chooses the style of server that CI plays, and the long tests play all others. A row that `seen_styles.json`
does not list for that style is played on the plain server instead. A style can also make a mutant harmless, as reads
through the log do with a bug in reads, so such a row may fail in the long tests.
"""

import json
import zlib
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
from capsize.test.origin.provenance import commit
from capsize.test.plan.setup import Setup
from capsize.test.runner import run
from capsize.trace.packed import open_trace

pytestmark = [pytest.mark.slow, pytest.mark.realtime, pytest.mark.fuse, pytest.mark.timeout(900)]
SEEN = json.loads((Path(__file__).parent / "seen_styles.json").read_text())
"""For each mutant, the styles in which its test has caught it; for each scenario, those in which it has passed."""
CHOSEN = list(STYLES)[zlib.crc32((commit() or "").rstrip("+").encode()) % len(STYLES)]
SEEDS = range(1, 13)
"""A row ends at its first success. Some depend on a race, which a busy machine seldom wins."""
CAUGHT = [entry for rule in RULES for entry in rule.mutants if isinstance(entry, Caught)]
IN_TRACE = {"term": "term", "last_index": "last", "commit_index": "commit"}


def marks_of(style, seen):
    is_in_ci = style == (CHOSEN if CHOSEN in seen else "plain") and style in seen
    return [] if is_in_ci else [pytest.mark.long]


def mutant_rows():
    for entry in CAUGHT:
        seen = SEEN.get(entry.mutant, ["plain"])
        for style in STYLES:
            marks = marks_of(style, seen)
            if style not in seen:
                marks.append(pytest.mark.xfail(reason="it was never seen to be caught in this style", strict=False))
            yield pytest.param(entry, style, marks=marks, id=f"{entry.mutant}-{style}")


def sound_rows():
    for name in SCENARIOS:
        for style in STYLES:
            marks = marks_of(style, SEEN.get(name, []))
            if style not in SEEN.get(name, []):
                marks.append(pytest.mark.xfail(raises=Refused, reason="this style may lack a hook", strict=False))
            yield pytest.param(name, style, marks=marks, id=f"{name}-{style}")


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


@pytest.mark.parametrize(("entry", "style"), list(mutant_rows()))
def test_a_test_fails_on_its_mutant(entry, style, tmp_path):
    seeds = SEEDS if style in SEEN.get(entry.mutant, ["plain"]) else SEEDS[:3]
    runs = (play(tmp_path, entry.test, seed, style=style, mutant=entry.mutant, trace="off") for seed in seeds)
    assert any(finished.verdict.valid is False for finished in runs)


@pytest.mark.parametrize(("name", "style"), list(sound_rows()))
def test_a_test_passes_on_the_sound_raft_and_the_traces_confirm_its_state(name, style, tmp_path):
    for seed in SEEDS[:5]:
        finished = play(tmp_path, name, seed, style=style)
        assert finished.verdict.valid is not False, finished.verdict.anomalies
        evidence = Evidence(finished.folder, json.loads((finished.folder / "run.json").read_text()))
        played = [each for each in evidence.timeline.faults.values() if each.name == name and each.step]
        if reached := list(filter(is_reached, played)):
            expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
            confirm(name, finished.folder, reached[-1].detail("probe"))
            return
    if style not in SEEN.get(name, []):
        pytest.xfail(f"it accuses nothing, but misses its state: {[each.skipped for each in played]}")
    raise Inconclusive(f"it missed its state: {[each.skipped for each in played]}")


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
            assert value in [each[0] if isinstance(each, list) else each for each in traced], (node, field)
    if name in CONDITIONS:
        assert CONDITIONS[name](events_of(folder, stated["node"]), stated), stated


def before_and_after_restart(events):
    last = max(index for index, event in enumerate(events) if event["ev"] == "recover")
    return events[:last], events[last:]


def led_with_its_snapshot(events, stated):
    _, after = before_and_after_restart(events)
    first = next(event for event in after if event["ev"] in ("snapshot_installed", "become_leader"))
    return first["ev"] == "become_leader" and after[0]["x"]["base"][0] == stated["base_index"]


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


def was_asked_by_two(events, stated):
    term = stated["saw"][stated["node"]]["term"]
    asked = [event["msg"] for event in events if event["ev"] == "recv" and event["msg"]["type"] == "RV"]
    return len({message["from"] for message in asked if message["term"] == term}) > 1


CONDITIONS = {
    "restart:snapshot": led_with_its_snapshot,
    "lost-tail": restarted_with_a_shorter_log,
    "restart:vote": voted_in_that_term,
    "lost-tail:figure-8": lambda events, stated: "L" in roles_in_its_term(events, stated),
    "election:split": lambda events, stated: roles_in_its_term(events, stated) & {"C", "L"} == {"C"},
    "election:rivals": was_asked_by_two,
}
"""The defining condition of a scenario, on the trace of its node."""
