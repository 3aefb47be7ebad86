"""Reports of etcd's robustness tests: those of a correct store are valid, whatever clients missed; others are not."""

import json
import random
from collections import defaultdict
from pathlib import Path
from typing import Any

import pytest

from capsize.checker.linearizability import check_linearizable
from capsize.checker.models.etcd import Etcd
from capsize.cli import invoke
from capsize.errors import HistoryError
from capsize.history.formats import read_history, recognise
from capsize.history.verdict import Verdict

KEYS = ("a", "b", "c")
LOST = 0.08


class Store:
    """A store as simple as can be: all contents that it ever had, one a revision."""

    def __init__(self) -> None:
        self.past: list[dict[str, dict[str, Any]]] = [{}, {}]

    @property
    def revision(self) -> int:
        return len(self.past) - 1

    def ranged(self, asked: dict[str, Any]) -> dict[str, Any]:
        now = self.past[asked.get("Revision") or self.revision]
        end = asked["End"]
        keys = [key for key in sorted(now) if (asked["Start"] <= key < end if end else key == asked["Start"])]
        return {"KVs": [{"Key": key, **now[key]} for key in keys[: asked["Limit"] or None]], "Count": len(keys)}

    def txn(self, asked: dict[str, Any]) -> dict[str, Any]:
        now = self.past[-1]
        conditions = {one["Key"]: one["ExpectedRevision"] for one in asked["Conditions"]}
        holds = all(now.get(key, {}).get("ModRevision", 0) == revision for key, revision in conditions.items())
        new, results = dict(now), []
        for done in asked["OperationsOnSuccess" if holds else "OperationsOnFailure"] or []:
            result: dict[str, Any] = {"KVs": None, "Count": 0, "Deleted": 0}
            if done["Type"] == "range-operation":
                result |= self.ranged(done["Range"])
            elif done["Type"] == "put-operation":
                put = done["Put"]
                version = new.get(put["Key"], {}).get("Version", 0) + 1
                new[put["Key"]] = {"Value": put["Value"], "ModRevision": self.revision + 1, "Version": version}
            else:
                result["Deleted"] = int(new.pop(done["Delete"]["Key"], None) is not None)
            results.append(result)
        if new != now:
            self.past.append(new)
        return {"Failure": not holds, "Results": results}


def span(start: str, end: str = "") -> dict[str, Any]:
    return {"Start": start, "End": end, "Limit": 0}


def done(word: str, **parts: Any) -> dict[str, Any]:
    empty = {"Range": span(""), "Put": {"Key": "", "Value": {}, "LeaseID": 0}, "Delete": {"Key": ""}}
    return {"Type": f"{word}-operation", **empty, **parts}


def request(dice: random.Random, store: Store, number: int) -> dict[str, Any]:
    key = dice.choice(KEYS)
    put = done("put", Put={"Key": key, "Value": {"Value": str(number)}, "LeaseID": 0})
    word = dice.choice(["get", "list", "stale", "put", "put", "delete", "cas"])
    if word in ("get", "list", "stale"):
        revision = dice.randrange(1, store.revision + 1) if word == "stale" else 0
        asked = {**(span("a", "z") if word == "list" else span(key)), "Revision": revision}
        return {"Type": "range", "Range": asked, "Txn": None}
    conditions, otherwise = [], None
    if word == "cas":
        seen = dice.choice(store.past[-3:]).get(key, {}).get("ModRevision", 0)
        conditions = [{"Key": key, "ExpectedRevision": seen, "ExpectedVersion": 0}]
        otherwise = [done("range", Range=span(key))]
    then = [done("delete", Delete={"Key": key})] if word == "delete" else [put]
    txn = {"Conditions": conditions, "OperationsOnSuccess": then, "OperationsOnFailure": otherwise}
    return {"Type": "txn", "Range": None, "Txn": txn}


def drawn(dice: random.Random, count: int, clients: int = 4) -> dict[int, list[dict[str, Any]]]:
    """Return the operations of each client, a few of which got no answer, whether carried out or not."""
    store, free_at, files = Store(), [0] * clients, defaultdict[int, list[dict[str, Any]]](list)
    stream, now = list(range(clients)), 0
    for number in range(count):
        client = min(range(clients), key=free_at.__getitem__)
        now = max(now + 100, free_at[client] + 2)
        call, ret = max(free_at[client] + 1, now - dice.randrange(250)), now + 1 + dice.randrange(250)
        free_at[client] = ret
        asked, lost = request(dice, store, number), dice.random() < LOST
        output: dict[str, Any] = {"Txn": None, "Range": None, "ClientError": "", "Persisted": False, "Error": ""}
        if not (lost and dice.random() < 0.5):
            word = "Range" if asked["Type"] == "range" else "Txn"
            output[word] = store.ranged(asked["Range"]) if word == "Range" else store.txn(asked["Txn"])
            output["Revision"] = store.revision
        if lost:
            output = {"Txn": None, "Range": None, "Revision": 0, "Error": "context deadline exceeded"}
        entry = {"ClientId": stream[client], "Input": asked, "Call": call, "Output": output, "Return": ret}
        files[client].append(json.loads(json.dumps(entry)))
        if lost:
            stream[client] += clients
    return files


def written(folder: Path, files: dict[int, list[dict[str, Any]]]) -> Path:
    """Write a report as the tests do; return the file of its first client."""
    for client, entries in files.items():
        path = folder / f"client-{client}" / "operations.json"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("".join(json.dumps(entry, indent=2) + "\n" for entry in entries))
    return folder / "client-0" / "operations.json"


def judged(path: Path) -> Verdict:
    return check_linearizable(read_history(path), Etcd())


@pytest.mark.parametrize("seed", range(8))
def test_a_correct_store_is_valid_and_an_outdated_answer_is_not(seed: int, tmp_path: Path) -> None:
    dice = random.Random(f"etcd/{seed}")
    files = drawn(dice, 150)
    assert judged(written(tmp_path / "good", files)).valid is True
    reads = [
        entry for entries in files.values() for entry in entries
        if entry["Output"]["Range"] and entry["Output"]["Revision"] > 20 and not entry["Input"]["Range"]["Revision"]
    ]  # fmt: skip
    wrong = dice.choice(reads)
    wrong["Output"]["Revision"] -= 12
    assert judged(written(tmp_path / "bad", files)).valid is False


def test_a_read_inside_a_transaction_may_have_a_limit(tmp_path: Path) -> None:
    puts = [done("put", Put={"Key": key, "Value": {"Value": key}, "LeaseID": 0}) for key in KEYS]
    store, entries = Store(), list[dict[str, Any]]()
    for number, step in enumerate([*puts, done("range", Range={**span("a", "z"), "Limit": 2})]):
        txn = {"Conditions": [], "OperationsOnSuccess": [step], "OperationsOnFailure": None}
        output: dict[str, Any] = {"Txn": store.txn(txn), "Revision": store.revision}
        asked = {"Type": "txn", "Txn": txn}
        entries.append({"ClientId": 0, "Input": asked, "Call": 9 * number, "Output": output, "Return": 9 * number + 5})
    assert judged(written(tmp_path / "good", {0: entries})).valid is True
    entries[-1]["Output"]["Txn"]["Results"][0]["KVs"].pop()
    assert judged(written(tmp_path / "bad", {0: entries})).valid is False


def test_a_report_folder_is_one_history(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = written(tmp_path, drawn(random.Random("folder"), 60))
    (tmp_path / "client-1" / "watch.json").write_text('{\n  "Request": {}\n}\n')
    assert recognise(path) == "etcd-report"
    assert invoke(["check", str(tmp_path)]) == 0
    first, *_ = capsys.readouterr().out.splitlines()
    assert first.startswith(f"VALID    {path} · etcd · 60 operations")


def test_a_report_without_some_of_its_clients_is_refused(tmp_path: Path) -> None:
    files = drawn(random.Random("missing"), 60)
    del files[1]
    with pytest.raises(HistoryError, match=r"can have made revision \d+; expected the folders client-\*"):
        read_history(written(tmp_path, files))


def test_a_request_that_the_model_does_not_know_is_refused(tmp_path: Path) -> None:
    files = drawn(random.Random("unknown"), 10)
    files[0][1]["Input"]["Type"] = "snapshot"
    path = written(tmp_path, files)
    line = 1 + path.read_text().split("\n}\n")[0].count("\n") + 2
    with pytest.raises(HistoryError, match="request 'snapshot'") as caught:
        read_history(path)
    assert caught.value.where == f"{path}:{line}"
