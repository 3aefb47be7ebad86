"""The page of a hunt: findings first, what never happened as sentences, and nothing of a file taken for markup."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from capsize.analysis.coverage_point import CoveragePoint
from capsize.errors import StoreError
from capsize.nemesis.parts import Combination
from capsize.report.serve.confined import Confined
from capsize.report.serve.hunts import hunt_page, hunts, matrix
from capsize.report.serve.pages import html
from capsize.run.generator.generated_plays import GeneratedPlays

HOSTILE = "<script>alert(1)</script>"


def a_hunt(root: Path) -> Path:
    folder = root / "hunt-etcd"
    finding = folder / "findings" / "stale-read"
    finding.mkdir(parents=True)
    hunt = {"about": HOSTILE, "status": "40 runs", "started_at": "2026-12-19", "faults": ["kill", "ring"],
            "curve": [[32, 60, 90.0], [64, 80, 180.0]], "argv": ["capsize", "hunt"]}  # fmt: skip
    (folder / "hunt.json").write_text(json.dumps(hunt))
    learned = [{"learned": 1}, {"cell": "kill of the leader while one leads", "trials": 3}]
    (folder / "learned.jsonl").write_text("\n".join(map(json.dumps, learned)))
    line = {"cells": {"kill of the leader while one leads": 5, "kill of all while nobody leads": 9}}
    (folder / "generation.jsonl").write_text(json.dumps(line) + '\n{"cel')
    result = {"trial": {"schedule": {"steps": [{}, {}]}}, "evidence": "20261219T101500Z-s1"}
    (finding / "finding.json").write_text(json.dumps({
        "name": "stale-read", "status": "came back in 4 of 5 tries", "runs": 2, "open": False, "first": result,
        "smallest": None,
    }))  # fmt: skip
    (finding / "issue.md").write_text(f"# {HOSTILE}")
    return root


def test_a_hunt_shows_what_its_generated_scenarios_have_covered(tmp_path: Path) -> None:
    plays = GeneratedPlays.from_json({"plays": {"leader/cut/commands/few/plain/leads": ["new reached", "aged missed"]}})
    plays.limit_to(frozenset([Combination.parse("leader/cut/commands/few/plain/leads")]))
    path = a_hunt(tmp_path) / "hunt-etcd" / "hunt.json"
    path.write_text(json.dumps(json.loads(path.read_text()) | {"tried": {"generated": plays.to_json()}}))
    page = hunt_page(Confined(tmp_path), "hunt-etcd")
    assert ("away", "cut", 2, 1) in page["generated"]["rows"]
    assert "21 of 27 pairs of values, and 35 of 50 triples" in html("hunt.html.j2", title="hunt", hunt=page)


def test_a_hunt_shows_what_it_found_and_what_it_never_saw(tmp_path: Path) -> None:
    store = Confined(a_hunt(tmp_path))
    assert [hunt["name"] for hunt in hunts(store)] == ["hunt-etcd"]
    page = hunt_page(store, "hunt-etcd")
    assert page is not None
    assert page["matrix"].rows == {"kill": {"one node leads": 4, "no node leads": 1}}
    assert page["matrix"].never == ["Never injected: ring."]
    text = html("hunt.html.j2", title="hunt", hunt=page)
    places = [
        text.index(words) for words in ("came back in 4 of 5 tries", "Progress: new situations", "Not tested yet")
    ]
    assert places == sorted(places)
    assert "/run/hunt-etcd/20261219T101500Z-s1/report.html" in text
    assert "A read returned an old value" in text
    assert HOSTILE not in text
    assert text.count("&lt;script&gt;alert(1)") == 2


@pytest.mark.parametrize(
    ("name", "heading", "sentence"),
    [
        ("I16", "committed-without-a-majority", "An entry was committed before a majority"),
        ("crashed-panic-index-out", "crashed-panic-index-out", "A server exited with an error"),
    ],
)
def test_a_finding_says_what_is_wrong_in_words(tmp_path: Path, name: str, heading: str, sentence: str) -> None:
    folder = a_hunt(tmp_path) / "hunt-etcd" / "findings"
    data = json.loads((folder / "stale-read" / "finding.json").read_text())
    (folder / "stale-read" / "finding.json").write_text(json.dumps(data | {"name": name}))
    (folder / "stale-read").rename(folder / name)
    text = html("hunt.html.j2", title="hunt", hunt=hunt_page(Confined(tmp_path), "hunt-etcd"))
    assert f"</span> {heading}</h2>" in text
    assert sentence in text


def test_a_hunt_that_found_nothing_says_how_many_runs_proved_nothing(tmp_path: Path) -> None:
    (tmp_path / "hunt-mine").mkdir()
    hunt = {"verdicts": {"true": 3, "unknown": 5}, "missing": "none of 9 incr operations succeeded"}
    (tmp_path / "hunt-mine" / "hunt.json").write_text(json.dumps(hunt))
    text = html("hunt.html.j2", title="hunt", hunt=hunt_page(Confined(tmp_path), "hunt-mine"))
    assert re.search(r"unknown\D*5\D*last\D*none of 9 incr operations succeeded", text)


@pytest.mark.parametrize(
    "hunt",
    [
        {"version": 1, "verdicts": {"true": 2}, "curve": [], "missing": "", "status": "2 runs"},
        {"version": 1, "verdicts": {}, "runs": 0},
        {},
    ],
)
def test_a_hunt_that_found_nothing_yet_has_a_page(tmp_path: Path, hunt: dict[str, Any]) -> None:
    (tmp_path / "hunt-mine" / "findings" / "stale-read").mkdir(parents=True)  # its finding.json is being written
    (tmp_path / "hunt-mine" / "hunt.json").write_text(json.dumps(hunt))
    text = html("hunt.html.j2", title="hunt", hunt=hunt_page(Confined(tmp_path), "hunt-mine"))
    assert "No findings." in text
    assert "unknown verdict" not in text


def test_a_hunt_of_a_newer_capsize_is_listed_with_what_to_do(tmp_path: Path) -> None:
    (tmp_path / "hunt-mine").mkdir()
    (tmp_path / "hunt-mine" / "hunt.json").write_text('{"version": 3}')
    found = hunts(Confined(tmp_path))
    message = "hunt-mine/hunt.json: version 3 is newer than this capsize reads (2); install a newer capsize"
    text = html("campaigns.html.j2", title="campaigns", hunts=found, campaigns=[])
    assert message in text
    assert "nothing" not in text
    with pytest.raises(StoreError, match="version 3"):
        hunt_page(Confined(tmp_path), "hunt-mine")


def test_a_folder_without_a_hunt_is_none(tmp_path: Path) -> None:
    (tmp_path / "register").mkdir()
    assert hunts(Confined(tmp_path)) == []
    assert hunt_page(Confined(tmp_path), "register") is None


def test_an_error_of_a_client_is_not_a_fault() -> None:
    assert matrix({CoveragePoint.of_client_error("Client.Timeout exceeded while awaiting headers"): 3}).rows == {}


def test_untested_states_differ_only_by_their_leadership() -> None:
    kill = CoveragePoint.of_fault("kill", "all", "one", "logs differ")
    ring = CoveragePoint.of_fault("ring", "all", "none")
    seen = matrix({kill: 1, ring: 1, CoveragePoint("follower"): 9})
    assert seen.untested == (("kill", "no node leads"), ("ring", "one node leads"))
