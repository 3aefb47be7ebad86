"""What the page draws and counts for simulated runs without traces, compared with what really happened in them.

The nodes are polled as in a real run: the real poller records their answers, and kills are known only from probes.
"""

import html
import json
import re
from itertools import groupby, pairwise
from types import SimpleNamespace

import pytest
from simulated import keep
from stored_trials import stored_trial
from watched import watched

from capsize.cluster.cluster import Poll
from capsize.cluster.system import NodeStatus
from capsize.report.html.page import render
from capsize.test.monitors.status_poller import StatusPoller
from capsize.trace.events import ROLES

MS = 1_000_000
POLL_NS = 250 * MS
LONG = (pytest.mark.slow, pytest.mark.long)
CASES = [
    pytest.param("reply.before_commit", "short-faults", marks=pytest.mark.slow),
    pytest.param("read.follower_local", "lasting-faults", marks=LONG),
    pytest.param("stall.forwarding_ends", None, marks=pytest.mark.slow),
    pytest.param("quorum.minority", "lasting-faults", marks=LONG),
    pytest.param("dedup.none", "short-faults", marks=LONG),
    pytest.param("stall.forwarding_ends", None, marks=pytest.mark.slow),
    pytest.param("clean", None, marks=LONG),
]


def nemesis(time_ns, f, value):
    return {"time_ns": time_ns, "process": "nemesis", "type": "info", "f": f, "value": value}


def state_at(run, node, at_ns):
    if node in run.outages(at_ns)[1].down or not run.states(node, at_ns):
        return "down", None
    state = run.states(node, at_ns)[-1]
    return ROLES[state.role], state.term


def polls(run, nodes, last_ns):
    """Return the lines that the poller records. A node that is down or paused does not answer."""
    lines = []
    recorder = SimpleNamespace(nemesis=lambda f, value: lines.append(nemesis(at_ns, f, value)))
    poller = StatusPoller(None, None, recorder, origin_ns=0)
    for at_ns in range(POLL_NS + 500, last_ns, POLL_NS):
        answers = dict.fromkeys(nodes)
        for node in nodes:
            role, term = state_at(run, node, at_ns)
            if role != "down" and node not in run.outages(at_ns)[1].paused:
                status = NodeStatus(node, role, term, commit_index=run.states(node, at_ns)[-1].commit)
                answers[node] = Poll(status, at_ns, at_ns)
        poller.hear(answers)
    poller.stop()
    return lines


def kills(run, nodes, last_ns):
    """Yield a probed fault for each downtime. Every third is one that also covers the next, with a restart between."""
    for node in nodes:
        changes = [(next(same)[0], down) for down, same in groupby(run.broken, key=lambda item: node in item[1].down)]
        periods = [(max(start, 1), end) for (start, down), (end, _) in pairwise([*changes, (last_ns, None)]) if down]
        number = 0
        while periods:
            covered = 2 if number % 3 == 0 and len(periods) > 1 else 1
            start, end, name = periods[0][0], periods[covered - 1][1], "kill-again" if covered == 2 else "kill"
            common = {"id": f"{node} {number}", "targets": [node], "fault": {"fault": name}}
            yield nemesis(start, name, common | {"phase": "inject"})
            yield nemesis(start, name, common | {"phase": "probe", "landed": True, "detail": {node: {"alive": False}}})
            yield nemesis(end, name, common | {"phase": "heal"})
            periods, number = periods[covered:], number + 1


def page_as_of_real_nodes(outcome, folder):
    keep(outcome, folder)
    nodes, last_ns = [node.name for node in outcome.run.nodes.values()], outcome.history.last_ns
    for trace in folder.glob("nodes/*/trace.jsonl"):
        trace.unlink()
    header, *lines = map(json.loads, (folder / "history.jsonl").read_text().splitlines())
    lines = [line for line in lines if line["process"] != "nemesis"]
    lines += [*polls(outcome.run, nodes, last_ns), *kills(outcome.run, nodes, last_ns)]
    lines.sort(key=lambda line: line["time_ns"])
    numbered = (line | {"index": index} for index, line in enumerate(lines))
    (folder / "history.jsonl").write_text("".join(json.dumps(line) + "\n" for line in (header, *numbered)))
    return render(folder)


def untrue_states(node, run):
    name = node["name"]
    for start_us, end_us, role, term in node["spans"]:
        for at_us in range(start_us + 1, end_us - 1, 20_000):
            polled_us = next((since for since, until in node["unconfirmed"] if since <= at_us < until), None)
            real = state_at(run, name, 1000 * (at_us if polled_us is None or role == "down" else polled_us) + 500)
            if role == "down":
                is_true = real[0] == "down"
            elif role == "down at times":
                is_true = any(name in broken.down for at_ns, broken in run.broken if at_ns <= 1000 * end_us)
            elif role == "leader" or polled_us is not None:
                is_true = role == "unknown" or real == (role, term)
            else:  # between two equal answers, a node may stand for a pre-vote and give up, or restart quickly
                polled_ns = (1000 * at_us - 500) // POLL_NS * POLL_NS + 500
                answers = {state_at(run, name, at_ns) for at_ns in (polled_ns, polled_ns + POLL_NS)}
                is_true = role == "unknown" or real[1] == term or answers == {(role, term)}
            if not is_true:
                yield f"{name} at {at_us} µs is drawn as {role} in term {term}, but was {real}"
    for at_us, index in node["commits"]:
        if index != run.states(name, 1000 * at_us + 500)[-1].commit:
            yield f"{name} had not committed {index} at {at_us} µs"


def text_of(markup):
    return html.unescape(re.sub(r"<[^>]+>", "", markup))


def untrue_effects(page, bands, operations):
    rows = re.findall(r'<tr><td><button type="button" data-fault.*?</tr>', page, re.DOTALL)
    for band, row in zip(bands, rows, strict=True):
        during = [op for op in operations if band["start"] <= op.call_ns // 1000 < band["end"]]
        kinds = ([op for op in during if (op.f in ("read", "get")) == reads] for reads in (False, True))
        real = [f"{sum(op.outcome == 'ok' for op in ops):,} of {len(ops):,}" for ops in kinds if ops]
        if band["landed"] and re.findall(r">([\d,]+ of [\d,]+)<", row) != real:
            yield f"{text_of(row)}, but writes and reads were {real}"


def untrue_sentences(page, outcome):
    """Yield the times on the first screen at which nothing happened, and stalls that were not as they are described."""
    run, history = outcome.run, outcome.history
    screen = text_of(page[page.index("<h1>") : page.index('id="timeline"')])
    times = [time_ns for op in history for time_ns in (op.call_ns, op.return_ns) if time_ns is not None]
    times += [event.mono for event in outcome.recorded] + [line["time_ns"] for line in history.faults]
    times += [at_ns for at_ns, _ in run.broken] + list(history.gave_up.values())
    known = {f"{(time_ns + rounding) / 1e9:.3f}" for time_ns in times for rounding in (-1000, 0, 1000)}
    yield from (f"nothing happened at {at} s" for at in re.findall(r"(\d+\.\d{3}) s\b", screen) if at not in known)
    for anomaly in outcome.verdict.anomalies:
        if (stall := anomaly.details.get("stall")) and stall["name"] in ("majority-stalled", "node-stalled"):
            writes = [op for op in history if op.f not in ("read", "get") and op.outcome == "ok"]
            inside = [op for op in writes if stall["start_ns"] < op.call_ns and op.return_ns < stall["end_ns"]]
            if any(op.node in stall["nodes"] for op in inside):
                yield f"a write succeeded during the stall: {anomaly.because[0]}"
            if f"{(stall['end_ns'] - stall['start_ns']) / 1e9:.1f} s" not in anomaly.because[0]:
                yield f"the stall had another length: {anomaly.because[0]}"
            broken = run.outages(stall["end_ns"] - MS)[1]
            if re.search("all faults (were )?healed", anomaly.because[0]) and any(broken):
                yield f"{anomaly.because[0]}, but there was {broken}"


def data_of(page):
    return json.loads(re.search(r'<script type="application/json" id="data">(.*?)</script>', page, re.DOTALL)[1])


@pytest.mark.parametrize(("mutant", "case"), CASES)
def test_every_state_and_figure_is_what_really_happened(mutant, case, tmp_path):
    outcome = watched([] if mutant == "clean" else [mutant], stored_trial(mutant, case))
    keep(outcome, tmp_path / "traced")
    page = render(tmp_path / "traced")
    assert list(untrue_sentences(page, outcome)) == []
    assert list(untrue_effects(page, data_of(page)["bands"], list(outcome.history))) == []
    nodes = data_of(page_as_of_real_nodes(outcome, tmp_path / "polled"))["nodes"]
    assert {node["source"] for node in nodes} == {"recording"}
    assert any(span[2] == "leader" for node in nodes for span in node["spans"])
    assert [wrong for node in nodes for wrong in untrue_states(node, outcome.run)][:5] == []
