"""Small histories as Jepsen's tests record them, one operation an item, judged as `capsize check` does."""

from pathlib import Path
from typing import Any

import pytest
from mentions import mentions

from capsize.api.checking.path_result import analyze_path

READ = ":f :read, :value nil"


def edn(*operations: str) -> str:
    """Return the lines of operations `process f asked -> answered`, one after the other; `~` and `✗` as outcomes."""
    lines: list[str] = []
    for text in operations:
        asked, _, answered = text.partition(" -> ")
        process, f, value = asked.split(" ", 2)
        kind = {"~": "info", "✗": "fail"}.get(answered[:1], "ok")
        answered = answered if kind == "ok" else value
        more = ", :final? true" if f.endswith("!") else ""
        for type_, shown in (("invoke", value), (kind, answered)):
            lines.append(
                f"{{:type :{type_}, :f :{f.rstrip('!')}, :value {shown}, :process {process}, :time {len(lines)}{more}}}"
            )
    return "\n".join(lines) + "\n"


def judged(tmp_path: Path, operations: tuple[str, ...], **by: Any) -> str:
    """Return the verdict with the names of the anomalies, or the error."""
    path = tmp_path / "history.edn"
    path.write_text(edn(*operations), encoding="utf-8")
    judgement = analyze_path(path, **by)
    if judgement.verdict is None:
        return judgement.error
    return " ".join([judgement.word, *(anomaly.name for anomaly in judgement.verdict.anomalies)])


Expected = str | tuple[str, ...]


def is_expected(answer: str, expected: Expected) -> bool:
    """Return whether `answer` is the expected verdict, or an error with the expected facts."""
    return answer == expected if isinstance(expected, str) else mentions(answer, *expected)


@pytest.mark.parametrize(
    ("operations", "verdict"),
    [
        (("0 acquire nil -> {:client 1, :fence 5}", "0 release nil -> nil", "1 acquire nil -> {:client 2, :fence 6}"),
         "VALID"),
        (("0 acquire nil -> {:client 1, :fence 5}", "0 release nil -> nil", "1 acquire nil -> {:client 2, :fence 4}"),
         "INVALID stale-token"),
        (("0 acquire nil -> {:lock {:fencing-token 5}}", "0 release nil -> nil", "1 acquire nil -> {:token 5}"),
         "INVALID duplicate-token"),
        (('0 acquire nil -> ["n1" 5]', "0 release nil -> nil", '1 acquire nil -> ["n2" 4]'), "INVALID stale-token"),
        (('0 acquire nil -> "token=5"', "0 release nil -> nil", '1 acquire nil -> "token=4"'), "INVALID stale-token"),
        (('0 acquire nil -> "5"', "0 release nil -> nil", '1 acquire nil -> "6"'), "VALID"),
        (('0 acquire nil -> "n1"', "0 release nil -> nil"), ("acquire", "n1", "no fencing token")),
        (("0 acquire nil -> {:client 1}", "0 release nil -> nil"), ('{"client": 1}', "no fencing token")),
        (("0 acquire nil -> [1 5]", "0 release nil -> nil"), ("[1 5]", "no fencing token")),
        (("0 acquire nil -> nil", "0 release nil -> nil"), ("no acquire", "fencing token")),
    ],
)  # fmt: skip
def test_a_fencing_token_is_found_in_the_answer_or_the_history_is_refused(
    operations: tuple[str, ...], verdict: Expected, tmp_path: Path
) -> None:
    found = judged(tmp_path, operations, model="fenced-lock")
    assert is_expected(found, verdict)


SENT = ("0 send [[:send 11 1]] -> [[:send 11 [0 1]]]", "0 send [[:send 11 2]] -> [[:send 11 [1 2]]]")


@pytest.mark.parametrize(
    ("operations", "verdict"),
    [
        ((*SENT, "1 poll [[:poll]] -> [[:poll {11 [[0 1] [1 2]]}]]"), "VALID"),
        ((*SENT, "1 poll [[:poll]] -> [[:poll {11 [[1 2]]}]]"), "INVALID lost-element"),
        ((*SENT, "1 subscribe [11] -> [11]", "2 poll [[:poll]] -> ~", "1 poll [[:poll]] -> [[:poll {11 [[1 2]]}]]"),
         "VALID"),  # the poll that was never answered may have taken the other one
        ((*SENT, "0 send [[:send 11 3]] -> [[:send 11 [7 3]]]", "1 poll [[:poll]] -> [[:poll {11 [[0 1] [7 3]]}]]"),
         "INVALID lost-element"),
        ((*SENT, "0 send [[:send 11 3]] -> [[:send 11 [1 3]]]", "1 poll [[:poll]] -> [[:poll {11 [[0 1] [1 2]]}]]"),
         "INVALID reused-offset"),
        ((*SENT, "1 poll [[:poll]] -> [[:poll {11 [[0 1] [1 2] [2 1]]}]]"), "INVALID duplicate-element"),
        ((*SENT, "1 poll [[:poll]] -> [[:poll {11 [[1 2] [0 1]]}]]"), "INVALID out-of-order"),
        ((*SENT, "1 poll [[:poll]] -> [[:poll {11 [[0 1] [1 2] [2 9]]}]]"), "INVALID garbage-read"),
        ((*SENT, "0 send [[:send 11 3]] -> ✗", "1 poll [[:poll]] -> [[:poll {11 [[0 1] [1 2] [2 3]]}]]"),
         "INVALID dirty-read"),
        ((*SENT, "0 send [[:send 11 3]] -> ~", "1 poll [[:poll]] -> [[:poll {11 [[0 1] [1 2] [2 3]]}]]"), "VALID"),
        ((*SENT, "1 assign [11] -> [11]", "1 poll [[:poll]] -> [[:poll {11 [[0 1] [1 2]]}]]",
          "1 poll [[:poll]] -> [[:poll {11 [[1 2]]}]]"), "INVALID out-of-order"),
        ((*SENT, "1 subscribe [11] -> [11]", "1 poll [[:poll]] -> [[:poll {11 [[0 1] [1 2]]}]]",
          "1 poll [[:poll]] -> [[:poll {11 [[1 2]]}]]"), "VALID"),  # the log was another client's in the meantime
        (("0 txn [[:send 11 1] [:poll] [:send 12 1]] -> [[:send 11 [0 1]] [:poll {}] [:send 12 [nil 1]]]",
          "1 crash nil -> ~", "2 txn [[:poll]] -> [[:poll {11 [[0 1]], 12 [[4 1]]}]]", "3 assign [11] -> [11]",
          "0 send [[:send 11 2]] -> [[:send 11 2]]"), "VALID"),
        (("0 subscribe [11] -> [11]", "0 txn [[:send 11 1] [:poll]] -> [[:send 11 [0 1]] [:poll {11 [[0 2]]}]]"),
         "INVALID reused-offset garbage-read"),
        ((*SENT, "1 poll [[:poll]] -> [[:poll {}]]"), "UNKNOWN"),
        ((*SENT, "1 poll [[:poll]] -> [[:poll {11 [1 2]}]]"), "history.edn: process 1, "),
        ((*SENT, "1 txn [[:peek 11 nil]] -> [[:peek 11 1]]"), "[peek 11 1] in a txn; expected [:send key message]"),
    ],
)  # fmt: skip
def test_logs_are_judged_in_the_form_of_jepsens_kafka_tests(
    operations: tuple[str, ...], verdict: str, tmp_path: Path
) -> None:
    found = judged(tmp_path, operations, checker="capsize.workloads.log:Logs")
    assert found == verdict or (verdict in found and "VALID" not in verdict)


@pytest.mark.parametrize(
    ("operations", "verdict"),
    [
        (("0 read nil -> {a 10, b 10}", "1 transfer {:from a, :to b, :amount 2} -> {:from a, :to b, :amount 2}",
          "0 read nil -> {b 12, a 8}"), "VALID"),
        (("0 read nil -> {:a 10, :b 10}", "1 transfer {:from :a, :to :b, :amount 2} -> nil",
          "0 read nil -> {:a 8, :b 10}"), "INVALID wrong-total"),
        (('0 read nil -> {:balances {"a" 10 "b" 10}}', "1 transfer nil -> nil", '0 read nil -> {:balances {"a" 10}}'),
         "INVALID wrong-total"),
        (("0 read nil -> ({:id 0 :balance 10} {:id 1 :balance 2})", "1 transfer nil -> nil",
          "0 read nil -> ({:id 0 :balance 13} {:id 1 :balance -1})"), "INVALID negative-balance"),
        (("0 read nil -> ~", "1 transfer nil -> ✗"), "UNKNOWN"),
        (('0 read nil -> "ten"', "1 transfer nil -> nil"), ("read", "accounts", "ten", "expected a number")),
    ],
)  # fmt: skip
def test_banks_are_judged_in_the_forms_of_jepsens_tests(
    operations: tuple[str, ...], verdict: Expected, tmp_path: Path
) -> None:
    found = judged(tmp_path, operations)
    assert is_expected(found, verdict)


@pytest.mark.parametrize(
    ("model", "operations", "verdict"),
    [
        ("set", ("0 add 1 -> 1", "0 read nil -> #{1}"), "VALID"),
        ("set", ("0 add 1 -> 1", "0 read nil -> nil"), "INVALID lost-element"),
        ("set", ("0 add 1 -> 1", '0 read nil -> "#{1}"'), ("read", 'text "#{1}"', "expected a list")),
        ("queue", ("0 enqueue 1 -> 1", "0 read nil -> 1"), ("read", "1", "expected a list")),
        ("at-least-once-queue", ("0 enqueue 1 -> 1", "0 read nil -> true"), ("read", "true", "expected")),
        ("list", ("0 append 1 -> 1", '0 read nil -> "1"'), ("read", 'text "1"', "expected a list")),
        ("counter", ("0 add 1 -> 1", "0 read nil -> 1"), "VALID"),
        ("counter", ("0 add 1 -> 1", '0 read nil -> "1"'), ("read", 'text "1"', "expected a number")),
        ("counter", ("0 add 1.5 -> 1.5", "0 read nil -> 1"), ("add", "1.5", "whole number")),
    ],
)  # fmt: skip
def test_an_answer_of_another_type_is_no_empty_one(
    model: str, operations: tuple[str, ...], verdict: Expected, tmp_path: Path
) -> None:
    found = judged(tmp_path, operations, model=model)
    assert is_expected(found, verdict)


@pytest.mark.parametrize(
    ("operations", "verdict"),
    [
        (("0 add 1 -> 1", "1 read nil -> []", "0 read! nil -> [1]"), "VALID"),  # only what is marked is final
        (("0 add 1 -> 1", "1 read nil -> [1]", "0 read! nil -> []"), "INVALID lost-element"),
        (("0 add 1 -> 1", "1 read nil -> []", "0 read nil -> [1]"), "INVALID lost-element"),  # no marks: all last ones
        (("0 add 1 -> 1", "0 read nil -> [1]", "0 add 2 -> 2"), "UNKNOWN"),
    ],
)
def test_the_last_reads_of_a_set_are_those_that_are_marked_as_final(
    operations: tuple[str, ...], verdict: str, tmp_path: Path
) -> None:
    assert judged(tmp_path, operations, checker="g-set") == verdict
