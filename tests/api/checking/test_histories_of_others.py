"""`capsize check` on histories as people in this field have them: one for each peculiarity, with the right answer.

The files in `field/` were written for these tests, after features of public reports.
"""

import json
from pathlib import Path

import pytest

from capsize.cli import invoke

FIELD = Path(__file__).with_name("field")


def lines(*operations: str) -> str:
    """Return a line of EDN for each "process type f value [more]", a millisecond apart."""
    text: list[str] = []
    for number, operation in enumerate(operations):
        process, kind, f, value = operation.split(" ", 3)
        value, _, more = value.partition(" & ")
        text.append(f"{{:type :{kind}, :f :{f}, :value {value}, :process {process}, :time {number} {more}}}")
    return "\n".join(text) + "\n"


HISTORIES: dict[str, tuple[str, str, int, str]] = {
    "bank balances in a vector": (
        lines("1 invoke transfer {:from 0, :to 1, :amount 4}", "1 ok transfer {:from 0, :to 1, :amount 4}",
              "0 invoke read nil", "0 ok read [6 14]", "0 invoke read nil", "0 ok read [6 11]"),
        "", 1, "add up to 17, but the total should be 20",
    ),
    "a process with a name": (
        lines("0 invoke write 3", "0 ok write 3", "alice invoke read nil", "alice ok read 66"), "", 1, "garbage-read",
    ),
    "a fencing token inside a map": (
        lines("0 invoke acquire nil", '0 ok acquire {:client "a", :fence 8}', "0 invoke release nil",
              "0 ok release nil", "1 invoke acquire nil", '1 ok acquire {:client "b", :fence 7}'),
        "--model fenced-lock", 1, "token",
    ),
    "causal consistency with session order": (
        "w(1,20,0,0)\nw(1,21,0,1)\nw(2,6,0,1)\nr(2,6,1,2)\nr(1,20,1,2)\n", "--level causal", 1, "",
    ),
    "final reads that are marked": (
        lines("0 invoke broadcast 4", "0 ok broadcast 4", "1 invoke broadcast 5", "1 ok broadcast 5",
              "0 invoke read nil & :final? true", "0 ok read [4] & :final? true"),
        "--checker capsize.workloads.eventual:Broadcasts", 1, "lost-element",
    ),
    "a value that the server assigns": (
        lines("0 invoke write 1", "0 ok write 501", "1 invoke read nil", "1 ok read 501"), "", 0, "",
    ),
    "a map whose keys come in another order": (
        lines("0 invoke write {:x 1, :y 2}", "0 ok write {:x 1, :y 2}", "1 invoke read nil", "1 ok read {:y 2, :x 1}"),
        "", 0, "",
    ),
    "an element and whether it is there": (
        lines("0 invoke add 9", "0 ok add 9", "0 invoke contains [9 nil]", "0 ok contains [9 true]"), "", 0, "",
    ),
    "a register that starts at 0": (
        lines("2 invoke write 8", "2 info write 8", "0 invoke read nil", "0 ok read 0", "1 invoke write 6",
              "1 ok write 6", "0 invoke read nil", "0 ok read 6"),
        "", 1, "--model register=0",
    ),
    "a set that is complete in the end": (
        lines("0 invoke add 3", "0 ok add 3", "1 invoke read nil", "1 ok read []", "1 invoke read nil & :final? true",
              "1 ok read [3] & :final? true"),
        "", 254, "--checker g-set",
    ),
    "several holders": (
        lines('0 invoke acquire "a"', '0 ok acquire "a"', '1 invoke acquire "b"', '1 ok acquire "b"'),
        "", 254, "--model semaphore=2",
    ),
    "one offset for two messages": (
        lines("7 invoke send [[:send 3 40]]", "7 ok send [[:send 3 [12 40]]]", "8 invoke send [[:send 3 41]]",
              "8 ok send [[:send 3 [12 41]]]", "9 invoke poll [[:poll]]", "9 ok poll [[:poll {3 [[12 41]]}]]"),
        "--checker capsize.workloads.log:Logs", 1, "reused-offset",
    ),
    "operations as Jepsen prints them": (
        "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n0\t:invoke\t:write\t2\n0\t:info\t:write\t2\t:timeout\n"
        "1\t:invoke\t:read\tnil\n1\t:ok\t:read\t1\n2\t:invoke\t:read\tnil\n2\t:ok\t:read\t2\n",
        "", 0, "",
    ),
    "an object in an error": (
        lines("0 invoke write 1", '0 info write 1 & :error #object[java.net.ConnectException 0x7a1 "refused"]',
              "1 invoke read nil", "1 ok read 1"),
        "", 0, "",
    ),
    "a map with a namespace in an error": (
        lines("0 invoke write 1", "0 info write 1 & :error #:db{:code :db/locked}", "1 invoke read nil", "1 ok read 1"),
        "", 0, "",
    ),
    "a queue that is drained": (
        lines("0 invoke enqueue 4", "0 ok enqueue 4", "1 invoke enqueue 5", "1 ok enqueue 5", "0 invoke dequeue nil",
              "0 ok dequeue 4", "0 invoke drain nil", "0 ok drain [5]"),
        "", 0, "",
    ),
    "a cas of key, old and new": (
        lines('0 invoke write ["a" 1]', '0 ok write ["a" 1]', '1 invoke cas ["a" 1 2]', '1 ok cas ["a" 1 2]',
              '0 invoke read ["a" nil]', '0 ok read ["a" 2]'),
        "", 0, "",
    ),
    "a JSON array": (
        '[ {\n  "type" : "invoke", "f" : "write", "value" : 1, "process" : 0, "time" : 5\n}, {\n'
        '  "type" : "ok", "f" : "write", "value" : 1, "process" : 0, "time" : 6\n}, {\n'
        '  "type" : "invoke", "f" : "read", "value" : null, "process" : 0, "time" : 7\n}, {\n'
        '  "type" : "ok", "f" : "read", "value" : 1, "process" : 0, "time" : 8\n} ]',
        "", 0, "",
    ),
    "money that is lost for good": (
        lines("0 invoke read nil", "0 ok read {0 10, 1 10}", "1 invoke transfer {:from 0, :to 1, :amount 3}",
              "1 ok transfer {:from 0, :to 1, :amount 3}", *("0 invoke read nil", "0 ok read {0 7, 1 10}") * 3),
        "", 1, "add up to 17, but the total should be 20",
    ),
    "numbers appended to a list that get reads": (
        lines("0 invoke append 1", "0 ok append 1", "0 invoke append 2", "0 ok append 2", "1 invoke get nil",
              "1 ok get [1 2]"),
        "", 0, "",
    ),
    "numbers appended to a text": (
        lines("0 invoke append 5", "0 ok append 5", "0 invoke append 6", "0 ok append 6", "1 invoke get nil",
              "1 ok get 56"),
        "", 254, "a get was answered 56; expected a list of all elements",
    ),
    "numbers appended to the arrays of a map": (
        lines("0 invoke put 7", "0 ok put 7", "0 invoke delete nil", "0 ok delete nil", "0 invoke append 5",
              "0 ok append 5", "1 invoke get nil", "1 ok get [5]"),
        "", 254, "a get was answered [5], and 5 was appended; expected arrays as appended values, such as [5]",
    ),
    "a number that was appended to an absent key of a map": (
        lines("0 invoke append 5", "0 ok append 5", "1 invoke get nil", "1 ok get 5", "0 invoke put 7", "0 ok put 7"),
        "", 0, "VALID",
    ),
    "logs of three clients, one after the other": (
        '{"process":0,"type":"invoke","f":"write","value":1,"time_ns":10}\n'
        '{"process":0,"type":"ok","f":"write","time_ns":20}\n'
        '{"process":0,"type":"invoke","f":"write","value":2,"time_ns":30}\n'
        '{"process":0,"type":"ok","f":"write","time_ns":40}\n'
        '{"process":1,"type":"invoke","f":"read","time_ns":50}\n'
        '{"process":1,"type":"ok","f":"read","result":2,"time_ns":60}\n'
        '{"process":2,"type":"invoke","f":"read","time_ns":15}\n'
        '{"process":2,"type":"ok","f":"read","result":1,"time_ns":17}\n',
        "", 0, "",
    ),
    "operations written when they ended": (
        '{"process":1,"type":"invoke","f":"read","time_ns":20}\n'
        '{"process":1,"type":"ok","f":"read","result":1,"time_ns":50}\n'
        '{"process":2,"type":"invoke","f":"read","time_ns":30}\n'
        '{"process":2,"type":"ok","f":"read","result":1,"time_ns":55}\n'
        '{"process":0,"type":"invoke","f":"write","value":1,"time_ns":10}\n'
        '{"process":0,"type":"ok","f":"write","time_ns":60}\n'
        '{"process":1,"type":"invoke","f":"read","time_ns":70}\n'
        '{"process":1,"type":"ok","f":"read","result":1,"time_ns":80}\n',
        "", 0, "",
    ),
    "a clock that is set back between clients with one operation each": (
        '{"process":0,"type":"invoke","f":"write","value":1,"time_ns":70}\n'
        '{"process":0,"type":"ok","f":"write","time_ns":80}\n'
        '{"process":1,"type":"invoke","f":"read","time_ns":50}\n'
        '{"process":1,"type":"ok","f":"read","result":1,"time_ns":60}\n',
        "", 0, "the clock ran backwards at 1 event",
    ),
    "answers with another name": (
        '{"process":0,"type":"invoke","f":"write","value":1}\n{"process":0,"type":"ok","f":"write","ms":2}\n'
        '{"process":0,"type":"invoke","f":"read"}\n{"process":0,"type":"ok","f":"read","ms":1,"output":1}\n',
        "", 0, "VALID",
    ),
    "answers beside a null": (
        lines("0 invoke write 1", "0 ok write 1", "0 invoke read nil", "0 ok read nil & :output 1"),
        "", 0, "VALID",
    ),
    "arguments with another name": (
        "{:process 0, :type :invoke, :f :put, :arg 1}\n{:process 0, :type :ok, :f :put}\n"
        "{:process 0, :type :invoke, :f :get}\n{:process 0, :type :ok, :f :get, :value 1}\n",
        "", 0, "VALID",
    ),
    "keys with another name": (
        lines("0 invoke write 1 & :reg x", "0 ok write 1 & :reg x", "0 invoke write 2 & :reg y",
              "0 ok write 2 & :reg y", "1 invoke read nil & :reg x", "1 ok read 1 & :reg x",
              "1 invoke read nil & :reg y", "1 ok read 2 & :reg y"),
        "", 0, "4 operations on 2 keys",
    ),
    "operations with another name": (
        lines("0 invoke inc nil", "0 ok inc nil", "0 invoke read nil", "0 ok read 1"),
        "", 254, "--word inc=<OPERATION>",
    ),
    "a level for operations that are no transactions": (
        lines("0 invoke write 1", "0 ok write 1"), "--level serializable", 254, "has the operations write; without",
    ),
    "a value that two transactions write": (
        lines("0 invoke txn [[:w 1 1]]", "0 ok txn [[:w 1 1]]", "0 invoke txn [[:w 1 1]]", "0 ok txn [[:w 1 1]]"),
        "--level serializable", 255, "history, operation 1: 1 was written to 1 twice",
    ),
    "a stale read of a register that was only written": (
        lines("0 invoke txn [[:w 1 1]]", "0 ok txn [[:w 1 1]]", "0 invoke txn [[:w 1 2]]", "0 ok txn [[:w 1 2]]",
              "1 invoke txn [[:r 1 nil]]", "1 ok txn [[:r 1 1]]"),
        "--level strict-serializable", 1, "stale-read  key 1",
    ),
    "a table": ("time,client,op,value\n0,0,write,1\n", "", 255, "--field start=<NAME> --field end=<NAME>"),
    "operations with one time": (
        '{"client":0,"op":"write","value":1,"time":0}\n', "", 255,
        "--word <WORD>=invoke  (instead, if calls and answers have records of their own)",
    ),
    "keys that reads ask for": (
        lines('0 invoke put ["a" 1]', '0 ok put ["a" 1]', '0 invoke put ["b" 2]', '0 ok put ["b" 2]',
              '1 invoke get "a"', "1 ok get 1"),
        "", 255, "5: the value of get is a key, and that of put a key with its value; expected the key as :key",
    ),
    "times in whole seconds": (
        lines("0 invoke write 1", "0 ok write 1", "1 invoke read nil", "1 ok read 1").replace(":time 2", ":time 1"),
        "", 0, "many events have equal times and count as concurrent, which can hide anomalies",
    ),
    "servers that lost contact": (
        lines("0 invoke write 1 & :server a", "0 ok write 1", "0 invoke read nil & :server a", "0 ok read 1",
              "0 invoke read nil & :server b", "0 ok read nil"),
        "", 1, "stale-read",
    ),
    "one object, although a field tells the answers apart": (
        lines("0 invoke write 1 & :zone a, :key nil", "0 ok write 1", "0 invoke read nil & :zone a, :key nil",
              "0 ok read 1", "0 invoke read nil & :zone b, :key nil", "0 ok read nil"),
        "--field ignore=zone", 1, "stale-read",
    ),
    "several elements at once": (
        lines("0 invoke add [1 2 3]", "0 ok add [1 2 3]", "1 invoke read nil", "1 ok read [1 2 3]"),
        "", 255, "add has arrays as values, and the answers show their items one by one; expected one add for each",
    ),
    "queues with a name": (
        lines("0 invoke enqueue 1 & :topic a", "0 ok enqueue 1", "0 invoke enqueue 2 & :topic b", "0 ok enqueue 2",
              "1 invoke dequeue nil & :topic b", "1 ok dequeue 2", "1 invoke dequeue nil & :topic a", "1 ok dequeue 1"),
        "", 0, "4 operations on 2 keys",
    ),
    "balances that a system adds as floats": (
        lines("0 invoke read nil", "0 ok read {0 0.1, 1 0.2}", "0 invoke transfer {:from 0, :to 1, :amount 0.1}",
              "0 ok transfer {:from 0, :to 1, :amount 0.1}", "0 invoke read nil",
              "0 ok read {0 -1.3e-17, 1 0.30000000000000004}"),
        "", 0, "",
    ),
    "large balances with cents, of which four are lost": (
        lines("0 invoke read nil", "0 ok read {0 123456789012.34, 1 100.0}",
              "0 invoke transfer {:from 0, :to 1, :amount 0.04}", "0 ok transfer {:from 0, :to 1, :amount 0.04}",
              "0 invoke read nil", "0 ok read {0 123456789012.3, 1 100.04}",
              "0 invoke read nil", "0 ok read {0 123456789012.3, 1 100.0}"),
        "", 1, "add up to 123456789112.3, but the total should be 123456789112.34",
    ),
    "a timeout of a transaction, recorded as a failure": (
        lines("0 invoke txn [[:append 1 1]]", "0 fail txn [[:append 1 1]] & :error :timeout",
              "1 invoke txn [[:r 1 nil]]", "1 ok txn [[:r 1 [1]]]"),
        "--level serializable", 1, "sounds like a missing answer",
    ),
    "everything is lost between two phases": (
        lines("0 invoke write 1 & :phase load", "0 ok write 1", "1 invoke read nil & :phase load", "1 ok read 1",
              "1 invoke read nil & :phase final", "1 ok read nil"),
        "", 1, "the field 'phase'",
    ),
    "regions that answer each from a state of their own": (
        lines("0 invoke write 1 & :region a", "0 ok write 1", "1 invoke write 2 & :region b", "1 ok write 2",
              "0 invoke read nil & :region b", "0 ok read 2", "1 invoke read nil & :region a", "1 ok read 1"),
        "--field ignore=region", 1, "stale-read",
    ),
    "everything is lost, and the reads have a revision": (
        lines("0 invoke write 1", "0 ok write 1", "1 invoke read nil", "1 ok read nil & :revision 1"),
        "", 1, "stale-read",
    ),
    "everything is lost, and the client omits empty answers": (
        '{"process":0,"type":"invoke","f":"write","value":1}\n{"process":0,"type":"ok","f":"write","ms":2}\n'
        '{"process":0,"type":"invoke","f":"read"}\n{"process":0,"type":"ok","f":"read","ms":1}\n',
        "", 1, "note    not checked: the field 'ms'",
    ),
    "a lost write, and a field that explains nothing": (
        lines("0 invoke write 1 & :host a", "0 ok write 1 & :host a, :ms 1", "0 invoke write 2 & :host b",
              "0 ok write 2 & :host b, :ms 2", "1 invoke read nil & :host b", "1 ok read 1 & :host b, :ms 3"),
        "", 1, "stale-read",
    ),
}  # fmt: skip
"""What is special -> the text, the options, the exit code, and a part of what is said."""


@pytest.mark.parametrize("name", HISTORIES)
def test_a_history_of_others_has_the_right_answer(
    name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    text, options, code, said = HISTORIES[name]
    path = tmp_path / "history"
    path.write_text(text)
    assert invoke(["check", str(path), *options.split()]) == code, capsys.readouterr()
    out, err = capsys.readouterr()
    assert said in out + err
    assert "Traceback" not in err


def test_a_store_folder_of_jepsen_holds_one_history(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    run = tmp_path / "store" / "some-test" / "20260102T000000.000Z"
    run.mkdir(parents=True)
    (run / "history.edn").write_text(lines("0 invoke write 1", "0 ok write 1", "1 invoke read nil", "1 ok read 1"))
    (run / "history.txt").write_text("0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n")
    (run / "results.edn").write_text("{:valid? true}\n")
    (run / "jepsen.log").write_text("2026-01-02 00:00:00,000{GMT}\tINFO\t[main] jepsen.cli: Everything looks good!\n")
    assert invoke(["check", str(tmp_path / "store"), "--json"]) == 0
    (judgement,) = json.loads(capsys.readouterr().out)["files"]
    assert Path(judgement["file"]).parent == run


@pytest.mark.parametrize("name", ["system.toml", "SYSTEM.TOML"])
def test_a_described_system_may_begin_with_a_byte_order_mark(
    name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    text = 'name = "mine"\nfiles = ["./server"]\nports = ["raft"]\n[node]\ncommand = ["x"]\n[client]\nport = "raft"\n'
    (tmp_path / name).write_text(text, encoding="utf-8-sig")
    assert invoke(["doctor", str(tmp_path / name)]) != 0
    assert f"`files` names {tmp_path / 'server'}, which does not exist" in capsys.readouterr().err


RIGHT = {
    "min-bank-vector.edn": ("", 1, "18"),
    "min-process-name.edn": ("", 1, "77"),
    "hazelcast-fenced.edn": ("--model fenced-lock", 1, "token"),
    "cc-session.txt": ("--level causal", 1, ""),
    "broadcast.edn": ("--checker capsize.workloads.eventual:Broadcasts", 1, "lost-element"),
    "write-ok-other.edn": ("", 0, ""),
    "min-map-order.edn": ("", 0, ""),
    "contains-int-pairs.edn": ("", 0, ""),
    "min-initial-zero.edn": ("", 1, "--model register=0"),
    "g-set.edn": ("", 254, "--checker g-set"),
    "hazelcast-lock.edn": ("", 254, "--model"),
    "kafka-send-poll.edn": ("--checker capsize.workloads.log:Logs", 1, "reused-offset"),
    "store-folder": ("", 0, "history.edn"),
    "knossos-10.txt": ("", 0, ""),
    "min-object.edn": ("", 0, ""),
    "min-ns-map.edn": ("", 0, ""),
    "queue-drain.edn": ("", 0, ""),
    "cas-triple.edn": ("", 0, ""),
    "json-cheshire.json": ("", 2, "no read saw a written value"),
    "bank-lost-for-good.edn": ("", 1, "add up to 18, but the total should be 20"),
}


@pytest.mark.parametrize("name", RIGHT)
def test_a_whole_file_has_the_right_answer(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    options, code, said = RIGHT[name]
    assert invoke(["check", str(FIELD / name), *options.split()]) == code, capsys.readouterr()
    out, err = capsys.readouterr()
    assert said in out + err
