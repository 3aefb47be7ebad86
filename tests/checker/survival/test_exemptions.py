"""Each experiment that exempts a field, beside the nearest cases in which the field counts."""

import pytest
from recorded_stages import SILENT, UNUSED, ask, at, comparison_of, step

from capsize.checker.survival.rules import QueryRule, Why
from capsize.checker.survival.stages import Refusal


def why(*steps, **settings):
    """Return the exemptions for the differences of the last stage, by their places."""
    comparison = comparison_of(*steps, unused=UNUSED, **settings)
    mismatches = comparison.mismatches(comparison.seen.stages[-1], lambda _: True)
    return {each.difference.text: comparison.exemptions.why(each) for each in mismatches if each.query.key == 0}


def series(name, values, applied=None, key=0, **facts):
    """`values` has the answer at each second."""
    rounds = (at(seconds, {0: "?", key: value}, (applied or {}).get(seconds, 9)) for seconds, value in values.items())
    return step(name, *rounds, **facts)


def once(name, answers, **more):
    return step(name, at(0, answers, **more))


TICKS = {0: 0, 3: 3, 6: 6}
CATCHES_UP = {0: (7, 7, 0), 3: (7, 7, 3), 5: 7, 6: 7}


@pytest.mark.parametrize(
    ("earlier", "later", "exemption"),
    [
        (series("load", TICKS), {0: 8, 1: 9}, Why.BY_ITSELF),
        (series("commands", {0: 0, 2.5: 3, 5: 6}), {0: 8, 1: 9}, Why.BY_ITSELF),
        (series("load", TICKS), {0: 9, 1: 9}, None),
        (series("load", TICKS), {0: (8, 9, 9), 1: 9}, Why.BY_ITSELF),
        (series("load", TICKS), {0: (SILENT, 9, 9), 1: 9}, None),
        (series("load", TICKS), {0: Refusal("503"), 1: 9}, None),
        (series("load", {0: 0, 2: 3, 4: 6}), {0: 8, 1: 9}, None),
        (series("load", {0: 0, 3: 6, 6: 6}), {0: 8, 1: 9}, None),
        (series("load", TICKS, {6: 10}), {0: 8, 1: 9}, None),
        (series("load", {0: 0, 3: [], 6: 6}), {0: 8, 1: 9}, None),
        (series("leader-change", TICKS), {0: 8, 1: 9}, None),
        (series("load", {0: 0, 1: 1}, {1: 10}, UNUSED), {0: 8, 1: 9}, Why.BY_ITSELF),
    ],
)
def test_a_field_changes_by_itself_if_it_ticked_when_idle_and_still_does(earlier, later, exemption):
    assert why(once("load", {0: 0}), earlier, series("restart", later)) == {"": exemption}


@pytest.mark.parametrize(
    ("values", "applied", "exemption"),
    [
        (CATCHES_UP, dict.fromkeys(CATCHES_UP), None),
        (CATCHES_UP, dict.fromkeys(CATCHES_UP, (9, 9, 8)), None),
        (CATCHES_UP, {}, Why.BY_ITSELF),
        (CATCHES_UP, {6: 10}, None),
        ({0: 0, 3: 3, 6: 7}, {}, None),
        ({0: 0, 30: (7, 7, 3), 35: 7, 36: 7}, dict.fromkeys((0, 30, 35, 36)), Why.BY_ITSELF),
        ({0: 0, 3: 3, 5: 7, 6: 7}, dict.fromkeys(CATCHES_UP), Why.BY_ITSELF),
    ],
)
def test_a_node_that_may_be_catching_up_shows_no_clock(values, applied, exemption):
    load = series("load", values, applied)
    assert why(load, series("restart", {0: 8, 1: 9}), rules={"get": QueryRule(local=True)}) == {"": exemption}


def test_a_local_clock_of_the_unused_object_may_tick_on_one_node():
    load = step("load", *(at(seconds, {0: 7, UNUSED: (0, 0, seconds)}, None) for seconds in (0, 1)))
    assert why(load, series("restart", {0: 8, 1: 9}), rules={"get": QueryRule(local=True)}) == {"": Why.BY_ITSELF}


@pytest.mark.parametrize(
    ("counts", "applied", "exemption"),
    [
        ({0: 7, 1: 0, 6: 0}, {}, None),
        ({0: 1, 0.5: 2, 0.8: 3, 1: 4}, {}, None),
        ({0: 7, 3: 7, 4: 0, 6: 0}, {}, None),
        ({0: 1, 3: 2, 4: 3, 6: 4}, {3: 7, 4: 8}, None),
        ({0: 1, 3: 2, 4: 3, 6: 4}, {}, Why.BY_ITSELF),
    ],
)
def test_a_place_with_the_name_of_a_clock_must_go_on_changing(counts, applied, exemption):
    load = series("load", {seconds: {"jobs": {"count": 7}, "count": seconds} for seconds in TICKS})
    answers = {seconds: {"jobs": {"count": count}, "count": 6} for seconds, count in counts.items()}
    assert why(load, series("restart", answers, applied)) == {"jobs.count": exemption}


def test_a_clock_exempts_no_other_place_of_its_name():
    def rows(total, now, is_reversed=False):
        both = [{"name": "total", "value": total}, {"name": "now", "value": now}]
        return both, both[::-1] if is_reversed else both, both

    load = series("load", {seconds: rows(7, seconds) for seconds in TICKS})
    exemptions = why(load, series("restart", {seconds: rows(0, 8 + seconds, True) for seconds in (0, 1)}))
    assert (exemptions['[name="total"].value'], exemptions['[name="now"].value']) == (None, Why.BY_ITSELF)


@pytest.mark.parametrize(
    ("start", "now", "exemptions"),
    [
        (({"x": 1, "y": 0}, {"x": 2, "y": 0}), ({"x": 3, "y": 1}, {"x": 4, "y": 2}), {"x": Why.PER_NODE, "y": None}),
        ((1, 2), (3, 4), {"": None}),
        (({"x": [1, 2]}, {"x": [2, 1]}), ({"x": [1]}, {"x": None}), {"x": None}),
    ],
)
def test_a_place_in_which_the_nodes_differed_before_the_load_belongs_to_the_node(start, now, exemptions):
    assert why(once("start", {UNUSED: start}), once("load", {0: now})) == exemptions


@pytest.mark.parametrize(
    ("values", "unused", "exemption"),
    [
        (["abc"] * 3, {}, Why.PER_NODE),
        (["abc"] * 3, {"x": None}, None),
        (["abc"] * 2, {}, None),
        (["ab"] * 3, {}, None),
        (["abb"] * 3, {}, None),
        (["abc", "abc", "abd"], {}, None),
        ([["a", ["b"], ["c"]]] * 3, {}, None),
    ],
)
def test_a_value_belongs_to_the_node_if_each_node_has_its_own_for_all_objects(values, unused, exemption):
    answers = {key: tuple({"x": value} for value in of_nodes) for key, of_nodes in enumerate(values)}
    nodes = len(values[0])
    start = once("start", {UNUSED: (unused,) * nodes})
    assert why(start, once("load", {**answers, ask("more"): {"x": "z"}} if nodes == 3 else answers))["x"] == exemption


@pytest.mark.parametrize(
    ("fields", "entries", "exemption"),
    [
        ((1, 2, 3), (1, 2, 3), Why.SERVER),
        (("n2", "n2", "n1"), ("n2", "n2", "n1"), Why.SERVER),
        ((1, "2", 3), (1, 2, 3), Why.SERVER),
        ((1, 2, "3"), (1, 2, 3), Why.SERVER),
        ((0, 2, 3), (1, 2, 3), None),
        ((1, 1, 3), (1, 2, 3), None),
        ((1, 2, 9), (1, 2, 3), None),
        ((1, 2, 1), (1, 2, 1), None),
        ((SILENT, 2, 3), (1, 2, 3), None),
    ],
)
def test_a_field_describes_the_server_if_it_has_followed_one_entry_of_the_status(fields, entries, exemption):
    names = ("start", "load", "restart")
    steps = (once(name, {0: x}, status={"term": entry}) for name, x, entry in zip(names, fields, entries, strict=True))
    assert why(*steps) == {"": exemption}


SHORT, LONG = [1, 2, 3, 4], [1, 2, 3, 4, 5]


def orders(items):
    return items, items[::-1], [*items[1:], items[0]]


@pytest.mark.parametrize(
    ("earlier", "exemption"),
    [
        ([once("load", {0: LONG})], None),
        ([once("start", {UNUSED: orders(LONG)}), once("load", {0: LONG})], Why.ORDER),
        ([once("load", {0: LONG, 1: orders(LONG)})], Why.ORDER),
        ([once("load", {0: LONG, 1: (SHORT, SHORT, SHORT[::-1])})], Why.ORDER),
        ([once("load", {0: LONG, 1: (LONG, LONG, LONG[::-1])})], None),
        ([once("load", {0: LONG, 1: ([0, *LONG], [0, *LONG], [*LONG, 0]), 2: orders(SHORT)})], None),
        ([once("load", {0: LONG, 1: (LONG, LONG, SHORT)})], None),
        ([series("load", {0: LONG[::-1], 1: LONG})], Why.ORDER),
        ([series("load", {0: SHORT, 1: LONG})], None),
        ([once("load", {0: LONG[::-1]}), once("leader-change", {0: LONG})], Why.ORDER),
        ([once("load", {0: LONG}), once("restart", {0: LONG, 1: orders(LONG)})], None),
    ],
)
def test_an_order_is_free_if_it_depended_on_the_request_or_the_process_before_any_restart(earlier, exemption):
    assert why(*earlier, once("restart", {0: LONG[::-1]})) == {"": exemption}


def test_a_change_of_leader_says_nothing_about_the_order_of_a_local_answer():
    load, rules = once("load", {0: LONG}), {"get": QueryRule(local=True)}
    assert why(load, once("leader-change", {0: LONG[::-1]}), rules=rules) == {"": None}
    assert why(load, series("leader-change", {0: LONG, 1: LONG[::-1]}), rules=rules) == {"": Why.ORDER}


@pytest.mark.parametrize(
    ("rule", "order", "node"),
    [
        (QueryRule(), Why.ORDER, Why.PER_NODE),
        (QueryRule(ordered=True), None, Why.PER_NODE),
        (QueryRule(ordered=False, compare=("a",)), Why.DECLARED, None),
        (QueryRule(compare=("a.list",)), None, Why.PER_NODE),
        (QueryRule(compare=("node",)), Why.ORDER, None),
    ],
)
def test_a_declaration_outweighs_every_experiment(rule, order, node):
    answers = tuple({"a": {"list": each, "rows": [{"node": each[0]}]}} for each in orders(LONG))
    exemptions = why(once("start", {UNUSED: answers}), once("load", {0: answers}), rules={"get": rule})
    assert exemptions == {"a.list": order, "a.rows[0].node": node}


@pytest.mark.parametrize(
    ("name", "upgraded", "old", "new", "exemption"),
    [
        ("load", ["n3"], {}, {"x": 1}, Why.RELEASE),
        ("load", ["n3"], {"x": "1"}, {"x": "2"}, Why.RELEASE),
        ("load", ["n3"], {"x": [1]}, {"x": [1, 2]}, None),
        ("load", ["n3"], {"x": 7}, {"x": 8}, None),
        ("load", ["n2"], {}, {"x": 1}, None),
        ("load", None, {}, {"x": 1}, None),
        ("upgrade", ["n3"], {}, {"x": 1}, None),
    ],
)
def test_old_and_new_nodes_may_differ_in_keys_and_in_common_values_until_the_upgrade(
    name, upgraded, old, new, exemption
):
    steps = once("load", {0: old}), once(name, {0: (old, old, new), 1: ({"x": "1"}, {"x": "1"}, {"x": "2"})})
    assert list(why(*steps, upgraded=upgraded).values()) == [exemption]


@pytest.mark.parametrize(
    ("fields", "shows_state"),
    [
        ({}, False),
        ({"total": 1}, True),
        ({"now": 7}, False),
        ({"via": "other"}, False),
        ({"key": 0}, False),
        ({"tags": [2, 1]}, False),
        ({"tags": [1]}, True),
        (None, False),
    ],
)
def test_an_object_is_empty_if_it_differs_from_an_unused_one_only_in_what_is_no_state(fields, shows_state):
    def empty(key, now=0):
        return tuple({"total": 0, "now": now, "via": node, "key": key, "tags": [1, 2]} for node in "abc")

    used = Refusal("404") if fields is None else {**empty(UNUSED, 1)[0], **fields}
    load = step("load", *(at(now, {0: used, UNUSED: empty(UNUSED, now)}) for now in (0, 1)))
    start = once("start", {ask("more", UNUSED): 1, UNUSED: empty(UNUSED), 98: empty(98)})
    comparison = comparison_of(start, load, unused=UNUSED)
    assert comparison.queries_with_state(comparison.seen.stages[0].last) == [ask()] * shows_state


def test_one_state_is_empty_if_it_answers_as_at_the_start():
    start, load = once("start", {ask(n=1): 0, ask(n=2): 5}), once("load", {ask(n=1): 5, ask(n=2): 5, ask(n=3): 0})
    comparison = comparison_of(start, load)
    assert comparison.queries_with_state(comparison.seen.stages[0].last) == [ask(n=1), ask(n=3)]


def test_a_clock_outside_lists_may_tick_on_another_node():
    load = series("load", {seconds: {"idle": seconds} for seconds in TICKS})
    later = series("leader-change", {seconds: ({"idle": 0}, {"idle": 8 + seconds}) for seconds in (0, 1)})
    assert why(load, later) == {"idle": Why.BY_ITSELF}


TWO_OUTLIERS = [0, (1, 0, 0), 0, (0, 1, 0), 0]


@pytest.mark.parametrize(
    ("key", "values", "is_local", "exemption"),
    [
        (UNUSED, [0, (1, 0, 0), 0], False, Why.BY_ITSELF),
        (UNUSED, [0, 1, 2], False, None),
        (0, TWO_OUTLIERS, False, Why.BY_ITSELF),
        (0, TWO_OUTLIERS, True, None),
        (0, [0, (1, 0, 0), 0, (1, 0, 0), 0], False, None),
        (0, [0, 1, 0], False, None),
        (0, [5, (0, 5, 5), 5, (5, 0, 5), 5], False, None),
    ],
)
def test_a_place_is_noise_if_single_answers_leave_its_empty_value(key, values, is_local, exemption):
    rounds = (at(seconds, {0: 0, UNUSED: 0, key: value}, applied=None) for seconds, value in enumerate(values))
    rules = {"get": QueryRule(local=is_local)}
    assert why(step("load", *rounds), once("restart", {0: 3}), rules=rules) == {"": exemption}
