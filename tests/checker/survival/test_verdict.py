"""From constructed stages to the verdict: its anomaly, its doubts, and what it says was not checked."""

import pytest
from recorded_stages import (
    CATCH_UP_S,
    GET,
    NODES,
    OWN,
    SILENT,
    UNUSED,
    ask,
    at,
    history_of,
    lasting,
    outcome,
    step,
    verdict_of,
)

from capsize.checker.linearizability import check_linearizable
from capsize.checker.linearizability.outcome import Exhausted, Suspect
from capsize.checker.spec.model import model_of
from capsize.checker.survival.by_model import ModelOfRun, Role
from capsize.checker.survival.rules import QueryRule
from capsize.checker.survival.stages import Refusal
from capsize.checker.survival.verdict import NO_SECOND_LEADER, blame_steps, check_survival
from capsize.history.columns import History
from capsize.history.verdict import Axis
from capsize.spec import ANY, Spec, any_order, command, including, query

GONE = Refusal("404")
START, NO_SNAPSHOT = step("start", at(0, {0: 0})), step("snapshot", skipped="no hook")
DECLARED = {"get": QueryRule(compare=("*",)), "own": QueryRule(local=True, compare=("*",))}


def load(answers, **more):
    return step("load", at(0, answers, **more), queries=["get"])


def clone(*values):
    rounds = (at(70 * number, {7: value}) for number, value in enumerate(values))
    return step("control", *rounds, twins=[{"of": 0, "key": 7, "watch_s": 70}])


def reasons(verdict):
    return " ".join(reason for finding in verdict.axes.values() for reason in finding.because)


def test_a_survived_step_is_listed_and_a_skipped_one_has_its_reason():
    verdict = verdict_of(
        START, load({0: 5, UNUSED: 0}), lasting("restart", 0, {0: 5, UNUSED: 0}), NO_SNAPSHOT, unused=UNUSED
    )
    unchecked = {"the state after a snapshot": "no hook", "that the nodes agree": NO_SECOND_LEADER}
    assert verdict.valid is True
    assert verdict.figures == {
        "queries": 1,
        "nodes": 0,
        "on_these_nodes": 1,
        "survived": ["load", "restart"],
        "ignored": {},
        "unchecked": unchecked,
    }


def test_steps_that_the_run_never_reached_are_not_checked():
    assert list(verdict_of(load({0: 5, OWN: 5})).figures["unchecked"]) == ["the state after further steps"]


def test_a_run_that_never_compared_its_nodes_is_not_valid():
    def verdict(**facts):
        return check_survival(
            History.from_events([{"process": "nemesis", "type": "info", "f": "state-step", "value": facts}])
        )

    assert check_survival(History.from_events([])) is None
    assert verdict(step="start").valid == "unknown"
    assert "the run ended before" in reasons(verdict(step="start"))
    assert "it had stalled" in reasons(verdict(step="load", skipped="it had stalled"))


def test_comparing_empty_objects_proves_nothing():
    empty = verdict_of(START, load({0: 0}), lasting("restart", 0, {0: 0}), NO_SNAPSHOT)
    assert (empty.axes[Axis.COVERAGE].valid, empty.figures["survived"]) == ("unknown", [])
    later = verdict_of(START, load({0: 0}), lasting("restart", 0, {0: 0}), NO_SNAPSHOT, lasting("commands", 0, {0: 5}))
    assert (later.valid, later.figures["survived"]) == (True, ["commands"])
    assert list(later.figures["unchecked"])[:2] == ["the state after a snapshot", "the state after a restart"]


@pytest.mark.parametrize(
    ("end", "axis"), [("done", Axis.SAFETY), ("interrupted done", Axis.COVERAGE), ("", Axis.COVERAGE)]
)
def test_missing_answers_are_a_doubt_unless_the_run_was_cut_short(end, axis):
    verdict = verdict_of(load({0: 5}), step("restart", at(0, {})), end=end)
    assert ({name: each.valid for name, each in verdict.axes.items()}, verdict.figures["survived"]) == (
        {axis: "unknown"},
        ["load"],
    )


@pytest.mark.parametrize(
    ("old", "later", "words"),
    [
        (
            {"x": 5},
            [lasting("restart", 5, {0: {"x": 0}})],
            ["get.x changed", "the run ended before", 'ignore=["x"]', 'compare=["x"]'],
        ),
        (5, [lasting("restart", 5, {0: 0}), clone(0, 0)], ["could not tell", 'compare=["*"]', "leave that part out"]),
        ([1, 2], [lasting("restart", 5, {0: [2, 1]})], ["the order of get", "may not matter", "ordered=True"]),
        ([], [lasting("restart", 5, {0: ([], [], None)})], ["between the nodes", "always return the same"]),
        (5, [lasting("restart", CATCH_UP_S, {0: GONE})], ["404", "with `ok`"]),
        (5, [lasting("restart", 1, {0: 0})], ["get did not settle", "`ignore`"]),
        (5, [step("restart", at(0, {}, errors={"n1": "refused"}))], ["no node answered get() of key 0", "n1: refused"]),
        (5, [lasting("restart", CATCH_UP_S, {0: 5, OWN: (1, 1, 2)}, (9, 9, 8))], ["own", "applied_index"]),
    ],
)
def test_a_doubt_says_what_would_settle_it(old, later, words):
    verdict = verdict_of(load({0: old}), *later)
    assert (verdict.valid, verdict.figures["survived"]) == ("unknown", ["load"])
    assert [each for each in words if each not in reasons(verdict)] == []


def test_a_difference_is_a_doubt_even_if_the_run_was_cut_short():
    assert Axis.SAFETY in verdict_of(load({0: 5}), lasting("restart", 1, {0: 0}), end="").axes


def test_trouble_of_the_machine_is_named_as_the_reason_for_a_doubt():
    diverged, lines = lasting("load", CATCH_UP_S, {0: (1, 1, 2)}, None), [("stood-still", {"for_s": 5.0})]
    assert outcome(diverged) == "state-diverged"
    assert outcome(diverged, lines=lines) == "unknown"
    assert "applied_index" not in reasons(verdict_of(diverged, lines=lines))


def test_an_unexplained_answer_gets_no_advice_to_ignore_it():
    assert "`ignore`" not in reasons(verdict_of(load({OWN: 5}, unexplained={OWN: ["n1"]})))


def test_an_exempt_change_is_listed_and_its_step_is_survived():
    verdict = verdict_of(load({0: 5}), lasting("restart", 5, {0: 0}), clone(5, 0))
    assert (verdict.valid, verdict.figures["survived"]) == (True, ["load", "restart"])
    assert verdict.figures["ignored"] == {"get": "changes by itself"}
    assert outcome(step("start", at(0, {0: ([1], [2])})), load({0: ([1, 5], [2, 5])})) == "each node has its own"


def test_a_change_that_a_late_command_explains_leaves_its_step_unchecked():
    again = lasting("leader-change", 5, {7: 5}, repeat=True)
    verdict = verdict_of(load({0: 5}), lasting("leader-change", 5, {0: 6}), clone(5, 5), again, uncertain=[0])
    assert (verdict.valid, verdict.figures["survived"]) == (True, ["load"])
    assert "the state after a change of leader" in verdict.figures["unchecked"]


@pytest.mark.parametrize(
    ("answers", "more", "unchecked"),
    [
        ({0: 5, OWN: 5}, {"errors": {"n3": "not the leader"}}, []),
        ({0: (5, 5, SILENT)}, {"errors": {"n3": "timeout"}}, ["that the nodes agree"]),
        ({0: 5, OWN: (5, 5, SILENT)}, {"errors": {"n3": "timeout"}}, ["the state of n3"]),
        ({0: (5,)}, {}, ["that the nodes agree"]),
        ({0: GONE, OWN: 5}, {}, ["the query get"]),
        ({0: 5, OWN: 5}, {"undecided": [0]}, ["the local answers of some objects"]),
    ],
)
def test_what_a_stage_could_not_compare_is_named(answers, more, unchecked):
    assert list(verdict_of(load(answers, **more), NO_SNAPSHOT).figures["unchecked"])[1:] == unchecked


@pytest.mark.parametrize(
    "steps",
    [
        [step("load", at(0, {0: 5}), by_scenarios=["leader-change", "restart", "snapshot"])],
        [
            load({0: 5, OWN: 5}),
            lasting("commands", 0, {0: 5, OWN: 6}, snapshots=NODES),
            lasting("snapshot-restart", 0, {0: 5, OWN: 6}),
        ],
    ],
)
def test_nothing_is_missing_if_the_scenarios_or_a_filled_log_replaced_a_step(steps):
    assert verdict_of(START, *steps).figures["unchecked"] == {}


def test_the_given_rules_replace_the_recorded_ones():
    history = history_of(lasting("load", 5, {0: ({"x": 1, "y": 1}, {"x": 2, "y": 1})}))
    assert check_survival(history).valid is False
    assert check_survival(history, {"get": QueryRule(ignore=("x",))}).figures["ignored"] == {"get.x": "declared"}
    assert check_survival(history, {"get": QueryRule(has_body=True)}).valid is False
    modelled = history_of(lasting("load", 5, {0: (1, 2)}), rules={"get": QueryRule(has_body=True)})
    assert (check_survival(modelled).valid, check_survival(modelled, {"get": QueryRule()}).valid) == (True, False)


# -- the anomaly ------------------------------------------------------------------------------------------------------
def anomaly_of(old, new, start=None, name="restart", **settings):
    steps = step("start", at(0, start or {})), load(old), lasting(name, CATCH_UP_S, new, nodes=list(NODES))
    (anomaly,) = verdict_of(*steps, **{"rules": DECLARED, **settings}).anomalies
    return anomaly


@pytest.mark.parametrize(
    ("old", "new", "headline", "last_event"),
    [
        ({"x": 1}, {"x": 2}, "A restart changed x in get() from 1 to 2.", "get() → x: 2"),
        (1, 2, "A restart changed the answer to get() from 1 to 2.", "get() → 2"),
        ({"x": 1, "y": 1}, {"y": 1}, "A restart changed x in get() from 1 to missing.", "get() → x: missing"),
        ({"x": [1, 2]}, {"x": [1]}, "A restart removed 2 from x in get().", "get() → x lacks 2"),
        ({"x": [1]}, {"x": [1, 2]}, "A restart added 2 to x in get().", "get() → x has 2"),
        (1, (1, 1, 2), "After a restart, the answer to get() is 2 on n3, but 1 on n1 and n2.", "get() → 2"),
        (
            [1, 2],
            ([1, 2], [1, 2], [1]),
            "After a restart, the answer to get() lacks 2 on n3, but not on n1 and n2.",
            "get() → lacks 2",
        ),
        (
            [1],
            ([1], [1], [1, 2]),
            "After a restart, the answer to get() has 2 on n3, but not on n1 and n2.",
            "get() → has 2",
        ),
    ],
)
def test_the_anomaly_says_what_differs(old, new, headline, last_event):
    anomaly = anomaly_of({0: old}, {0: new})
    assert (anomaly.because[0], anomaly.events[-1]["ev"]) == (headline, last_event)
    assert anomaly.name == ("state-diverged" if isinstance(new, tuple) else "state-changed")
    assert [each["shown_as"] for each in anomaly.events].count("context") == len(NODES)
    assert any("ignore=" in each for each in anomaly.because) == isinstance(old, dict)
    assert not any(each.startswith("In ") or "upgraded" in each for each in anomaly.because)


@pytest.mark.parametrize(
    ("new", "lost", "words"),
    [
        ({0: {"x": 0}, OWN: 0}, [0], "A restart lost a whole object"),
        ({0: GONE, OWN: 0}, [0], "A restart lost a whole object"),
        ({0: {"x": 0}, OWN: 5}, [], "A restart changed x"),
        ({0: {"x": 5}, OWN: (5, 5, 0)}, [0], "n3 had lost a whole object"),
    ],
)
def test_an_object_of_which_no_query_shows_anything_is_lost(new, lost, words):
    anomaly = anomaly_of({0: {"x": 5}, OWN: 5}, new, {0: {"x": 0}, OWN: 0})
    assert (anomaly.details["lost_objects"], words in anomaly.because[0]) == (lost, True)
    assert any("ignore=" in each for each in anomaly.because) != bool(lost)


def test_the_example_is_a_lost_object_or_else_the_shortest_difference():
    old = {0: {"x": 1}, 1: {"x": 55555}, 2: {"x": 44444}, 3: {"x": 333}}
    new = {0: {"x": 2}, 1: GONE, 2: {"x": 0}, 3: {"x": 334}}
    anomaly = anomaly_of(old, new, {0: {"x": 0}})
    assert (anomaly.key, anomaly.events[-1]["ev"], "2 whole objects" in anomaly.because[0]) == (
        2,
        'get() → {"x": 0}',
        True,
    )
    assert anomaly_of({3: old[3], 0: old[0]}, {3: new[3], 0: new[0]}).key == 0
    refused = anomaly_of({1: old[1]}, {1: GONE})
    assert (refused.details["actual_answer"], refused.events[-1]["ev"]) == (
        {"refused": "404"},
        'get() → refused ("404")',
    )
    assert refused.events[-1]["at_s"] == pytest.approx(3 + CATCH_UP_S, abs=0.01)


def test_an_object_that_was_empty_before_is_not_lost():
    anomaly = anomaly_of({0: {"x": 0}}, {0: GONE}, {0: {"x": 0}})
    assert anomaly.details["lost_objects"] == []


@pytest.mark.parametrize(
    ("old", "new", "extent"),
    [
        ({0: 1, 1: 1}, {0: 2, 1: 3}, "In 2 of 2 answers: get."),
        (
            {0: dict.fromkeys("abcd", 1)},
            {0: dict.fromkeys("abcd", 2)},
            "In 1 of 1 answer: get.a, get.b, get.c and get.d.",
        ),
        (
            {0: dict.fromkeys("abcde", 1)},
            {0: dict.fromkeys("abcde", 2)},
            "In 1 of 1 answer: get.a, get.b, get.c, get.d and more.",
        ),
    ],
)
def test_the_anomaly_says_how_much_differs(old, new, extent):
    assert extent in anomaly_of(old, new).because


@pytest.mark.parametrize(("name", "is_named"), [("restart", True), ("upgrade", False)])
def test_the_anomaly_names_the_nodes_that_were_upgraded_earlier(name, is_named):
    assert (
        any("upgraded" in each for each in anomaly_of({0: 1}, {0: 2}, name=name, upgraded=["n1"]).because) == is_named
    )


def test_changes_without_a_clone_count_with_a_proved_one_of_their_field():
    old, new = ({0: {"x": x}, 1: {"x": x + 10}, 2: {"y": x}} for x in (5, 6))
    steps = load(old), lasting("restart", 5, new), clone({"x": 5}, {"x": 5})
    (anomaly,) = verdict_of(*steps, changed_before={"restart": {"get.x": 5.0}}).anomalies
    assert ("In 2 of 3 answers: get.x." in anomaly.because, "watched for 70 s" in anomaly.because[1]) == (True, True)


# -- with a model -----------------------------------------------------------------------------------------------------
class Shop(Spec):
    def __init__(self):
        self.items = []

    @command(price=[1, 2])
    def add(self, price):
        self.items.append(price)

    @query
    def get(self):
        rows = any_order(including({"price": price, "at": ANY}) for price in self.items)
        names = {f"item{price}": {"at": ANY, "price": price} for price in self.items}
        return including({"count": len(self.items), "now": ANY, "rows": rows, "names": names})

    @query
    def pick(self):
        return self.choose([0, *self.items])

    @query(local=True)
    def own(self):
        return {"count": len(self.items), "now": ANY}


def operation(time_ns, f, value, result, key=0, **meta):
    call = {"time_ns": time_ns, "process": time_ns, "type": "invoke", "f": f, "key": key, "value": value, "node": "n1"}
    return call, {**call, "time_ns": time_ns + 1, "type": "ok", "result": result, "meta": meta}


ADDED = operation(10, "add", {"price": 1}, None)
WRONG = operation(20, "pick", {}, 9)
BODIES = {f: QueryRule(has_body=True, local=f == "own") for f in ("get", "pick", "own")}


@pytest.mark.parametrize(
    ("f", "path", "role"),
    [
        ("get", ("count",), Role.FIXED),
        ("get", ("now",), Role.FREE),
        ("get", ("now", "deeper"), Role.FREE),
        ("get", ("extra",), Role.FURTHER),
        ("get", ("rows", 3), Role.FIXED),
        ("get", ("rows", 3, "at"), Role.FREE),
        ("get", ("rows", 3, "price"), Role.FIXED),
        ("get", ("rows", 3, "extra", 1), Role.FURTHER),
        ("get", ("count", 0, "x"), Role.FIXED),
        ("get", ("count", "x"), Role.FIXED),
        ("get", ("names", "item2", "at"), Role.FREE),
        ("get", ("names", "item2"), Role.FIXED),
        ("pick", (), Role.FREE),
    ],
)
def test_the_body_gives_each_place_its_role(f, path, role):
    model = ModelOfRun(model_of(Shop)(), History.from_events(ADDED))
    assert model.role(ask(f), path, 100) is role
    without_order = ModelOfRun(model_of(Shop)(), History.from_events([*ADDED, *WRONG]))
    assert without_order.role(ask(f), path, 100) is (Role.UNKNOWN if role is Role.FIXED else role)


def test_the_role_depends_on_the_state_of_that_object_at_that_time():
    model = ModelOfRun(model_of(Shop)(), History.from_events(ADDED))
    roles = [model.role(ask("pick", key), (), time_ns) for key, time_ns in ((0, 10), (0, 11), (1, 11))]
    assert roles == [Role.FIXED, Role.FREE, Role.FIXED]


def test_answers_are_judged_after_the_history_of_their_object():
    model = ModelOfRun(model_of(Shop)(), History.from_events(ADDED))
    verdicts = [model.explains(key, [(ask("own", key), {"count": 1, "now": 0})]) for key in (0, 1)]
    assert (model.explains(0), verdicts) == (True, [True, False])


class Counter(Spec, one_state=True):
    def __init__(self):
        self.count, self.coin = 0, None

    @command
    def add(self):
        self.count += 1

    @command
    def toss(self):
        self.coin = self.choose(["heads", "tails"])
        return self.coin

    @command
    def ring(self):
        self.after(0.1, self.tick)

    def tick(self):
        self.count += 1

    @query
    def get(self):
        return {"count": self.count, "coin": ANY if self.coin == "heads" else self.coin}


def counted(*events):
    return ModelOfRun(model_of(Counter)(), History.from_events(sorted(events, key=lambda each: each["time_ns"])))


def test_answers_follow_the_last_operation_whatever_its_key_if_the_server_has_one_state():
    model = counted(*operation(10, "add", {}, None, key=3))
    assert [model.explains(0, [(GET, {"count": count, "coin": None})]) for count in (0, 1)] == [False, True]


def test_the_state_is_the_one_that_the_answers_show():
    roles = [counted(*operation(10, "toss", {}, coin)).role(GET, ("coin",), 100) for coin in ("heads", "tails")]
    assert roles == [Role.FREE, Role.FIXED]


def test_a_failed_command_has_no_part_in_a_state_without_an_order():
    call, answer = operation(10, "toss", {}, None)
    model = counted(call, {**answer, "type": "fail"}, *operation(20, "add", {}, "wrong"))
    assert model.role(GET, ("coin",), 100) is Role.UNKNOWN


def test_a_state_that_needs_a_timer_fixes_no_place():
    model = counted(*operation(10, "ring", {}, None), *operation(10**9, "get", {}, {"count": 1, "coin": None}))
    assert (model.explains(0), model.role(GET, ("count",), 2 * 10**9)) == (True, Role.UNKNOWN)


@pytest.mark.parametrize(("suspect", "with_answers"), [(None, "unknown"), (Suspect(0, "", ""), False)])
def test_a_search_that_runs_out_refuses_only_a_new_answer_at_which_it_is_stuck(suspect, with_answers, monkeypatch):
    exhausted = Exhausted("steps", (0, 1), 1, 0, suspect=suspect)
    monkeypatch.setattr("capsize.checker.survival.by_model.decide_confirmed", lambda *_: exhausted)
    model = ModelOfRun(model_of(Shop)(), History.from_events(ADDED))
    assert (model.explains(0), model.explains(0, [(ask("pick"), 1)])) == ("unknown", with_answers)
    assert model.role(GET, ("count",), 100) is Role.UNKNOWN


def test_a_restore_may_have_lost_what_came_after_its_backup():
    times = {"earliest_ns": 1, "latest_ns": 2, "stopped_ns": 30, "resumed_ns": 40}
    restore = {
        "time_ns": 40,
        "process": "nemesis",
        "type": "info",
        "f": "rollback",
        "value": {"kind": "restore", **times},
    }
    model = ModelOfRun(model_of(Shop)(), History.from_events([*ADDED, restore, *operation(50, "pick", {}, 0)]))
    assert model.explains(0, [(OWN, {"count": 0, "now": 0})]) is True


def shown(count=1, now=0, **more):
    return {"count": count, "now": now, **more}


@pytest.mark.parametrize(
    ("other", "undecided", "operations", "expected"),
    [
        (shown(extra=1), [], ADDED, False),
        (shown(2), [], ADDED, True),
        (shown(now=1), [], ADDED, True),
        (shown(2), [0], ADDED, False),
        (shown(now=1), [0], ADDED, True),
        (shown(2), [0], [*ADDED, *WRONG], "unknown"),
        (GONE, [], ADDED, "unknown"),
    ],
)
def test_only_what_the_model_leaves_open_or_cannot_decide_is_compared(other, undecided, operations, expected):
    rounds = (
        at(seconds, {0: (shown(), shown(), other), 1: shown()}, undecided=undecided) for seconds in (0, CATCH_UP_S)
    )
    history = history_of(step("load", *rounds), operations=operations, rules=BODIES)
    assert check_survival(history, BODIES, model_of(Shop)()).valid == expected


@pytest.mark.parametrize(
    ("again", "valid"),
    [
        (operation(10**11, "get", {}, shown(0, now=1, extra=1)), True),
        (operation(10**11, "get", {}, shown(1)), "unknown"),
        (operation(10**11, "own", {}, shown(0)), "unknown"),
        (operation(20, "get", {}, shown(0)), "unknown"),
        (operation(10**11, "get", {}, shown(0))[:1], "unknown"),
    ],
)
def test_an_answer_that_the_model_refused_is_left_to_the_model_only_if_it_is_an_operation(again, valid):
    refused = step("restart", at(0, {0: shown(0)}, unexplained={GET: ["n1"]}))
    history = history_of(load({0: shown()}), refused, operations=[*ADDED, *again], rules=BODIES)
    verdict = check_survival(history, BODIES, model_of(Shop)())
    assert (verdict.valid, verdict.figures["survived"]) == (valid, ["load"])
    assert ("a second time" in reasons(verdict)) == (valid == "unknown")


def blamed(*steps, settled=True, operations=()):
    """After the steps, key 0 gives a wrong answer. Return the names of the anomalies, with their nodes."""
    wrong = operation(10**11, "own" if settled else "pick", {}, shown(0), settled=settled)
    history, model = history_of(*steps, operations=[*ADDED, *operations, *wrong], rules=BODIES), model_of(Shop)()
    verdict = blame_steps(check_linearizable(history, model), history, BODIES, model)
    assert verdict.valid is False
    return [(each.name, each.facts and each.facts.nodes) for each in verdict.anomalies]


def test_a_wrong_settled_answer_names_its_step_or_its_node():
    right, unordered = load({OWN: shown()}), ("not-linearizable", None)
    lost = step("restart", at(0, {OWN: shown(0)}))
    assert blamed(right, lost) == [("state-changed", NODES)]
    assert blamed(right, lost, settled=False) == [unordered]
    assert blamed(right, lost, operations=operation(20, "pick", {}, 9, key=1)) == [("state-changed", NODES), unordered]
    assert blamed(load({OWN: shown(0)}), lost) == [unordered]
    assert blamed(load({OWN: shown(0, now=1)}), lost) == [unordered]
    assert blamed(load({ask("own", 1): shown()}), step("restart", at(0, {ask("own", 1): shown(0)}))) == [unordered]
    two_lose = at(0, {OWN: (shown(0), shown(0), shown())}, unexplained={OWN: ["n1", "n2"]})
    assert blamed(step("load", two_lose)) == [("state-diverged", ("n1", "n2"))]
    assert blamed(load({OWN: shown(2)}), step("restart", two_lose)) == [("state-diverged", ("n1", "n2"))]
