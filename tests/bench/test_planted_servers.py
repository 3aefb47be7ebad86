"""The recipes of planted mistakes are complete, and `bench/planted_servers.py` changes and counts what they mean."""

import importlib
import os
import re
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

ROOT = Path(__file__).resolve().parents[2]
GO = "func a() {\n\tsync()\n}\nfunc b() {\n\tsync()\n\tsend()\n}\n"


@pytest.fixture
def planted(monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.syspath_prepend(ROOT / "bench")
    return importlib.import_module("planted_servers")


@pytest.fixture
def pages(planted: Any, monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.syspath_prepend(ROOT / "tools")
    return importlib.import_module("planted_page")


def mistake(planted: Any, **texts: str) -> Any:
    empty = dict.fromkeys(("name", "says", "published", "file", "find", "replace"), "")
    return planted.PlantedBug(**{**empty, **texts})


def run(folder: Path, valid: Any, code: int, **more: Any) -> dict[str, Any]:
    (folder / "run.json").write_text('{"started_at": "2026-12-22T04:00:00+00:00"}')
    (folder / "verdict.json").touch()
    os.utime(folder / "verdict.json", (1_798_000_000, datetime(2026, 12, 22, 4, 0, 41, tzinfo=UTC).timestamp()))
    answer = {"valid": valid, "exit_code": code, "seed": 1, "folder": str(folder), "cause": None, "anomalies": []}
    return {**answer, **more}


def test_the_replacement_takes_the_place_and_indentation_of_the_line(planted: Any) -> None:
    text = mistake(planted, find="send()", replace="if late {\n\tsend()\n}").planted(GO)
    assert text == GO.replace("\tsend()\n", "\tif late {\n\t\tsend()\n\t}\n")


def test_a_line_that_occurs_twice_needs_one_above_it(planted: Any) -> None:
    with pytest.raises(ValueError, match=r"`find` occurs 2 times in raft.go, not once: sync\(\)"):
        mistake(planted, file="raft.go", find="sync()").planted(GO)
    assert mistake(planted, after="func b() {", find="sync()").planted(GO) == GO.replace("\tsync()\n\tsend", "\tsend")


def test_a_line_that_does_not_occur_is_refused(planted: Any) -> None:
    with pytest.raises(ValueError, match="`find` occurs 0 times"):
        mistake(planted, find="flush()").planted(GO)
    with pytest.raises(ValueError, match="`find` does not occur below `after`"):
        mistake(planted, after="send()", find="sync()").planted(GO)


def test_only_an_invalid_run_finds_something(planted: Any, tmp_path: Path) -> None:
    anomaly = {"name": "lost-write", "because": ["p1 wrote 3, and nobody read it"]}
    found = planted.outcome(run(tmp_path, False, 1, anomalies=[anomaly], cause="n1 lost a write."))
    assert (found["found"], found["cause"], found["seconds"]) == (["lost-write"], "n1 lost a write.", 41)
    silent = run(tmp_path, False, 1, axes={"liveness": {"valid": False, "because": ["n2 does not answer"]}})
    assert (planted.outcome(silent)["found"], planted.outcome(silent)["cause"]) == (["liveness"], "n2 does not answer")
    assert planted.outcome(run(tmp_path, "unknown", 2, anomalies=[anomaly]))["found"] == []
    assert "found" not in planted.outcome({"seed": 1, "error": "could not run"})


def test_every_recipe_is_complete_and_names_a_public_report(planted: Any, pages: Any) -> None:
    names = []
    for server, mistakes in planted.recipes():
        assert re.fullmatch(r"\d+\.\d+\.\d+", server.version)
        for item in mistakes:
            names.append(item.name)
            assert item.name.startswith(f"{server.system}-")
            assert item.says.endswith(".")
            assert "](https://" in pages.linked(item.published), item.name
            assert item.find.strip() == item.find != item.replace
    assert len(names) == len(set(names))


def test_the_published_page_is_the_page_of_the_recipes(planted: Any, pages: Any) -> None:
    assert pages.PAGE.read_text(encoding="utf-8") == pages.page(list(planted.recipes())), "run make pages"


def test_the_first_run_of_the_campaign_counts_as_the_first_default_run(
    planted: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[tuple[str, str]] = []
    anomaly = {"name": "lost-write", "because": ["gone"]}

    def ask(argv: list[str], **_: Any) -> dict[str, Any]:
        seed, faults = (argv[argv.index(flag) + 1] if flag in argv else "default" for flag in ("--seed", "--faults"))
        asked.append((seed, faults))
        code = int(len(asked) in (3, 5))
        return run(tmp_path, not code, code, seed=int(seed), anomalies=[anomaly] * code)

    monkeypatch.setattr(planted, "ask", ask)
    server = planted.Server("etcd", "go.etcd.io/etcd/server/v3", "3.6.17")
    row = planted.measure(server, tmp_path / "etcd", "one", tmp_path, campaign=True, control={})
    assert asked == [("1", "default"), ("2", "default"), ("3", "default"), ("2", "default-2"), ("3", "default-3")]
    assert [one["found"] for one in row["runs"]] == [[], [], ["lost-write"]]
    assert [one["found"] for one in row["campaign"]] == [[], [], ["lost-write"]]


def test_a_campaign_goes_on_after_what_the_unchanged_server_shows_too(planted, tmp_path, monkeypatch):
    shown = iter([[], [], [], ["stale-read"], [], ["lost-write"], ["never asked"]])

    def ask(argv):
        anomalies = [{"name": name, "because": []} for name in next(shown)]
        return run(tmp_path, not anomalies, int(bool(anomalies)), anomalies=anomalies)

    monkeypatch.setattr(planted, "ask", ask)
    control = {"campaign": [{"found": ["stale-read"]}]}
    row = planted.measure(planted.Server("nats", "", ""), tmp_path, "one", tmp_path, campaign=True, control=control)
    assert [one["found"] for one in row["campaign"]] == [[], ["stale-read"], [], ["lost-write"]]
