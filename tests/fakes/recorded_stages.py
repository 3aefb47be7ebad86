"""Constructed stages of an idle cluster, as the lines of a history."""

from dataclasses import asdict, replace

from capsize.checker.survival.comparison import Comparison
from capsize.checker.survival.observations import Observations
from capsize.checker.survival.rules import QueryRule
from capsize.checker.survival.stages import ANSWERS, SETTINGS, STEP, Round, Settings, read_stages
from capsize.checker.survival.verdict import check_survival
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.operation import Invocation, freeze

NODES = ("n1", "n2", "n3")
SETTLE_S, CATCH_UP_S, UNUSED = 5, 30, 99
SILENT = object()
RULES = {"own": QueryRule(local=True)}


def ask(f="get", key=0, **arguments):
    return Invocation(f, key, freeze(arguments))


GET, OWN = ask(), ask("own")


def at(seconds, answers, applied=9, *, status=None, **more):
    """Return a round. A tuple has a value for each node, and a key of `answers` may be just the key of a `get`."""

    def of_nodes(value):
        values = value if isinstance(value, tuple) else (value,) * len(NODES)
        return {node: each for node, each in zip(NODES, values, strict=False) if each is not SILENT}

    by_query = {
        query if isinstance(query, Invocation) else ask(key=query): of_nodes(each) for query, each in answers.items()
    }
    statuses = {
        node: {**(status or {}), **({"applied_index": index} if index else {})}
        for node, index in of_nodes(applied).items()
    }
    return Round(int(seconds * 1e9), by_query, statuses, **more)


def step(name, *rounds, **facts):
    return {"step": name, **facts}, rounds


def lasting(name, seconds, answers, applied=9, *, status=None, **facts):
    return step(name, *(at(each, answers, applied, status=status) for each in (0, seconds)), **facts)


def history_of(*steps, lines=(), end="done", operations=(), **settings):
    """The rounds of each step count their seconds from it. The `operations` come first."""
    settings = Settings(SETTLE_S, CATCH_UP_S, **{"rules": RULES, **settings})
    timed, now_ns, previous = [(1000, *line) for line in (*lines, (SETTINGS, asdict(settings)))], 1000, {}
    for facts, rounds in steps:
        began_ns = now_ns = now_ns + 10**9
        timed.append((now_ns, STEP, facts))
        for heard in rounds:
            now_ns = began_ns + 1 + heard.time_ns
            timed.append((now_ns, ANSWERS, heard.to_json(previous)))
            previous = heard.answers
    timed += [(now_ns + 1, "phase", {"phase": phase}) for phase in end.split()]
    events = [
        {"time_ns": time_ns, "process": "nemesis", "type": "info", "f": f, "value": value}
        for time_ns, f, value in timed
    ]
    return History.from_events(sorted([*operations, *events], key=lambda event: event["time_ns"]))


def verdict_of(*steps, **options):
    return check_survival(history_of(*steps, **options))


def comparison_of(*steps, has_trouble=False, **settings):
    stages = read_stages(Timeline.of(history_of(*steps)))
    settings = replace(Settings(SETTLE_S, CATCH_UP_S, RULES), **settings)
    return Comparison(Observations(settings, stages), has_trouble=has_trouble)


def outcome(*steps, **options):
    """Return the anomaly's name, "unknown", the reasons of the ignored fields, or "valid" if there are none."""
    verdict = verdict_of(*steps, **options)
    if verdict.valid is True:
        return " and ".join(sorted(set(verdict.figures["ignored"].values()))) or "valid"
    return verdict.anomalies[0].name if verdict.anomalies else verdict.valid
