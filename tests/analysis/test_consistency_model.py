"""Which checker judges a file if the user names none: its operations decide, or an error asks."""

import re
import shlex
from dataclasses import replace
from pathlib import Path

import pytest
from mentions import mentions

from capsize.api.checking.path_result import PathResult, analyze_path
from capsize.cli import invoke
from capsize.history.columns import History
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.operation import Operation
from capsize.workloads import WORKLOADS

from .edn_text import Line, edn

RELEASED = (0, "release", "nil", "nil")
ADDED: tuple[Line, ...] = ((0, "add", "0", "0"), (0, "add", "1", "1"))
TAKEN_IN_TURN = ((0, "enqueue", "1", "1"), (0, "enqueue", "2", "2"), (1, "dequeue", "nil", "1"))


def judged(folder: Path, text: str, **named: str) -> PathResult:
    path = folder / "history.edn"
    path.write_text(text)
    return analyze_path(path, **named)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("text", "word", "model"),
    [
        (edn(*ADDED, (1, "read", "nil", "[1 0]")), "VALID", "set"),
        (edn(*ADDED, (1, "read", "nil", "[0]"), final=1), "INVALID", "set"),  # lost, whichever set it is
        (edn(*ADDED, (1, "read", "nil", "[0]")), "INVALID", "set"),  # Jepsen's set test ends in a read without a mark
        (edn(*ADDED, (1, "read", "nil", "[0 1 7]")), "INVALID", "set"),
        (edn((0, "add", "2", "2"), (1, "read", "nil", "2")), "VALID", "counter"),
        (edn((0, "add", "2", "2"), (1, "read", "nil", "0")), "INVALID", "counter"),
        (edn(*TAKEN_IN_TURN), "VALID", "queue"),
        (edn(*TAKEN_IN_TURN, (1, "dequeue", "nil", "7")), "INVALID", "queue"),
        (edn((0, "acquire", "nil", "nil"), (1, "acquire", "nil", "nil")), "INVALID", "mutex"),  # Knossos' mutex
        (edn((0, "acquire", '"a"', '"a"'), (0, "release", '"a"', '"a"')), "VALID", "mutex"),
        (edn((0, "acquire", '"a"', '"a"'), RELEASED, RELEASED), "INVALID", "mutex"),
        (edn((0, "acquire", "nil", "5"), RELEASED, (1, "acquire", "nil", "4")), "INVALID", "fenced-lock"),
    ],
)  # fmt: skip
def test_no_choice_is_needed_if_all_fitting_objects_agree(text: str, word: str, model: str, tmp_path: Path) -> None:
    judgement = judged(tmp_path, text)
    assert (judgement.word, judgement.model) == (word, model), judgement.error


@pytest.mark.parametrize(
    ("text", "codes"),
    [
        # a read that lacks what was added, and a later one that has it
        (edn(*ADDED, (1, "read", "nil", "[0]"), (1, "read", "nil", "[0 1]"), final=1), {"set": 1, "g-set": 0}),
        (edn(*ADDED, (1, "read", "nil", "[0]"), (1, "read", "nil", "[0 1]")), {"set": 1, "g-set": 0}),
        (edn((0, "add", "2", "2"), (1, "read", "nil", "0"), (1, "read", "nil", "2")), {"counter": 1, "g-counter": 0}),
        (edn((0, "add", "-2", "-2"), (1, "read", "nil", "0"), (1, "read", "nil", "-2")),
         {"counter": 1, "pn-counter": 0}),
        # 2 comes out before 1; 1 comes out twice
        (edn(*TAKEN_IN_TURN[:2], (1, "dequeue", "nil", "2")), {"queue": 1, "at-least-once-queue": 0}),
        (edn(*TAKEN_IN_TURN, (1, "dequeue", "nil", "1")), {"queue": 1, "at-least-once-queue": 0}),
        # several holders, of which the operations name something
        (edn((0, "acquire", '"a"', '"a"'), (1, "acquire", '"b"', '"b"'), (1, "release", '"b"', '"b"')),
         {"mutex": 1, "semaphore=2": 0}),
        (edn((0, "acquire", "nil", '{:client "a"}'), (1, "acquire", "nil", '{:client "b"}'), RELEASED),
         {"mutex": 1, "semaphore=2": 0}),
    ],
)  # fmt: skip
def test_the_user_must_choose_if_only_the_weaker_object_allows_the_answers(
    text: str, codes: dict[str, int], tmp_path: Path
) -> None:
    judgement = judged(tmp_path, text)
    assert (judgement.exit_code, judgement.verdict) == (254, None)
    commands = re.findall(r"capsize (check \S+ --\w+ \S+)", judgement.error)
    assert {command.split()[-1]: invoke(shlex.split(command)) for command in commands} == codes


def test_a_broken_object_is_invalid_if_only_the_weaker_one_is_unknown(tmp_path: Path) -> None:
    judgement = judged(tmp_path, edn((0, "add", "2", "2"), (1, "read", "nil", "0"), (0, "add", "3", "3")))
    assert (judgement.word, judgement.model, judgement.exit_code) == ("INVALID", "counter", 1)
    [note] = [line for line in judgement.lines() if "g-counter" in line]
    command = re.findall(r"capsize (check \S+ --\w+ \S+)", note)
    assert [invoke(shlex.split(words)) for words in command] == [2]


def test_a_queue_in_capsizes_own_format_says_so_where_it_promises_no_order(tmp_path: Path) -> None:
    path = tmp_path / "queue.jsonl"
    operations = [Operation(0, "enqueue", None, number, 2 * number, 2 * number + 1, "ok") for number in (1, 2)]
    taken = Operation(1, "dequeue", None, None, 8, 9, "ok", 2)
    write_jsonl(History.of([*operations, taken]), path)
    assert analyze_path(path).word == "INVALID"
    write_jsonl(History.of([*operations, replace(taken, meta={"delivery": "at-least-once"})]), path)
    assert analyze_path(path).word == "VALID"


def test_operations_of_one_workload_alone_name_it(tmp_path: Path) -> None:
    text = edn((0, "broadcast", "0", "0"), (0, "broadcast", "1", "1"), (0, "read", "nil", "[0]"), final=1)
    judgement = judged(tmp_path, text)
    assert judgement.exit_code == 254
    assert judgement.error.endswith("--checker broadcast")
    assert judged(tmp_path, text, checker="broadcast").word == "INVALID"


def test_reads_of_balances_alone_suggest_the_bank(tmp_path: Path) -> None:
    judgement = judged(tmp_path, edn((0, "read", "nil", "{0 10, 1 -10}"), (1, "read", "nil", "{0 5, 1 5}")))
    assert judgement.exit_code == 254
    assert judgement.error.endswith("--checker bank")
    assert "bank" not in judged(tmp_path, edn((0, "read", "nil", "5"))).error


@pytest.mark.parametrize(
    ("operations", "model"),
    [
        (("aquire", "release"), "mutex has acquire, read, release"),
        (("inc", "read"), "counter has add, decr, incr, read"),
        (("enq", "dequeue"), "queue has dequeue, enqueue, read"),
    ],
)
def test_similar_names_suggest_the_model(operations: tuple[str, ...], model: str, tmp_path: Path) -> None:
    judgement = judged(tmp_path, edn(*((0, f, "1", "1") for f in operations)))
    assert judgement.error.endswith(f"; the model {model}")
    assert "=<OPERATION>" in judgement.error


@pytest.mark.parametrize("name", WORKLOADS)
def test_every_workload_refuses_a_history_with_other_operations(name: str, tmp_path: Path) -> None:
    judgement = judged(tmp_path, edn((0, "jump", "1", "1"), (1, "read", "nil", "1")), checker=name)
    assert judgement.exit_code in (254, 255), judgement
    assert "Traceback" not in judgement.error


def test_a_workload_that_does_not_exist_has_a_near_one(tmp_path: Path) -> None:
    judgement = judged(tmp_path, edn(*ADDED), checker="g-sett")
    assert judgement.error.startswith("--checker: unknown workload 'g-sett'; did you mean 'g-set'?")


def test_the_last_read_of_every_client_must_be_complete(tmp_path: Path) -> None:
    reads = ((1, "read", "nil", "[0]"), (0, "read", "nil", "[0 1]"))
    assert judged(tmp_path, edn(*ADDED, *reads, final=2), checker="g-set").word == "INVALID"
    assert judged(tmp_path, edn(*ADDED, *reads), checker="g-set").word == "INVALID"


def test_without_a_read_in_the_end_nothing_is_known_of_what_arrives(tmp_path: Path) -> None:
    judgement = judged(tmp_path, edn(ADDED[0], (1, "read", "nil", "[0]"), ADDED[1]), checker="g-set")
    assert judgement.word == "UNKNOWN"
    assert any(mentions(line, "no read", "after", "last write") for line in judgement.lines())


@pytest.mark.parametrize(
    ("workload", "first", "second", "word"),
    [
        ("g-set", "[5]", "[5 1]", "VALID"),  # 1 arrived between the two reads
        ("g-set", "[5 1]", "[5]", "INVALID"),  # 1 was there, and is lost
        ("g-set", "[1]", "[5 1]", "INVALID"),
        ("g-counter", "5", "6", "VALID"),
        ("g-counter", "6", "5", "INVALID"),
        ("pn-counter", "5", "6", "VALID"),
    ],
)
def test_an_unanswered_change_may_arrive_between_reads_without_a_mark(
    workload: str, first: str, second: str, word: str, tmp_path: Path
) -> None:
    lines = [
        "0 invoke add 5", "0 ok add 5", "0 invoke add 1", "1 invoke read nil", f"1 ok read {first}",
        "2 invoke read nil", f"2 ok read {second}", "0 info add 1",
    ]  # fmt: skip
    events = (line.split(" ", 3) for line in lines)
    text = "\n".join(f"{{:process {who} :type :{kind} :f :{f} :value {value}}}" for who, kind, f, value in events)
    assert judged(tmp_path, text, checker=workload).word == word
    marked = text.replace(":f :read", ":final? true :f :read")
    assert judged(tmp_path, marked, checker=workload).word == "INVALID"


def test_a_read_of_nil_after_a_write_has_a_hint_in_jepsens_files_only(tmp_path: Path) -> None:
    text = edn((0, "write", "1", "1"), (1, "read", "nil", "nil"), (1, "read", "nil", "1"))
    judgement = judged(tmp_path, text)
    assert judgement.word == "INVALID"
    assert any("Jepsen's registers accept it" in line for line in judgement.lines())
    stale = edn((0, "write", "1", "1"), (0, "write", "2", "2"), (1, "read", "nil", "1"))
    assert not any("Jepsen" in line for line in judged(tmp_path, stale).lines())
    operations = [Operation(0, "write", "x", 1, 0, 1, "ok"), Operation(1, "read", "x", None, 2, 3, "ok"),
                  Operation(1, "read", "x", None, 4, 5, "ok", 1)]  # fmt: skip
    write_jsonl(History.of(operations), tmp_path / "own.jsonl")
    assert not any("Jepsen" in line for line in analyze_path(tmp_path / "own.jsonl").lines())
