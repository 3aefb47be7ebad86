"""Small histories as Jepsen's users have them, each with its verdict: read in bulk and line by line alike."""

from collections.abc import Callable
from pathlib import Path

import pytest

from capsize.api.checking.path_result import analyze_path
from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.formats import read_history
from capsize.history.formats.jepsen import edn

Read = Callable[..., History]


def lines(*events: str) -> str:
    """Return a history of events `process type f value …`, one a nanosecond."""
    found: list[str] = []
    for number, event in enumerate(events):
        process, kind, f, value = event.split(" ", 3)
        value, _, more = value.partition(" | ")
        found.append(
            f"{{:type :{kind}, :f :{f}, :value {value}, :process {process}, :time {number}{more and ', '}{more}}}"
        )
    return "\n".join(found) + "\n"


@pytest.fixture
def read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Read:
    """Return what reads a text both ways, and compares them."""

    def both(*events: str) -> History:
        path = tmp_path / "history.edn"
        path.write_text(events[0] if len(events) == 1 else lines(*events))
        quick = read_history(path, "edn")
        with monkeypatch.context() as patch:
            patch.setattr(edn, "read_columns", lambda *_: None)
            slow = read_history(path, "edn")
        assert list(quick) == list(slow)
        assert list(quick.faults) == list(slow.faults)
        return quick

    return both


def word(history: History, model: str = "") -> str:
    judged = analyze_path(Path(history.source), model=model, format="edn")
    return judged.error or judged.word


def letters(text: str) -> str:
    """Return a text without spaces, commas and the quotes around all of it."""
    return "".join(text.strip('"').replace(",", "").split())


WRITTEN = ("0 invoke write 1", "0 ok write 1")
ADDED = ("0 invoke add 5", "0 ok add 5")
QUEUED = ("0 invoke enqueue 1", "0 ok enqueue 1", "0 invoke enqueue 2", "0 ok enqueue 2")


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", ["client-b", ":client-b", '"client-b"', '"nemesis"', "nemesis", ":nemesis-1", ":n1/c2"]
)
def test_a_client_with_a_name_is_judged(read: Read, name: str) -> None:
    for seen, verdict in (("77", "INVALID"), ("1", "VALID")):
        history = read(*WRITTEN, f"{name} invoke read nil", f"{name} ok read {seen}")
        assert [op.process for op in history] == [0, 1]
        assert word(history) == verdict


def test_clients_with_names_are_told_apart_and_never_take_the_number_of_another(read: Read) -> None:
    history = read(
        "a invoke write 1", "b invoke write 2", "1 invoke write 3", "a ok write 1", "1 ok write 3", "b ok write 2"
    )
    assert [(op.process, op.value) for op in history] == [(2, 1), (3, 2), (1, 3)]


def test_only_nemesis_is_the_nemesis_and_whoever_reports_without_being_asked(read: Read) -> None:
    faults = [f"{name} info {f} nil" for name in (":nemesis", ":nemesis-1", '"nemesis"') for f in ("kill", "kill")]
    history = read(*WRITTEN, *faults, "1 invoke read nil", "1 ok read 1")
    assert [op.f for op in history] == ["write", "read"]
    assert [fault["f"] for fault in history.faults if fault["value"]["phase"] == "inject"] == ["kill"] * 3


@pytest.mark.parametrize(
    ("events", "line", "says"),
    [
        (["client-b info write 5", *WRITTEN], 1, "client-b completes write .*none open"),
        (["client-b info look 5", "client-b invoke read nil"], 1, "client-b completes look .*none open"),
        (["b invoke write 5", "b invoke write 5"], 2, "process b invokes 'write' .*'write' is open"),
        (["b invoke write 5", "b info write 5", "b invoke write 5"], 3, "process b invokes 'write' after its 'info'"),
        (["nil invoke write 5", "nil ok write 5"], 1, "without :process"),
        (["1.5 invoke write 5", "1.5 ok write 5"], 1, r"process .*1\.5.*integer or a name"),
        (["[1] invoke write 5", *WRITTEN], 1, "expected an integer or a name"),
        (["0 invoke write 5", "0 ok write false"], 2, "write 5 .*false.*expected the value"),
        (["0 invoke put \"a\"", "0 ok put 17"], 2, "put a .*17.*expected the value"),
        (["0 invoke cas [1 2]", "0 ok cas 2"], 2, r"cas \[1 2\] .* 2.*\[old new\].*true or false"),
        ([*ADDED, "0 invoke contains 5", "0 ok contains 5"], 4, "contains 5 .* 5.*true or false"),
        ([*QUEUED, "0 invoke drain nil", "0 ok drain 2"], 6, "drain .*2.*expected a list"),
        (["0 invoke cas {:a 1, :b 2}", "0 ok cas nil"], 1, r"expected \[old new\]"),
        (["0 invoke read [1 nil]", "0 ok read [2 7]"], 2, "key 2.*expected 1"),
        (["0 invoke write #object[Foo 0x1 \"x\"]", "0 ok write nil"], 1, "has no value to compare"),
        (["0 invoke write #:a 5", "0 ok write nil"], 1, "#:a without its map"),
        (["0 invoke write 1 | #:a 5", "0 ok write 1"], 1, "a map with a key but no value"),
        (["0 invoke write 08", "0 ok write 08"], 1, "'08' is not a number"),
        (["0 invoke write #a{:x 1}", "0 ok write #b{:x 1}"], 2, "one value stands as #a and as #b"),
        (["0 invoke write #{:a \"a\"}", "0 ok write nil"], 1, "with 'a' in it twice"),
        (["0 invoke write 1 | :time 1", "0 ok write 1"], 1, "a map with :time twice"),
    ],
)  # fmt: skip
def test_what_is_not_understood_is_refused_with_its_line(
    read: Read, tmp_path: Path, events: list[str], line: int, says: str
) -> None:
    with pytest.raises(HistoryError, match=says) as caught:
        read(*events)
    assert caught.value.where == f"{tmp_path / 'history.edn'}:{line}"


def test_a_process_on_some_lines_only_is_refused(read: Read) -> None:
    text = "{:type :invoke, :f :write, :value 1}\n{:type :ok, :f :write, :value 1}\n"
    assert [op.process for op in read(text)] == [0]
    with pytest.raises(HistoryError, match=r":3: .*:process.*line 1 has none.*expected"):
        read(text + lines("1 invoke read nil", "1 ok read 1"))


@pytest.mark.parametrize(
    ("events", "verdict"),
    [
        (["0 invoke write 1", "0 ok write 101", "1 invoke read nil", "1 ok read 101"], "VALID"),
        (["0 invoke write 1", "0 ok write 101", "1 invoke read nil", "1 ok read 1"], "INVALID"),
        (["0 invoke write nil", "0 ok write 7", "1 invoke read nil", "1 ok read 7"], "VALID"),
        (["0 invoke write 1", "0 ok write nil", "1 invoke read nil", "1 ok read 1"], "VALID"),
        (["0 invoke write 5", "0 ok write true", "1 invoke read nil", "1 ok read 5"], "VALID"),
        (["0 invoke write 5", "0 ok write \"OK\"", "1 invoke read nil", "1 ok read 5"], "VALID"),
        (["0 invoke write 1", "0 fail write 101", "1 invoke read nil", "1 ok read 101"], "INVALID"),
        (["0 invoke write 1", "0 info write :timeout", "1 invoke read nil", "1 ok read 1"], "VALID"),
        (["0 invoke enqueue :a", "0 ok enqueue :b", "1 invoke dequeue nil", "1 ok dequeue :b"], "VALID"),
        (["0 invoke enqueue 1", "0 ok enqueue 9", "1 invoke dequeue nil", "1 ok dequeue 1"], "INVALID"),
        (["0 invoke add 1", "0 ok add 101", "1 invoke read nil", "1 ok read [101]"], "VALID"),
        (["0 invoke add 1", "0 ok add 101", "1 invoke read nil", "1 ok read #{1}"], "INVALID"),
        (["0 invoke add 5", "0 ok add true", "1 invoke read nil", "1 ok read #{5}"], "VALID"),
        ([*ADDED, "0 invoke add 5", "0 ok add 10", "0 invoke read nil", "0 ok read 10"], "VALID"),
        (["0 invoke append 1", "0 ok append 11", "1 invoke read nil", "1 ok read [11]"], "VALID"),
        ([*WRITTEN, "0 invoke cas [1 2]", "0 ok cas false", "1 invoke read nil", "1 ok read 1"], "INVALID"),
        ([*WRITTEN, "0 invoke cas [3 2]", "0 ok cas false", "1 invoke read nil", "1 ok read 1"], "VALID"),
        ([*WRITTEN, "0 invoke cas [3 2]", "0 ok cas [1 2]", "1 invoke read nil", "1 ok read 2"], "VALID"),
        ([*WRITTEN, "0 invoke cas {:old 1, :new 2}", "0 ok cas true", "1 invoke read nil", "1 ok read 2"], "VALID"),
        ([*WRITTEN, "0 invoke cas [1 2]", "0 ok cas true", "1 invoke read nil", "1 ok read 1"], "INVALID"),
    ],
)  # fmt: skip
def test_the_value_on_the_ok_line_counts(read: Read, events: list[str], verdict: str) -> None:
    assert word(read(*events)) == verdict


@pytest.mark.parametrize(
    ("written", "seen", "verdict"),
    [
        ("{:a 1, :b 2}", "{:b 2, :a 1}", "VALID"),
        ("{:a 1, :b 2}", "{:b 1, :a 2}", "INVALID"),
        ("{:a {:x 1, :y #{3 1 2}}}", "{:a {:y #{1 2 3}, :x 1}}", "VALID"),
        ("#app.Account{:id 1, :name \"é\"}", "#app.Account{:name \"é\", :id 1}", "VALID"),
        ("#:a{:b 1, :_/c 2}", "{:c 2, :a/b 1}", "VALID"),
        ("[{:a 1, 2 3} :x]", "({2 3, :a 1} :x)", "VALID"),
        ("#{1 2.5 \"x\"}", "#{\"x\" 2.5 1}", "VALID"),
        ("[1 2]", "[2 1]", "INVALID"),
        ("1", "1.0", "VALID"),
        ("1", "1N", "VALID"),
        ("31", "0x1F", "VALID"),
        ("1", "true", "INVALID"),
        ("1", "\"1\"", "INVALID"),
        ("1/3", "2/6", "VALID"),
        ("1/3", "0.3333333333333333", "INVALID"),
        ("0.1M", "0.10M", "VALID"),
        ("1.00000000000000000001M", "1.0M", "INVALID"),
        ("##NaN", "##NaN", "VALID"),
        ("##Inf", "##-Inf", "INVALID"),
        ("^{:line 3} [1]", "[1 #_ 2]", "VALID"),
        ("#inst \"2026-01-02\"", "#inst \"2026-01-02T00:00:00.000-00:00\"", "VALID"),
        ("#uuid \"0000000A-0000-0000-0000-000000000000\"", "#uuid \"0000000a-0000-0000-0000-000000000000\"", "VALID"),
    ],
)  # fmt: skip
def test_values_are_equal_as_in_clojure(read: Read, written: str, seen: str, verdict: str) -> None:
    events = (f"0 invoke write {written}", f"0 ok write {written}", "1 invoke read nil", f"1 ok read {seen}")
    assert word(read(*events)) == verdict


@pytest.mark.parametrize(
    "error",
    [
        '#object[java.net.SocketTimeoutException 0x1f2e3d "Read timed out"]',
        "#:cognitect.anomalies{:category :cognitect.anomalies/unavailable}",
        '#error {:cause "x" :via [{:type java.lang.Exception :at [foo.bar$fn__12 invoke "a.clj" 12]}]}',
        "#<SocketTimeoutException java.net.SocketTimeoutException: Read timed out>",
        '[:timeout #"a+" \\a \\newline 1/2 0x1F 2r101 ##NaN 1a2b #foo/bar baz #\'user/x]',
        '"two\nlines, :type :ok"',
        "{:a 1, :type :ok, :value 3}",
        "{:odd}",
    ],
)
@pytest.mark.parametrize("key", [":error", ":debug"])
def test_what_nobody_compares_may_be_any_text(read: Read, error: str, key: str) -> None:
    history = read("0 invoke write 1", f"0 info write 1 | {key} {error}", "1 invoke read nil", "1 ok read 1")
    assert [(op.f, op.value, op.outcome, op.result) for op in history] == [
        ("write", 1, "info", None),
        ("read", None, "ok", 1),
    ]
    if key == ":error":
        assert history[0].error is not None
        assert letters(history[0].error) == letters(error)


@pytest.mark.parametrize(
    ("events", "verdict"),
    [
        ([*ADDED, "1 invoke contains [5 nil]", "1 ok contains [5 true]"], "VALID"),
        ([*ADDED, "1 invoke contains [5 nil]", "1 ok contains [5 false]"], "INVALID"),
        ([*ADDED, "1 invoke contains 5", "1 ok contains true"], "VALID"),
        (["0 invoke add [3 5]", "0 ok add [3 5]", "1 invoke contains [3 5]", "1 ok contains [3 true]"], "VALID"),
        (["0 invoke add [3 5]", "0 ok add [3 5]", "1 invoke contains [4 5]", "1 ok contains [4 true]"], "INVALID"),
        (["0 invoke write [:k 1]", "0 ok write [:k 1]", "0 invoke cas [:k 1 2]", "0 ok cas [:k 1 2]"], "VALID"),
        (["0 invoke write [:k 1]", "0 ok write [:k 1]", "0 invoke cas [:k 3 2]", "0 ok cas [:k 3 2]"], "INVALID"),
        (["0 invoke acquire [:a nil]", "0 ok acquire [:a nil]", "1 invoke acquire [:b nil]", "1 ok acquire [:b nil]"],
         "VALID"),
        (["0 invoke write [7 [nil 3]]", "0 ok write [7 [5 3]]", "1 invoke read [7 [nil nil]]", "1 ok read [7 [5 3]]",
          "0 invoke cas [7 [nil [3 4]]]", "0 ok cas [7 [6 [3 4]]]"], "VALID"),
        (["0 invoke write [nil 3]", "0 ok write [5 3]", "1 invoke read [nil nil]", "1 ok read [4 2]"], "INVALID"),
    ],
)  # fmt: skip
def test_keys_versions_and_elements_are_found_in_the_value(read: Read, events: list[str], verdict: str) -> None:
    history = read(*events)
    found = word(history)
    assert found == verdict or (verdict == "VALID" and found == "UNKNOWN")  # without a read nothing is proven


@pytest.mark.parametrize(
    ("events", "verdict"),
    [
        ([*QUEUED, "1 invoke drain nil", "1 ok drain [1 2]"], "VALID"),
        ([*QUEUED, "1 invoke drain nil", "1 ok drain [2 1]"], "INVALID"),
        ([*QUEUED, "1 invoke drain nil", "1 ok drain [1]"], "INVALID"),
        ([*QUEUED, "1 invoke drain nil", "1 ok drain [1 2 3]"], "INVALID"),
        ([*QUEUED, "1 invoke drain nil", "2 invoke drain nil", "1 ok drain [2]", "2 ok drain [1]"], "VALID"),
        ([*QUEUED, "1 invoke drain nil", "2 invoke drain nil", "1 ok drain []", "2 ok drain [1]"], "INVALID"),
        ([*QUEUED, "1 invoke drain nil", "1 info drain nil", "2 invoke dequeue nil", "2 ok dequeue nil"], "UNKNOWN"),
        ([*QUEUED, "1 invoke drain nil", "1 fail drain nil", "2 invoke dequeue nil", "2 ok dequeue nil"], "INVALID"),
    ],
)
def test_a_drain_dequeues_all_that_is_left(read: Read, events: list[str], verdict: str) -> None:
    history = read(*events)
    assert {op.f for op in history} <= {"enqueue", "dequeue", "read"}
    assert word(history, "queue") == verdict


@pytest.mark.parametrize(
    ("events", "verdict"),
    [
        (["1 invoke drain nil", "1 ok drain [2 1]"], "VALID"),
        (["1 invoke drain nil", "1 ok drain [1 2 1]"], "VALID"),
        (["1 invoke drain nil", "1 ok drain [1]"], "INVALID"),
        (["1 invoke drain nil", "2 invoke drain nil", "1 ok drain []", "2 ok drain [2 1]"], "VALID"),
        (["1 invoke drain nil", "2 invoke drain nil", "1 ok drain []", "2 ok drain [1]"], "INVALID"),
        (["1 invoke drain nil", "1 ok drain [1]", "1 invoke drain nil", "1 ok drain [2]"], "INVALID"),
        (["3 invoke dequeue nil", "3 info dequeue nil", "1 invoke drain nil", "1 ok drain [1]"], "VALID"),
        (["3 invoke dequeue nil", "3 info dequeue nil", "1 invoke drain nil", "1 ok drain []"], "INVALID"),
        (["3 invoke dequeue nil", "3 info dequeue nil", "1 invoke drain nil", "2 invoke drain nil",
          "1 ok drain []", "2 ok drain []"], "INVALID"),
        (["1 invoke dequeue nil", "1 ok dequeue nil", "1 invoke dequeue nil", "1 ok dequeue 2"], "VALID"),
    ],
)  # fmt: skip
def test_a_drain_shows_what_a_queue_that_delivers_at_least_once_has_lost(
    read: Read, events: list[str], verdict: str
) -> None:
    assert word(read(*QUEUED, *events), "at-least-once-queue") == verdict


@pytest.mark.parametrize(("asked", "answered"), [("5", '[5 ["5_1" "5_0"]]'), ("{:x nil}", "{:x 1}")])
def test_a_read_with_an_argument_is_no_read_of_a_register(read: Read, asked: str, answered: str) -> None:
    with pytest.raises(HistoryError, match=r"^\S+:4: read .* answered .*expected .*asks for nothing"):
        read(*WRITTEN, f"1 invoke read {asked}", f"1 ok read {answered}")


def test_a_read_may_be_asked_with_a_value_as_knossos_does(read: Read) -> None:
    asked = "0 invoke write 5", "0 ok write 5", "1 invoke read 5"
    assert word(read(*asked, "1 ok read 5")) == "VALID"
    assert word(read(*asked, "1 ok read 6")) == "INVALID"


def test_other_names_and_notations_count_on_every_line(read: Read) -> None:
    assert read(*WRITTEN, "1 invoke read nil", "1 ok read nil | :output #{2}")[1].result == (2,)
    assert read(lines(*WRITTEN).replace(":time 1", ":time 1e3"))[0].return_ns == 1000


def test_final_reads_are_marked_as_such(read: Read) -> None:
    history = read(*WRITTEN, "1 invoke read nil | :final? true", "1 ok read 1 | :final? true")
    assert [op.meta.get("final") for op in history] == [None, True]


def test_operations_may_be_commented_out(read: Read) -> None:
    text = lines(*WRITTEN)
    assert len(read(text + "#_ " + lines("1 invoke read nil"))) == 1


@pytest.mark.parametrize("value", ["5", "[1]", "nil"])
def test_a_cas_of_anything_but_two_values_is_refused(read: Read, value: str) -> None:
    assert "expected [old new]" in word(read(*WRITTEN, f"0 invoke cas {value}", f"0 ok cas {value}"))
