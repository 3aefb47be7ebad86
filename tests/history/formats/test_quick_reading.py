"""Reading whole blocks at once gives what reading event by event gives, in every format, whatever is in the lines."""

import functools
import json
import random
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.formats import jsonl
from capsize.history.formats.blocks import blocks_of_lines
from capsize.history.formats.jepsen import edn, printed
from capsize.history.formats.jepsen.edn_columns import read_columns

Event = dict[str, Any]


def events(dice: random.Random, *, keyed: bool) -> list[Event]:
    """Draw events of a few clients, some of which fail, time out or go on for ever; the nemesis among them."""
    found: list[Event] = []
    process = list(range(4))
    open_now: dict[int, Event] = {}
    for number in range(dice.randrange(20, 90)):
        client = dice.randrange(4)
        if dice.random() < 0.05:
            found.append({"process": "nemesis", "type": "info", "f": "kill", "value": dice.choice([None, "n1"])})
            continue
        begun = open_now.pop(client, None)
        if begun is None:
            f = dice.choice(["read", "write", "cas", "add", "incr", "weird"])
            value = {"read": None, "cas": [dice.randrange(4), number]}.get(f, number)
            begun = {"process": process[client], "type": "invoke", "f": f, "value": value}
            begun |= {"key": dice.choice([1, "k", None])} if keyed else {}
            open_now[client] = begun
            found.append(begun)
            continue
        kind = dice.choice(["ok", "ok", "ok", "fail", "info"])
        done = begun | {"type": kind}
        if begun["f"] == "read":
            done["value"] = dice.choice([None, 3, "text", True, -1])
        if kind != "ok" and dice.random() < 0.7:
            done["error"] = dice.choice(["timeout", "no, :leader", 7])
        if kind == "info":
            process[client] += 4
        found.append(done)
    return found


def in_edn(value: Any) -> str:
    if value is None or isinstance(value, bool):
        return {None: "nil", True: "true", False: "false"}[value]
    if isinstance(value, list):
        return "[" + " ".join(map(in_edn, value)) + "]"
    return json.dumps(value) if isinstance(value, str) else str(value)


def edn_text(drawn: list[Event], dice: random.Random) -> str:
    """Write the events as Jepsen does: one order of the keys, unless something is odd."""
    independent, timed = dice.random() < 0.5, dice.random() < 0.7
    lines: list[str] = []
    for number, event in enumerate(drawn):
        value = in_edn(event["value"])
        client = event["process"] != "nemesis"
        if independent and client:
            value = f"[{number % 3} {value}]"
        parts = [f":type :{event['type']}", f":f :{event['f']}", f":value {value}"]
        parts += [f":key {in_edn(event['key'])}"] if "key" in event and not independent else []
        parts += [f":process {event['process'] if client else ':nemesis'}"]
        parts += [f":time {number * 1000}"] if timed else []
        parts += [f":error {in_edn(event['error'])}"] if "error" in event else []
        parts += [f":index {number}"] if dice.random() < 0.97 else []
        lines.append("{" + ", ".join(parts) + "}")
    return "\n".join(lines) + dice.choice(["", "\n"])


def jsonl_text(drawn: list[Event], dice: random.Random) -> str:
    lines = ['{"capsize":"history","version":1}']
    for number, event in enumerate(drawn):
        shown: Event = {word: item for word, item in event.items() if item is not None} | {"time_ns": number * 10}
        if event["process"] == "nemesis":
            shown["value"] = {"phase": "probe"}
        elif event["type"] != "invoke":
            shown["result"] = shown.pop("value", None)
            shown |= {"meta": {"term": number}} if dice.random() < 0.5 else {}
            shown["error"] = str(shown["error"]) if "error" in shown else None
        elif dice.random() < 0.1:
            shown["final"] = True
        lines.append(json.dumps(shown))
    return "\n".join(lines) + "\n"


def etcd_text(drawn: list[Event], dice: random.Random) -> str:
    lines: list[str] = []
    for event in drawn:
        if event["process"] == "nemesis":
            lines.append("INFO  jepsen.util - :nemesis\t:info\t:start\tnil")
            continue
        f = event["f"] if event["f"] in ("read", "write", "cas") else "write"
        value = event["value"] if isinstance(event["value"], int | list) and event["value"] is not True else None
        text = in_edn(value)
        if event["type"] == "info" or (event["type"] == "fail" and f == "read" and dice.random() < 0.8):
            text = ":timed-out"
        lines.append(f"INFO  jepsen.util - {event['process']}\t:{event['type']}\t:{f}\t{text}")
    return "\n".join(lines) + "\n"


def told(read: Callable[[], History]) -> Any:
    """Return all that a history says, or its error."""
    try:
        history = read()
    except HistoryError as error:
        return str(error)
    return list(history), list(history.faults), history.timed, history.columns.row.tolist()


def both(module: Any, path: Path, monkeypatch: pytest.MonkeyPatch, dice: random.Random) -> tuple[Any, Any]:
    """Read in blocks of a few lines, and event by event."""
    reader = {edn: edn.read_edn, jsonl: jsonl.load_history, printed: printed.read_jepsen_text}[module]
    with monkeypatch.context() as patch:
        few = functools.partial(blocks_of_lines, block_bytes=dice.choice([200, 700, 3_000]))
        patch.setattr(module, "blocks_of_lines", few)
        quick = told(lambda: reader(path))
        patch.setattr(module, "blocks_of_lines", functools.partial(blocks_of_lines, block_bytes=1))
        patch.setattr(edn, "read_columns", lambda *_: None)
        return quick, told(lambda: reader(path))


@pytest.mark.slow
@pytest.mark.parametrize(("module", "write"), [(edn, edn_text), (jsonl, jsonl_text), (printed, etcd_text)])
def test_a_block_at_once_says_what_its_events_say(
    module: Any, write: Callable[[list[Event], random.Random], str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path, in_bulk = tmp_path / "history", 0
    for number in range(150):
        dice = random.Random(f"quick/{module.__name__}/{number}")
        path.write_text(write(events(dice, keyed=dice.random() < 0.4), dice))
        quick, slow = both(module, path, monkeypatch, dice)
        assert quick == slow, path.read_text()
        in_bulk += not isinstance(quick, str)
    assert in_bulk > 60


def test_the_columns_take_what_jepsen_writes_and_decline_what_is_not_plain() -> None:
    lines = [
        b"{:type :invoke, :f :write, :value [1 2], :process 0, :time 5, :index 0}",
        b"{:type :ok, :f :write, :value [1 2], :process 0, :time 6, :index 1}",
    ]
    found = read_columns(b"\n".join(lines))
    assert found is not None
    assert (found["type"], found["process"], found["time"]) == (["invoke", "ok"], [0, 0], [5, 6])
    assert found["value"] == [[1, 2]] * 2
    txn = b"{:type :ok, :f :txn, :value [[:append 1 2] [:nil nil [3 nil]]], :process 0, :time 5}"
    found = read_columns(txn)
    assert found is not None
    assert found["value"] == [[["append", 1, 2], ["nil", None, [3, None]]]]
    for odd in (
        b"#_",
        b"; a comment",
        b"{:type :ok}",
        b"hello",
    ):
        assert read_columns(b"\n".join([*lines, odd])) is None
    found = read_columns(b"\n".join([*lines, lines[1].replace(b"[1 2]", b"#{1}")]))
    assert found is not None
    assert found["value"][2] == (1,)
    twice = lines[0].replace(b":index 0", b":type :ok")
    assert read_columns(b"\n".join([twice, twice])) is None


@pytest.mark.parametrize("wrong", [1, 2, 499, 998])
def test_a_refused_block_names_its_first_wrong_line(wrong: int, tmp_path: Path) -> None:
    processes = [0 if number in (wrong, 999) else number for number in range(1000)]
    path = tmp_path / "history"
    path.write_text("".join(f"{{:type :invoke, :f :write, :value 1, :process {each}}}\n" for each in processes))
    with pytest.raises(HistoryError, match=rf":{wrong + 1}: process 0 invokes 'write' while its 'write' is open"):
        edn.read_edn(path)
