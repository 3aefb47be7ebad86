"""An assumption that fits, in words. The condition is what the checker proved; what follows holds if it is true."""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence

from capsize.checker.assumptions.fit import Attempt, Fit, Return
from capsize.checker.explain.anomalies.phrases import short
from capsize.checker.explain.effects import READS
from capsize.diagnosis.root_cause.parts import short_key
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.text.formatting import count, seconds, value_text
from capsize.text.joining import joined

MAX_NAMED = 2
"""Operations, errors or returns that a sentence names."""
LONGEST_ERROR = 80
LONGEST_BRIEF = 60
GENERAL_CLAUSES = {
    "applied-twice": "a write was applied twice",
    "failed-but-applied": "a write took effect although it failed",
    "never-applied": "an acknowledged write never took effect",
    "old-reads": "reads were answered from an old state",
    "old-comparisons": "a compare-and-set compared with an old value",
    "old-answers": "requests were answered from an old state",
    "state-went-back": "the whole state went back to an earlier one",
    "keys-went-back": "some keys went back to earlier values",
    "values-vanished": "values vanished that no client deleted",
    "own-state": "one node has a state of its own",
    "own-states": "several nodes each have a state of their own",
    "two-groups": "two groups of nodes each have their own state",
    "wrong-node": "only one node answers wrongly",
}


def general_clause(assumption: str) -> str:
    """Return an assumption in words that hold for any history; one of a later version by its name."""
    return GENERAL_CLAUSES.get(assumption, assumption)


def brief(fit: Fit, history: History) -> str:
    """Return a fit as a clause for the first screen. It has no count, since the headline has one."""
    clause = _specific_clause(fit, history)
    return clause if clause is not None and len(clause) <= LONGEST_BRIEF else general_clause(fit.assumption)


def _specific_clause(fit: Fit, history: History) -> str | None:
    match fit.assumption:
        case "applied-twice" if fit.size > 1:
            return "writes were applied twice"
        case "applied-twice" if _is_one(fit) and fit.unique and history[fit.operations[0]].node:
            return f"a write sent to {history[fit.operations[0]].node} was applied twice"
        case "failed-but-applied" if fit.size > 1:
            return "writes took effect although they failed"
        case "never-applied" if fit.size > 1:
            return "acknowledged writes never took effect"
        case "old-reads" if fit.nodes and fit.minimal:
            return f"{_who(fit, history)} answered from an old state"
        case "state-went-back" if history.timed and len(fit.returns) == 1:
            return f"the whole state went back to before {seconds(fit.returns[0].to_ns)}"
        case "keys-went-back" if fit.size == 1:
            return "one key went back to an earlier value"
        case "own-state" if fit.unique:
            return f"{fit.nodes[0]} has a state of its own"
        case "two-groups" if fit.narrow:
            return f"split brain between {', '.join(fit.nodes)} and {', '.join(_other_nodes(fit, history))}"
        case _:
            return None


def condition(fit: Fit, history: History) -> str:
    """Return the clause under which the keys with an anomaly are linearizable."""
    return CONDITIONS[fit.assumption](fit, history)


def consequence(fit: Fit, history: History) -> list[str]:
    """Return the sentences that follow the condition."""
    if fit.returns and not fit.unique:
        return ["Then writes are gone whose effect clients had seen."]
    if fit.returns:
        rows = fit.operations
        verb = "is" if len(rows) == 1 else "are"
        return [f"Then at least {count(len(rows), 'acknowledged write')} {verb} gone{_such_as(rows, history)}."]
    if fit.assumption in ("own-state", "two-groups"):
        return [text for text in (_difference(fit, history), _parting(fit, history)) if text]
    if fit.minimal and not fit.unique and fit.assumption in ("applied-twice", "never-applied", "failed-but-applied"):
        return ["Other writes may fit as well."]
    return []


def without_fit(attempt: Attempt) -> str:
    """Return the sentence for a history that no assumption explains."""
    if attempt.not_tried:
        return f"capsize tried no weaker assumption, because {attempt.not_tried}."
    if attempt.undecided:
        names = joined(attempt.undecided)
        return f"No weaker assumption was proved to explain all wrong answers; the budget ran out for {names}."
    return "capsize found no single assumption that explains all wrong answers."


# --- single operations ---


def _applied_twice(fit: Fit, history: History) -> str:
    rows = fit.operations
    if _is_one(fit):
        return f"{request(rows[0], history, with_node=True)} was applied twice"
    return f"{_some(fit, 'write')} were applied twice{_such_as(rows, history, with_node=True)}"


def _failed_but_applied(fit: Fit, history: History) -> str:
    answers = Counter(_refusal(history[row]) for row in fit.operations)
    named = [answer for answer, _ in answers.most_common(MAX_NAMED)]
    if len(answers) > MAX_NAMED or not fit.minimal:
        named.append("otherwise")
    failed = "failed" if "" in answers or not answers else f"answered {joined(named, 'or')}"
    if _is_one(fit):
        return f"{request(fit.operations[0], history, with_node=True)} took effect, although it {failed}"
    return f"{_some(fit, 'write')} that {failed} took effect{_such_as(fit.operations, history, with_node=True)}"


def _refusal(op: Operation) -> str:
    if op.outcome == "ok":
        return "false"
    return value_text(op.error, LONGEST_ERROR) if op.error else ""


def _never_applied(fit: Fit, history: History) -> str:
    rows = fit.operations
    acknowledged = f"{_who(fit, history)} acknowledged" if fit.nodes else "were acknowledged"
    if _is_one(fit):
        acknowledged = acknowledged if fit.nodes else "was acknowledged"
        return f"{request(rows[0], history)}, which {acknowledged}{_when(fit, history)}, never took effect"
    return f"{_some(fit, 'write')} that {acknowledged}{_when(fit, history)} never took effect{_such_as(rows, history)}"


def _from_old_state(noun: str, plural: str) -> Callable[[Fit, History], str]:
    def words(fit: Fit, history: History) -> str:
        what = _some(fit, noun, plural)
        answered = f"{_who(fit, history)} answered {what}" if fit.nodes else f"the system answered {what}"
        return f"{answered} from an old state{_when(fit, history)}{_such_as(fit.operations, history)}"

    return words


def _values_vanished(fit: Fit, history: History) -> str:
    through = f" to {joined(fit.nodes, 'or')}" if fit.nodes else ""
    found = f"{_some(fit, 'request')}{through} found {'its key' if _is_one(fit) else 'their keys'} empty"
    return f"values vanished that no client deleted, so that {found}{_such_as(fit.operations, history)}"


def _is_one(fit: Fit) -> bool:
    return fit.minimal and len(fit.operations) == 1


def _some(fit: Fit, noun: str, plural: str = "") -> str:
    """Return how many operations the fit changes; it lists only some of them if the budget ran out."""
    if not fit.operations:
        return f"some {plural or f'{noun}s'}"
    if fit.minimal:
        return count(len(fit.operations), noun, plural)
    return f"at least {count(len(fit.operations) + 1, noun, plural)}"


def _who(fit: Fit, history: History) -> str:
    return "all nodes" if len(fit.nodes) > 2 and set(fit.nodes) >= set(history.nodes) else joined(fit.nodes)


def _when(fit: Fit, history: History) -> str:
    """Return " between 1.000 s and 2.000 s", the times of the answers; "" if they are not all known."""
    times = [seconds(ns) for ns in sorted(history.columns.return_ns[list(fit.operations)].tolist())]
    if not (history.timed and fit.minimal and times):
        return ""
    return f" at {times[0]}" if times[0] == times[-1] else f" between {times[0]} and {times[-1]}"


def _such_as(rows: Sequence[int], history: History, *, with_node: bool = False) -> str:
    if not rows:
        return ""
    if len(rows) > MAX_NAMED:
        return f", such as {request(rows[0], history, with_node=with_node)}"
    return f": {joined([request(row, history, with_node=with_node) for row in rows])}"


def request(row: int, history: History, *, with_node: bool = False) -> str:
    """Return an operation: "`write 7` on key 3 (#12, sent to n2)"."""
    op = history[row]
    words = op.f if op.value is None else f"{op.f} {short(op.value)}"
    if op.f in READS:
        words += f" → {short(op.result)}"
    sent = f", sent to {op.node}" if with_node and op.node else ""
    on_key = "" if op.key is None else f" on {_key(op)}"
    return f"`{words}`{on_key} (#{row}{sent})"


def _key(op: Operation) -> str:
    """Return "key 3"; a key that is not a number may look like a reference, so it is quoted."""
    return f"key {op.key}" if isinstance(op.key, int) else f"key `{short_key(op.key)}`"


# --- the state went back ---


def _keys_went_back(fit: Fit, history: History) -> str:
    first = history[fit.operations[0]]
    if fit.size > 1:  # each key was proved with times of its own
        keys = len(set(history.columns.key[list(fit.operations)].tolist()))
        return f"{count(keys, 'key')} went back to earlier values"
    return f"{'the state' if first.key is None else _key(first)} went back{_returns(fit.returns, history)}"


def _returns(returns: Sequence[Return], history: History) -> str:
    if not history.timed:
        return " to an earlier one" if len(returns) == 1 else f" {len(returns)} times"
    each = [f"{_span(one)} to what it was before {seconds(one.to_ns)}" for one in returns[:MAX_NAMED]]
    if len(returns) > MAX_NAMED:
        return f" {len(returns)} times, first {each[0]}"
    return f" {', and '.join(each)}"


def _span(one: Return) -> str:
    after, before = seconds(one.after_ns), seconds(one.before_ns)
    return f"at {after}" if after == before else f"between {after} and {before}"


# --- nodes with a state of their own ---


def _own_state(fit: Fit, history: History) -> str:
    shown = ", which clients see while it leads" if fit.as_leader else ""
    return f"{fit.nodes[0]} has a state of its own{_since(fit, history)}{shown}"


def _own_states(fit: Fit, history: History) -> str:
    first = [f"{node} with {request(row, history)}" for node, row in zip(fit.nodes, fit.operations, strict=True)]
    return f"{joined(sorted(fit.nodes))} each have a state of their own, such as {joined(first[:MAX_NAMED])}"


def _two_groups(fit: Fit, history: History) -> str:
    have = "has" if len(fit.nodes) == 1 else "have"
    return (
        f"{joined(fit.nodes)} {have} one state{_since(fit, history)}, and {joined(_other_nodes(fit, history))} another"
    )


def _other_nodes(fit: Fit, history: History) -> list[str]:
    return sorted(set(history.nodes) - set(fit.nodes)) or ["the others"]


def _since(fit: Fit, history: History) -> str:
    row = fit.operations[0]
    return f" from {seconds(history[row].call_ns) if history.timed else f'#{row}'} on"


def _difference(fit: Fit, history: History) -> str:
    """Return two answers that differ."""
    if not fit.differing:
        return ""
    own, other = (history[row] for row in fit.differing)
    here, there = (f"while {fit.nodes[0]} leads", "under another leader")
    if not fit.as_leader:
        here, there = (f"on {op.meta.get('served_by') or op.node}" for op in (own, other))
    subject = "The value" if own.key is None else f"K{_key(own)[1:]}"
    return (
        f"{subject} is `{short(own.result)}` {here} (#{fit.differing[0]}) and `{short(other.result)}` {there} "
        f"(#{fit.differing[1]}), with no write between."
    )


def _parting(fit: Fit, history: History) -> str:
    """Return the first acknowledged write that the own state lacks, if it is older than the first own answer."""
    if fit.contradicted is None:
        return ""
    op = history[fit.contradicted]
    if op.return_ns is None or op.return_ns > history[fit.operations[0]].call_ns:
        return ""
    index = op.meta.get("log_index")
    at_index = f", at log index {index}" if isinstance(index, int) else ""
    at_time = f" at {seconds(op.return_ns)}" if history.timed else ""
    lacking = request(fit.contradicted, history)
    return f"That state fits all earlier answers, but not {lacking}, answered{at_time}{at_index}."


CONDITIONS: Mapping[str, Callable[[Fit, History], str]] = {
    "applied-twice": _applied_twice,
    "failed-but-applied": _failed_but_applied,
    "never-applied": _never_applied,
    "old-reads": _from_old_state("read", "reads"),
    "old-comparisons": _from_old_state("compare-and-set", "compare-and-sets"),
    "old-answers": _from_old_state("request", "requests"),
    "state-went-back": lambda fit, history: f"the whole state went back{_returns(fit.returns, history)}",
    "keys-went-back": _keys_went_back,
    "values-vanished": _values_vanished,
    "own-state": _own_state,
    "own-states": _own_states,
    "two-groups": _two_groups,
    "wrong-node": lambda fit, history: f"only {fit.nodes[0]} answers wrongly{_since(fit, history)}",
}
