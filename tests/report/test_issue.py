"""`issue.md` of an invalid run holds what a maintainer needs: the evidence, how to repeat it, and where it was seen."""

import json
import re
import shlex
from pathlib import Path

from capsize.cli import invoke
from capsize.history.operation import Operation
from capsize.history.store import read_json, write_json
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.nemesis.schedule import parse
from capsize.report.html.page import render
from capsize.report.issue import issue_text, to_repeat, write_issue
from capsize.report.text import suspect_client

from .runs import build


def test_the_issue_of_an_invalid_run_has_its_evidence_and_the_command_that_repeats_it(tmp_path: Path) -> None:
    folder = build(tmp_path, "invalid", seconds=5)
    write_issue(folder)
    text = (folder / "issue.md").read_text()
    title = text.splitlines()[0]
    assert title.startswith("# raft")
    assert "write was lost" in title
    assert re.search(r"^ +✗ .*\d+\.\d{3} s", text, re.MULTILINE)
    (command,) = re.findall(r"```\n(capsize run .*)\n```", text)
    assert invoke([*shlex.split(command)[1:], "--help"]) == 0


def test_the_issue_of_a_run_without_faults_needs_no_schedule(tmp_path: Path) -> None:
    folder = build(tmp_path, "invalid", seconds=5)
    run = read_json(folder / "run.json")
    write_json(folder / "run.json", run | {"config": run["config"] | {"faults": []}})
    write_issue(folder)
    text = (folder / "issue.md").read_text()
    assert "schedule.json" not in text
    assert "--faults none" in text


def test_the_issue_lists_only_the_faults_that_struck(tmp_path: Path) -> None:
    folder = build(tmp_path, "invalid", seconds=5)
    steps = [{"at_s": at_s, "duration_s": 1, "fault": {"fault": "kill"}} for at_s in (1, 2, 3)]
    write_json(folder / "schedule.json", {"version": 1, "seed": 9, "steps": steps})
    line = {"process": "nemesis", "type": "info", "f": "kill", "time_ns": 1}
    lines = [line | {"value": {"id": number, "phase": phase}} for number, phase in ((1, "skip"), (2, "inject"))]
    header = (folder / "history.jsonl").read_text().splitlines()[0]
    (folder / "history.jsonl").write_text("\n".join([header, *map(json.dumps, lines), ""]))
    text = issue_text(folder)
    schedule = parse(re.findall(r"```json\n(.*?)\n```", text, re.DOTALL)[0], where="issue.md")
    assert (schedule.seed, [step.at_s for step in schedule.steps]) == (9, [2])
    assert "--schedule schedule.json" in text


def test_no_issue_is_left_beside_a_valid_verdict(tmp_path: Path) -> None:
    folder = build(tmp_path, "invalid", seconds=5)
    write_issue(folder)
    build(folder, "valid", seconds=5)
    write_issue(folder)
    assert not (folder / "issue.md").exists()


def test_a_crash_comes_with_the_end_of_the_servers_log(tmp_path: Path) -> None:
    folder = build(tmp_path, "invalid", seconds=5)
    stack = "panic: log is empty\n\ngoroutine 1 [running]:\nmain.main()"
    details = {"deed": "crashed: panic: log is empty", "nodes": ["n1", "n2"], "last_lines": stack}
    crash = {"name": "crashed", "because": ["n1 and n2 ended."], "events": [{"node": "n1"}], "details": details}
    verdict = read_json(folder / "verdict.json")
    write_json(folder / "verdict.json", verdict | {"anomalies": [crash]})
    write_issue(folder)
    text = (folder / "issue.md").read_text()
    assert text.startswith("# raft: n1 and n2 crashed: panic: log is empty\n")
    assert stack in text
    assert "goroutine 1 [running]:\nmain.main()" in render(folder)


def test_a_finding_with_the_users_own_client_names_it_without_its_content(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/system.toml").write_text('name = "shop"')
    (tmp_path / "shop/client.py").write_text("serializable = True")
    folder = build(tmp_path, "invalid", seconds=5)
    run = read_json(folder / "run.json")
    own = {
        "config": run["config"] | {"system": "shop/system.toml"},
        "client": {"command": "python3 client.py", "known": "etcd"},
    }
    write_json(folder / "run.json", run | own)
    write_issue(folder)
    text = (folder / "issue.md").read_text()
    assert "serializable = True" not in text
    assert "needs these files: shop/system.toml, shop/client.py" in text
    assert "python3 client.py sent the operations, not capsize's own client" in text
    assert "remove <code>command</code> from shop/system.toml" in render(folder)
    verdict = Verdict.from_json(read_json(folder / "verdict.json"))
    assert "capsize's own client for etcd finds nothing" in suspect_client(verdict, run | own)
    assert "not in the servers" in suspect_client(verdict, {"client": {"command": "client", "known": ""}})
    assert suspect_client(verdict, run) == ""


def test_a_client_in_a_subfolder_is_named(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/client").write_text("serializable = True")
    folder = build(tmp_path, "invalid", seconds=5)
    run = read_json(folder / "run.json")
    client = {"command": "bin/client http://127.0.0.1:1/", "known": ""}
    write_json(folder / "run.json", run | {"config": run["config"] | {"system": "system.toml"}, "client": client})
    write_issue(folder)
    assert "needs these files: bin/client" in (folder / "issue.md").read_text()


def test_the_client_is_not_suspected_when_the_disks_prove_the_bug() -> None:
    write = Operation(1, "write", 1, 5, 0, 1, "ok", None, node="n1")
    lost, early = (Anomaly(name, ("It was lost.",), (write,)) for name in ("lost-write", "acknowledged-before-durable"))
    run, axes = {"client": {"command": "client", "known": ""}}, {Axis.SAFETY: Finding(False)}
    assert suspect_client(Verdict("run", axes, (lost,)), run)
    assert not suspect_client(Verdict("run", axes, (early, lost)), run)


def test_a_long_schedule_is_folded_so_that_the_command_stays_in_view() -> None:
    short, long = (to_repeat("capsize run", file="schedule.json", text="{}\n" * lines) for lines in (5, 100))
    assert "</details>" not in short
    assert long.index("</details>") < long.index("capsize run")
