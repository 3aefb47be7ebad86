"""The pages on faults, workloads and error messages say what the code knows."""

import ast
import dataclasses
import json
import re
from pathlib import Path

import pytest

from capsize.config import DEFAULT_RUNS
from capsize.history.cluster.fault_table import FAULT_TABLE, faults_where
from capsize.nemesis.brisk import MIN_TIMED_S
from capsize.nemesis.families import family_of
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.schedule import INTERVAL_S
from capsize.nemesis.target import SYMBOLS
from capsize.workloads.registry import WORKLOADS

ROOT = Path(__file__).resolve().parents[2]
BUILT_IN_FAULTS = {name: fault for name, fault in FAULTS.items() if fault.__module__.startswith("capsize.")}


def read(page: str) -> str:
    return (ROOT / "docs" / page).read_text(encoding="utf-8")


def defined(text: str) -> set[str]:
    """Return the names with which rows of tables and items of lists begin."""
    return set(re.findall(r"^[|-] `([^`]+)`", text, re.MULTILINE))


def test_the_page_of_faults_describes_every_fault_and_no_other():
    text = read("reference/faults.md").partition("## Processes")[2].partition("## How a fault is verified")[0]
    assert defined(text) == set(BUILT_IN_FAULTS)


def test_the_fields_of_faults_are_all_listed_with_their_defaults():
    rows = re.findall(r"^\| (`.*?) \| (`.*?) \|(.*?)\|", read("reference/faults.md").partition("## Fields")[2], re.M)
    listed: set[str] = set()
    for faults, fields, default in rows:
        for fault in re.findall(r"`(.+?)`", faults):
            defaults = {field.name: field.default for field in dataclasses.fields(FAULTS[fault])}
            for name in re.findall(r"`(.+?)`", fields):
                listed.add(name)
                assert name in defaults, fault
                if shown := default.strip():
                    assert defaults[name] == json.loads(shown.replace("`", '"')), (fault, name)
    known = {field.name for fault in BUILT_IN_FAULTS.values() for field in dataclasses.fields(fault)}
    assert known - listed == {"target"}


def test_the_page_of_faults_has_each_fault_under_the_heading_of_its_layer():
    layers = {
        "Processes": {"process", "release"},
        "Links": {"links", "clients"},
        "Shaped links": {"packets", "messages"},
        "Disks": {"disk", "power"},
        "Damaged files": {"files"},
        "Clocks": {"clock", "time"},
        "CPU and memory": {"resources"},
        "Requests to the system": {"request", "members"},
        "Disaster recovery": {"members"},
    }
    _, *parts = re.split(r"^#{2,3} (.+)$", read("reference/faults.md"), flags=re.MULTILINE)
    sections = dict(zip(parts[::2], map(defined, parts[1::2]), strict=True))
    for heading, expected in layers.items():
        assert {FAULT_TABLE[name].layer for name in sections[heading]} == expected, heading
    assert sections["Disaster recovery"] == set(faults_where(lambda facts: facts.rolls_back_to is not None))
    assert sections["Crashes at failpoints"] == {name for name in BUILT_IN_FAULTS if family_of(name) == "failpoints"}


def test_the_pace_of_the_mix_brisk_is_that_of_the_code():
    text = " ".join(read("reference/schedules.md").split())
    for name, fault in BUILT_IN_FAULTS.items():
        if fault.beside_s:
            assert re.search(rf"`{name}` (is due )?every {fault.beside_s:g} s", text), name
    assert f"Other faults last {MIN_TIMED_S:g} s" in text
    shorter = {name: fault.stretch for name, fault in BUILT_IN_FAULTS.items() if fault.stretch < 1}
    assert {name: float(share) for name, share in re.findall(r"`(\S+)` lasts ([\d.]+) times", text)} == shorter


def test_every_workload_is_named():
    introduction = read("reference/workloads.md").partition("\n## ")[0]
    assert [name for name in WORKLOADS if f"`{name}`" not in introduction] == []
    assert defined(introduction) <= set(WORKLOADS)


def test_every_target_mix_and_default_run_is_described():
    schedules = read("reference/schedules.md")
    assert set(SYMBOLS) <= defined(schedules)
    intervals = re.findall(r"^\| `(\w+)` \|.*\| ([\d.]+) s \|$", schedules, re.MULTILINE)
    assert {mix: float(seconds) for mix, seconds in intervals} == INTERVAL_S
    assert re.findall(r"^\| `(default.*?)`", read("how-to/run-a-campaign.md"), re.MULTILINE) == list(DEFAULT_RUNS)


def messages(source: str) -> list[str]:
    """Return the strings of a module; … stands for each value in an f-string."""
    texts: list[str] = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.JoinedStr):
            texts.append("".join(str(part.value) if isinstance(part, ast.Constant) else "…" for part in node.values))
        elif isinstance(node, ast.Constant) and isinstance(node.value, str):
            texts.append(node.value)
    return texts


@pytest.mark.slow
def test_every_message_of_the_troubleshooting_page_is_in_the_source():
    paths = [path for folder in ("capsize", "checker", "cluster", "nemesis") for path in (ROOT / folder).rglob("*.py")]
    sources = [path.read_text(encoding="utf-8") for path in paths if "templates" not in path.parts]
    quoted = re.findall(r"^### `+ ?(.+?) ?`+$", read("troubleshooting.md"), re.MULTILINE)
    assert len(quoted) == read("troubleshooting.md").count("\n### ") > 0
    for message in quoted:
        longest = max(message.split("…"), key=len)
        candidates = (source for source in sources if longest in source)
        assert any(message in text for source in candidates for text in messages(source)), message
