"""The situations that a history shows."""

import json
from pathlib import Path

from capsize.hunt.situations import situations


def fault(at_s: float, phase: str, kind: str = "kill", number: int = 1, **more: object) -> dict[str, object]:
    value = {"targets": ["n1"], "id": number, "kind": kind, "phase": phase, **more}
    return {"time_ns": int(at_s * 1e9), "process": "nemesis", "type": "info", "f": kind, "value": value}


def leader(at_s: float, name: str | None) -> dict[str, object]:
    value = {"leader": name, "term": 1}
    return {"time_ns": int(at_s * 1e9), "process": "nemesis", "type": "info", "f": "leader", "value": value}


def answer(at_s: float, outcome: str, error: str = "") -> dict[str, object]:
    return {"time_ns": int(at_s * 1e9), "process": 3, "type": outcome, "f": "read", "error": error}


def test_a_history_shows_what_struck_when_and_how_it_answered(tmp_path: Path) -> None:
    events = [
        {"capsize": "history"}, leader(0.1, "n1"), fault(2, "intend"), fault(2.1, "probe", landed=True),
        answer(2.2, "fail", "127.0.0.1:4712 refused it after 7 ms"), leader(2.3, None),
        fault(2.4, "intend", "halves", 2, targets=["n1", "n2", "n3"], detail={"cuts": {"n1": ["n2"]}}),
        answer(3, "ok"), fault(4, "heal-probe", landed=True), fault(4, "heal-probe", "halves", 2), leader(5, "n2"),
        fault(5.5, "intend", number=3), fault(6, "intend", "lead", 4, step="step"),
    ]  # fmt: skip
    path = tmp_path / "history.jsonl"
    path.write_text("".join(json.dumps(event) + "\n" for event in events) + '{"time_ns": 9')
    assert tuple(point.label for point in situations(path)) == (
        "kill of the leader while one node leads",
        "client error: … refused it after … ms",
        "halves of all while no node leads, another fault lasts",
        "after kill clients waited 0.5 to 2 s",
        "kill of others while the leader is new",
        "leaders were elected twice",
    )
