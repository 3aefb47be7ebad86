"""Every judge beside its oracle, on random histories; a few in `test_fuzz_oracles.py`, a million by `bench/fuzz.py`.

`compare` draws one history from a seed. Small ones are judged by the slow judges of `oracles`, which share no code with
what they test, then told otherwise (`retold`) and judged again; those of middle size by plain Wing-Gong-Lowe.
"""

from __future__ import annotations

import json
import random
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import chain
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from capsize.analysis.analyze import check_stored_run
from capsize.api.checking.path_result import analyze_path
from capsize.checker.budget import Budget
from capsize.checker.cluster.dumped_logs import check_dumped_logs
from capsize.checker.cluster.polled_status import check_polls
from capsize.checker.cluster.replica_digests import check_replicas
from capsize.checker.linearizability import check_linearizable
from capsize.checker.linearizability.general import decide_general
from capsize.checker.linearizability.outcome import Exhausted, Legal
from capsize.checker.linearizability.wgl import decide_wgl
from capsize.checker.models import MODELS
from capsize.checker.rollbacks.eras import floats
from capsize.checker.transactions import check_transactions
from capsize.checker.transactions.decide import Isolation
from capsize.checker.transactions.levels import STRICT, Level
from capsize.checker.transactions.table import transactions_of
from capsize.history.cluster.rollbacks import rollbacks_of
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.verdict import Axis, Validity, Verdict, most_severe
from capsize.workloads import WORKLOADS
from tests.checker.eager_prefixes import EagerPrefixes

from .oracles import OBJECTS, Line, logs_are_right, object_is_right, replicas_are_right, wrong_keys
from .random_cluster import WRONGS, RandomCluster
from .random_histories import UNIQUE, draw, mutate
from .random_lines import bent, on_a_clock, right_lines
from .random_nodes import random_logs, random_replicas
from .random_rollbacks import BUGS, is_right_across_rollbacks, lines_with_rollbacks
from .retold import retold, with_other_nodes
from .transactions import definitions
from .transactions.random_transactions import random_transactions, replicated_transactions
from .transactions.retold import WAYS, unheard
from .transactions.saturation import levels_by_saturation

BUDGET = Budget(steps=100_000)
KEYS = ((None,), (None,), (1, 2), (1, True, "1"), ([1], [True], [1, 1]))
LONGEST = {"queue": 16, "at-least-once-queue": 16, "list": 18}
"""Operations of a history of middle size; 40 for the other models, whose states come back."""
ANSWERS: dict[Validity, str] = {True: "valid", False: "invalid", "unknown": "undecided"}
Judge = Callable[[random.Random], list[str]]
"""Draws a history and returns words to be counted: one of ANSWERS, UNANSWERED, and the engines that decided."""
UNANSWERED = "unanswered"
"""Some operation of the history never was answered."""


class Disagreement(AssertionError):
    """A judge and its oracle, or a judge and itself, do not say the same."""


def agreed(told: Validity, expected: Validity, by: str, history: Iterable[object]) -> None:
    """Raise Disagreement unless both say the same, or one of them nothing."""
    if told != expected and "unknown" not in (told, expected):
        raise Disagreement(_told(f"{by} says {told}, expected {expected}", history))


def _told(claim: str, history: Iterable[object]) -> str:
    return "\n  ".join([claim, *(json.dumps(line) if isinstance(line, dict) else str(line) for line in history)])


def counted(verdict: Verdict, *, unanswered: bool) -> list[str]:
    """Return the words for `verdict`."""
    words = [ANSWERS[verdict.valid], *verdict.figures.get("engines", ())]
    return [*words, UNANSWERED] if unanswered else words


def small(name: str, dice: random.Random) -> list[str]:
    """Compare all that judges the object `name` on up to eight operations, and on the same told otherwise."""
    keys = KEYS[0] if name == "multi-register" else dice.choice(KEYS)
    lines: Sequence[Line] = right_lines(name, dice, count=dice.randrange(1, 9), keys=keys)
    is_right = dice.random() < 0.3
    lines = lines if is_right else bent(lines, dice)
    expected = object_is_right(name, lines)
    agreed(expected, True if is_right else "unknown", "the oracle", lines)

    def judged(told: Sequence[Line]) -> Verdict:
        return check_linearizable(History.from_events(told), MODELS[name](), budget=BUDGET)

    verdict = judged(lines)
    agreed(verdict.valid, expected, name, lines)
    history = History.from_events(lines)
    if len(keys) == 1 and not history.tied:  # neither alone knows that a process does one thing at a time
        for engine in (decide_wgl, decide_general):
            outcome = engine(history, MODELS[name](), BUDGET)
            legal = "unknown" if isinstance(outcome, Exhausted) else isinstance(outcome, Legal)
            agreed(legal, expected, engine.__name__, lines)
    way, files = retold(name, lines, dice)
    again = most_severe(judged(file).valid for file in files)
    agreed(again, expected, f"{name}, told {way},", [*lines, "told", *chain(*files)])
    return counted(verdict, unanswered=any(line["type"] == "info" for line in lines))


def many(name: str, dice: random.Random) -> list[str]:
    """Compare which of twenty keys are found wrong in one file: fast engines judge them all at once."""
    waiting: list[list[dict[str, Any]]] = []
    for key in range(20):
        part = right_lines(name, dice, count=dice.randrange(1, 7))
        part = bent(part, dice) if dice.random() < 0.15 else part
        waiting.append([{**line, "key": key, "process": 1000 * key + line["process"]} for line in reversed(part)])
    merged = [dice.choice([part for part in waiting if part]).pop() for _ in range(sum(map(len, waiting)))]
    lines = on_a_clock(merged, dice)
    expected = wrong_keys(name, lines)
    verdict = check_linearizable(History.from_events(lines), MODELS[name](), budget=BUDGET)
    agreed(verdict.valid, not expected, f"{name} on many keys", lines)
    if {anomaly.key for anomaly in verdict.anomalies} != expected:
        raise Disagreement(_told(f"{name}: wrong are {expected}, told {verdict.anomalies}", lines))
    return counted(verdict, unanswered=any(line["type"] == "info" for line in lines))


def middle(name: str, dice: random.Random, *, unique: bool = False) -> list[str]:
    """Compare the engines on up to 40 operations of the object `name`, with plain Wing-Gong-Lowe as the oracle."""
    few = unique and dice.random() < 0.7
    pending = dice.choice([0, 0.2, 0.4] if few else [0, 0.05, 0.1])
    count = dice.randrange(1, 8) if few else dice.randrange(8, LONGEST.get(name, 40))
    operations = draw(name, dice, count=count, clients=dice.randrange(1, 8), pending=pending, unique=unique)
    is_right = dice.random() < 0.3
    for _ in range(0 if is_right else dice.randrange(1, 3)):
        operations = mutate(operations, dice)
    history, model = History.of(operations), MODELS[name]()
    oracle, general = (decide(history, model, BUDGET) for decide in (decide_wgl, decide_general))
    if isinstance(oracle, Exhausted):
        return ["undecided"]
    expected = isinstance(oracle, Legal)
    agreed(expected, True if is_right else "unknown", "wgl", history)
    agreed("unknown" if isinstance(general, Exhausted) else isinstance(general, Legal), expected, "general", history)
    verdict = check_linearizable(history, model, budget=BUDGET)
    agreed(verdict.valid, expected, f"{name} ({verdict.figures['engines']})", history)
    return counted(verdict, unanswered=any(op.outcome == "info" for op in operations))


def _safe(verdict: Verdict) -> Validity:
    """Return what a judge of nodes says; nothing to say is no accusation."""
    return verdict.valid if verdict.axes else True


def _said_by(check: Callable[[History], Verdict], lines: Sequence[Line]) -> Validity:
    return _safe(check(History.from_events(lines)))


def dumped(dice: random.Random) -> list[str]:
    """Compare the judge of the logs of stopped nodes."""
    logs = random_logs(dice)
    verdict = _safe(check_dumped_logs(logs))
    agreed(verdict, logs_are_right(logs), "dumped", [logs])
    agreed(_safe(check_dumped_logs(with_other_nodes(logs))), verdict, "dumped, told with other nodes,", [logs])
    return [ANSWERS[verdict]]


def replicas(dice: random.Random) -> list[str]:
    """Compare the judge of what replicas amount to."""
    states = random_replicas(dice)
    line = {"time_ns": 1, "process": "nemesis", "type": "info", "f": "replicas", "value": {"states": states}}
    verdict = _said_by(check_replicas, [line])
    agreed(verdict, replicas_are_right(states), "replicas", [line])
    agreed(_said_by(check_replicas, [with_other_nodes(line)]), verdict, "replicas, told with other nodes,", [line])
    return [ANSWERS[verdict]]


def polled(dice: random.Random) -> list[str]:
    """Compare the judge of what nodes say when polled with what the cluster did."""
    cluster = RandomCluster(dice)
    wrong = dice.choice([None, *WRONGS])
    cluster.live(harmless=wrong is not None)
    if wrong is not None:
        cluster.break_a_rule(wrong)
    lines = cluster.end()
    verdict = _said_by(check_polls, lines)
    again = _said_by(check_polls, [with_other_nodes(line) for line in lines])
    agreed(again, verdict, "polled, told with other nodes,", lines)
    if (verdict is False) is not (wrong is not None):
        raise Disagreement(_told(f"polled says {verdict} of a cluster with {wrong or 'nothing wrong'}", lines))
    return [ANSWERS[verdict]]


OBJECT_OF = {name: name for name in ("kv", "counter", "set", "queue")} | {
    "register": "cas-register",
    "lock": "fenced-lock",
}
"""Each workload with the object that its answers are those of."""
MODEL_OF = {word: cls.model.name for word, cls in WORKLOADS.items() if cls.model is not None}


def run(workload: str, dice: random.Random) -> list[str]:
    """Compare what `run`, `run --stop-at-anomaly`, `check FOLDER` and `check FOLDER/history.jsonl` say of one run."""
    name = OBJECT_OF[workload]
    lines: Sequence[Line] = right_lines(name, dice, count=dice.randrange(1, 9), keys=dice.choice([(1,), (1, 2)]))
    lines = lines if dice.random() < 0.3 else bent(lines, dice)
    lines = [{**line, "time_ns": number} for number, line in enumerate(lines)]  # as a recorder writes them
    cut = dice.random() < 0.1  # the tool was killed while it wrote the last line
    expected = object_is_right(name, lines[:-1] if cut else lines)
    prefixes = EagerPrefixes(WORKLOADS[workload](1, 4).judges()[0], budget=BUDGET, every=1)
    for line in lines[:-1] if cut else lines:
        prefixes.event(line)
    prefixes.check_now()
    about = {"config": {"workload": workload, "seed": 1}, "model": MODEL_OF[workload]}
    with TemporaryDirectory(prefix="capsize-fuzz-") as folder:
        path = Path(folder, "history.jsonl")
        text = [{"capsize": "history", "version": 1}, *({"index": at, **line} for at, line in enumerate(lines))]
        written = "".join(json.dumps(line) + "\n" for line in text)
        path.write_text(written[: -dice.randrange(2, 20)] if cut else written, encoding="utf-8")
        Path(folder, "run.json").write_text(json.dumps(about), encoding="utf-8")
        verdicts = {"judge": check_stored_run(Path(folder), budget=BUDGET)}
        for place in (Path(folder), path):
            judged = analyze_path(place, budget=BUDGET)
            if judged.verdict is not None:
                verdicts[f"check {place.name}"] = judged.verdict
            elif not cut or place != path:  # a file that is named must be whole
                raise Disagreement(_told(f"check {place.name}: {judged.error}", lines))
    agreed(prefixes.verdict is None, expected, f"prefix checker {workload}", lines)
    for way, verdict in verdicts.items():
        agreed(verdict.axes[Axis.SAFETY].valid, expected, f"{way} {workload}", lines)
    words = [ANSWERS[verdicts["judge"].axes[Axis.SAFETY].valid]]
    return [*words, UNANSWERED] if any(line["type"] == "info" for line in lines) else words


def transactions(dice: random.Random) -> list[str]:
    """Compare every isolation level with its definition; one history in four is told otherwise, too."""
    history = random_transactions(dice)
    told = levels_of(history)
    given = definitions.transactions(history)
    among = list(definitions.interpretations(given))
    for level, holds in told.items():
        expected = definitions.has_level(given, among, level.name, level.order)
        agreed("unknown" if holds is None else holds, expected, str(level), history)
    if dice.random() < 0.25:
        way = dice.choice([unheard, *WAYS])
        again = levels_of(way(history, dice))
        for level, holds in told.items():
            if again[level] is not holds and (way is not unheard or (holds and again[level] is False)):
                raise Disagreement(_told(f"{level}, {way.__name__}: {again[level]}, was {holds}", history))
    words = [ANSWERS[told[STRICT]] if None not in told.values() else "undecided"]
    return [*words, UNANSWERED] if any(op.outcome == "info" for op in history) else words


def longer_transactions(dice: random.Random) -> list[str]:
    """Compare the levels that depend on what a reader knows of, on up to sixty transactions."""
    history = replicated_transactions(dice)
    told = levels_of(history)
    expected = levels_by_saturation(history)
    for (name, order), holds in expected.items():
        found = told[Level(name, order)]
        agreed("unknown" if found is None else found, holds, str(Level(name, order)), history)
    words = [ANSWERS[expected["causal", "session"]]]
    return [*words, UNANSWERED] if any(op.outcome == "info" for op in history) else words


def rolled_back(name: str, dice: random.Random) -> list[str]:
    """Compare the checkers on a history with rollbacks. The words also have the names of the anomalies."""
    bug = None if dice.random() < 0.3 else dice.choice(BUGS)
    lines = lines_with_rollbacks(name, dice, bug, dice.choice(["restore", "recover-quorum"]))
    expected, history = is_right_across_rollbacks(name, lines), History.from_events(lines)
    agreed(expected, True if bug is None else "unknown", "the oracle", lines)
    if name in MODELS:
        verdict = check_linearizable(history, MODELS[name](), budget=BUDGET)
    else:
        verdict = check_transactions(history, STRICT)
    # The oracle lets a request that spans a rollback take effect twice in the old cluster; transactions may not.
    spans = any(op.outcome == "ok" and floats(rollbacks_of(Timeline.of(history)), op) for op in history)
    is_stricter = bug is not None and spans and verdict.valid is False
    if name in MODELS or not (is_stricter or verdict.valid == "unknown"):  # all its reads may have failed
        agreed(verdict.valid, expected, f"{name} with rollbacks ({bug})", lines)
    words = counted(verdict, unanswered=any(op.outcome == "info" for op in history))
    return [*words, *{anomaly.name for anomaly in verdict.anomalies}]


ROLLED_BACK = ("cas-register", "kv", "set", "counter", "queue", "txn-append", "txn-register")


def levels_of(history: History) -> dict[Level, bool | None]:
    """Return which isolation levels the checker finds."""
    return Isolation(transactions_of(history)).holds


JUDGES: dict[str, Judge] = {
    **{name: partial(small, name) for name in OBJECTS},
    **{f"{name}, many keys": partial(many, name) for name in OBJECTS if name != "multi-register"},
    **{f"{name}, longer": partial(middle, name) for name in OBJECTS},
    **{f"{name}, unique values": partial(middle, name, unique=True) for name in sorted(UNIQUE)},
    "polled": polled,
    "dumped": dumped,
    "replicas": replicas,
    "transactions": transactions,
    "transactions, longer": longer_transactions,
    **{f"{name}, rollbacks": partial(rolled_back, name) for name in ROLLED_BACK},
    **{f"run {name}": partial(run, name) for name in OBJECT_OF},
}
"""What is compared, by name."""
COSTLY = frozenset(name for name in JUDGES if "," in name or name.startswith("run "))
"""Those of which one history costs as much as several of the others."""


def compare(name: str, seed: str) -> list[str]:
    """Draw one history from `seed` and return the words for what the judge `name` says of it; raises Disagreement."""
    try:
        return JUDGES[name](random.Random(seed))
    except Exception as error:
        error.add_note(f"seed {seed!r} of {name!r}")
        raise
