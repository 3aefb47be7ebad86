"""Assumptions about single operations: each names its candidates, and edits the history for the chosen ones."""

from collections import Counter
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial

import numpy as np

from capsize.checker.assumptions.fit import Fit
from capsize.checker.assumptions.recheck import Key, OutOfSteps, Recheck, enough, smallest
from capsize.checker.assumptions.unapplied import answers_of
from capsize.checker.explain.anomalies.ledger import register_ledger
from capsize.checker.explain.effects import PLAIN_WRITES, observed, reads_and_writes_only, written
from capsize.checker.explain.revisions import repeats_in
from capsize.checker.linearizability.key_columns import Mask
from capsize.checker.models.model import typed
from capsize.history.cluster.node_status import integer
from capsize.history.columns import FAIL, History, Ints
from capsize.history.edits import as_unknown, backdated, merged, with_cells, without
from capsize.history.value_table import NONE

Edit = Callable[[Key, list[int]], History]
Choice = dict[Key, list[int]]
"""For each key, the operations whose edit makes it linearizable."""

STEPS_TO_REDUCE = 50_000
"""Steps for each try to say more about an assumption that fits."""
MAX_KEYS_FOR_OTHERS = 8
"""On this many keys, the search asks whether other operations would do as well."""


@dataclass(frozen=True, slots=True)
class Search:
    """How to find the operations that an assumption needs. Editing more of them must never harm."""

    candidates: Callable[[Key], Mask]
    edit: Edit
    fewest_nodes: bool = False
    """Of several choices, prefer one whose answers came from few nodes."""

    def run(self, recheck: Recheck, name: str) -> tuple[Fit | None, Choice]:
        """Return the fit, or None if the assumption does not fit some key; and the operations of each key."""
        choice = self._for_all_keys(recheck, {}, ())
        if choice is None:
            return None, {}
        reduced: list[Key] = []
        unique = False
        # If these steps run out, the assumption is proved, but perhaps for more operations than it needs.
        with suppress(OutOfSteps), recheck.within(STEPS_TO_REDUCE):
            if self.fewest_nodes:
                self._prefer_few_nodes(recheck, choice)
        with suppress(OutOfSteps), recheck.within(STEPS_TO_REDUCE):
            for key in recheck.keys:
                choice[key] = smallest(choice[key], partial(self._helps, recheck, key))
                reduced.append(key)
            unique = True  # as far as the steps last
            unique = not any(self._others_help(recheck, key, choice[key]) for key in reduced[:MAX_KEYS_FOR_OTHERS])
        rows = sorted(row for key in reduced for row in key.rows(choice[key]))
        size = len(rows) * len(choice) // len(reduced) if reduced else sum(map(len, choice.values()))
        nodes = tuple(sorted(_nodes(choice)))
        return Fit(name, size, tuple(rows), nodes, len(reduced) == len(choice), unique, narrow=True), choice

    def _prefer_few_nodes(self, recheck: Recheck, choice: Choice) -> None:
        """Change `choice` so that it does without as many nodes as possible."""
        excluded: list[str] = []
        for node in reversed(_nodes(choice)):
            if (fewer := self._for_all_keys(recheck, choice, (*excluded, node))) is not None:
                choice.update(fewer)
                excluded.append(node)

    def _for_all_keys(self, recheck: Recheck, known: Choice, excluded: Collection[str]) -> Choice | None:
        """Return operations that help each key, none from an `excluded` node."""
        choice: Choice = {}
        for key in recheck.keys:
            allowed = ~np.isin(key.servers, list(excluded))
            chosen = known[key] if key in known and allowed[known[key]].all() else self._among(recheck, key, allowed)
            if chosen is None:
                return None
            choice[key] = chosen
        return choice

    def _among(self, recheck: Recheck, key: Key, allowed: Mask) -> list[int] | None:
        """Return operations whose edit makes the key linearizable; those next to the contradiction are tried first."""
        indexes = np.flatnonzero(self.candidates(key) & allowed)
        ends_ns = np.maximum(key.columns.call_ns, key.columns.return_ns)[indexes]
        nearest = indexes[np.argsort(np.abs(ends_ns - key.wrong_ns), kind="stable")]
        return enough(nearest.tolist(), partial(self._helps, recheck, key))

    def _helps(self, recheck: Recheck, key: Key, chosen: list[int]) -> bool:
        return recheck.holds(self.edit(key, chosen))

    def _others_help(self, recheck: Recheck, key: Key, chosen: list[int]) -> bool:
        """Return whether others can replace the chosen operations; or one addition, as a sum does not name them."""
        indexes = np.arange(len(key.history))
        parts = [[index] for index in chosen] if key.amounts[chosen].all() else [chosen]
        return any(self._among(recheck, key, ~np.isin(indexes, part)) is not None for part in parts)


def _nodes(choice: Choice) -> list[str]:
    """Return the nodes of the chosen operations; first those that most keys have as their nearest one."""
    nearest = [str(key.servers[chosen[0]]) for key, chosen in choice.items()]
    nodes = {str(node) for key, chosen in choice.items() for node in key.servers[chosen]} - {""}
    return sorted(nodes, key=lambda node: (-nearest.count(node), node))


# --- a write took effect twice ---


def applied_twice(recheck: Recheck) -> Fit | None:
    """Add a copy of a write, with an unknown outcome. It is narrow if both took effect before the answer."""
    return _twice(recheck, _repeatable)


def twice_by_revisions(recheck: Recheck) -> Fit | None:
    """Add copies of the writes that revisions show to be repeated; of any write on keys without such evidence."""
    shown = {key: mask for key in recheck.keys if (mask := _repeated(key)).any()}
    return _twice(recheck, lambda key: shown[key] if key in shown else _repeatable(key)) if shown else None


def _repeated(key: Key) -> Mask:
    is_register = reads_and_writes_only(key.operations, key.model)
    writes = {each.write.identity for each in repeats_in(register_ledger(key.operations if is_register else ()))}
    return key.where(lambda op: op.identity in writes)


def _twice(recheck: Recheck, candidates: Callable[[Key], Mask]) -> Fit | None:
    fit, choice = Search(candidates, _with_copies).run(recheck, "applied-twice")
    if fit is None:
        return None
    in_time = False
    with suppress(OutOfSteps), recheck.within(STEPS_TO_REDUCE):
        in_time = fit.minimal and all(recheck.holds(_with_timely_copies(key, choice[key])) for key in choice)
    return replace(fit, narrow=in_time)


def _repeatable(key: Key) -> Mask:
    """Return the changes, except writes of a register whose value no answer shows."""
    changes: Mask = (key.columns.outcome != FAIL) & ~key.reads
    if not reads_and_writes_only(key.operations, key.model):
        return changes
    shown = key.shown
    return changes & (key.observes | key.where(lambda op: any(typed(value) in shown for value in written(op))))


def _with_copies(key: Key, chosen: list[int]) -> History:
    return merged(key.history, as_unknown(key.history, chosen).take(chosen))


def _with_timely_copies(key: Key, chosen: list[int]) -> History:
    """Return the history with copies that succeed while their originals are open."""
    results = np.where(key.history.has_f(["cas"]) & key.ok, key.history.table.code(True), NONE)
    return merged(key.history, key.history.with_columns(result=results.astype(np.int32)).take(chosen))


# --- a write that failed took effect ---


def failed_but_applied(recheck: Recheck) -> Fit | None:
    """Give a failed write an unknown outcome, and let a cas succeed that was answered false."""
    return Search(_refused, _as_applied).run(recheck, "failed-but-applied")[0]


def _refused(key: Key) -> Mask:
    refused: Mask = ((key.columns.outcome == FAIL) & ~key.observes) | key.refused_but_shown
    return refused


def _as_applied(key: Key, chosen: list[int]) -> History:
    swaps = [index for index in chosen if key.ok[index]]
    failed = [index for index in chosen if not key.ok[index]]
    return with_cells(as_unknown(key.history, failed), swaps, result=key.history.table.code(True))


# --- an acknowledged write never happened ---


def never_applied(recheck: Recheck) -> Fit | None:
    """Drop the effect of acknowledged writes. The search only makes it optional, as dropping more could harm."""
    search = Search(_unseen_changes, partial(_with_answers_kept, as_unknown))
    fit, choice = search.run(recheck, "never-applied")
    if fit is None:
        return None
    with recheck.within(STEPS_TO_REDUCE):
        if all(recheck.holds(_with_answers_kept(without, key, chosen)) for key, chosen in choice.items()):
            return fit
    recheck.was_undecided |= not fit.minimal
    return None


def _with_answers_kept(edit: Callable[[History, list[int]], History], key: Key, chosen: list[int]) -> History:
    """Return the edited history, in which the answers to the chosen changes remain as reads."""
    edited, answers = edit(key.history, chosen), answers_of(key.history.take(chosen), key.model)
    return merged(replace(edited, words=answers.words), answers) if len(answers) else edited


def _unseen_changes(key: Key) -> Mask:
    """Return the acknowledged changes, except those that alone can have made a value that an answer shows."""
    shown = key.shown
    changes = (key.columns.outcome != FAIL) & ~key.observes & ~key.changed_nothing
    values = [typed(written(op)) if is_change else None for op, is_change in zip(key.operations, changes, strict=True)]
    writers = Counter(values)
    is_seen = [
        isinstance(value, tuple) and len(value) == 1 and value[0] in shown and writers[value] == 1 for value in values
    ]
    unseen: Mask = key.ok & changes & (~np.array(is_seen, dtype=bool) | key.amounts | key.history.has_f(["delete"]))
    return unseen


# --- reads and comparisons used an old state ---


def old_reads(recheck: Recheck) -> Fit | None:
    """Let reads take effect before their calls."""
    return Search(_early_reads, _with_old_answers, fewest_nodes=True).run(recheck, "old-reads")[0]


def old_final_reads(recheck: Recheck) -> Fit | None:
    """Let final reads be old, too, if another final read of each key is not: a node may still be catching up."""
    if not any(_final(key).any() for key in recheck.keys):
        return None
    fit, choice = Search(_lagging_reads, _with_old_answers, fewest_nodes=True).run(recheck, "old-reads")
    if fit is None:
        return None
    for key, chosen in choice.items():
        finals = set(np.flatnonzero(key.ok & _final(key)).tolist())
        if fit.minimal and finals and finals <= set(chosen):
            return None
    return fit


def _final(key: Key) -> Mask:
    return key.where(lambda op: op.meta.get("final"))


def old_comparisons(recheck: Recheck) -> Fit | None:
    """Let a cas compare before its call, and write within its interval."""
    return _from_old_states(recheck, "old-comparisons", _comparisons)


def old_answers(recheck: Recheck) -> Fit | None:
    """Let reads, comparisons and the previous values in the answers to writes come from an old state."""
    if not any(_reading_changes(key).any() for key in recheck.keys):
        return None
    return _from_old_states(recheck, "old-answers", lambda key: _early_reads(key) | _reading_changes(key))


def _from_old_states(recheck: Recheck, name: str, candidates: Callable[[Key], Mask]) -> Fit | None:
    """Return the fit if each change can also read before it writes: the search leaves that order open."""
    fit, choice = Search(candidates, _with_old_answers, fewest_nodes=True).run(recheck, name)
    if fit is None:
        return None
    with recheck.within(STEPS_TO_REDUCE):
        for key, chosen in choice.items():
            borders = (key.columns.call, key.columns.ret)
            if not any(recheck.holds(_with_old_answers(key, chosen, border)) for border in borders):
                recheck.was_undecided = True  # a moment between call and answer may still do
                return None
    return fit


def _early_reads(key: Key) -> Mask:
    """Return the reads that may be old, without the final ones: these show what is left after the recovery."""
    return _lagging_reads(key) & ~_final(key)


def _lagging_reads(key: Key) -> Mask:
    """Return the reads, except those that name a log index as high as that of every earlier answer."""
    indexes = np.array([-1 if (index := integer(op.meta.get("log_index"))) is None else index for op in key.operations])
    answered = np.flatnonzero(key.ok)
    answered = answered[np.argsort(key.columns.ret[answered])]
    # A change without an index may be anywhere in the log.
    known = np.where((indexes < 0) & ~key.observes, np.iinfo(np.int64).max, indexes)[answered]
    highest = np.maximum.accumulate(np.concatenate([[0], known]))
    may_lag: Mask = indexes < highest[np.searchsorted(key.columns.ret[answered], key.columns.call)]
    return key.ok & (key.reads | key.changed_nothing) & may_lag


def _comparisons(key: Key) -> Mask:
    return key.ok & key.history.has_f(["cas"] if key.model.name in PLAIN_WRITES else [])


def _reading_changes(key: Key) -> Mask:
    """Return the comparisons, and the writes that answered with the previous value."""
    writes = key.history.has_f(["write", "put", "delete"] if key.model.name in PLAIN_WRITES else [])
    return _comparisons(key) | (writes & key.where(lambda op: observed(op) and written(op)))


def _with_old_answers(key: Key, chosen: list[int], border: Ints | None = None) -> History:
    """Return the history in which these operations may observe any earlier state.

    A change becomes two operations: an early read of its old value, and a plain write. `border` has for each
    operation a position in the history that lies between the two.
    """
    history = key.history
    observing = [index for index in chosen if key.observes[index] or key.changed_nothing[index]]
    swaps = sorted(set(chosen) - set(observing))
    if border is not None:  # make room between the positions
        columns = history.columns
        history = history.with_columns(
            call=3 * columns.call + 2, ret=np.where(columns.ret < 0, -1, 3 * columns.ret + 2)
        )
    early = history
    if swaps:
        history = replace(history, words=tuple(dict.fromkeys((*history.words, "read", "write"))))
        old = history.table.codes([observed(key.operations[index])[0] for index in swaps])
        new = history.table.codes([written(key.operations[index])[0] for index in swaps])
        early = with_cells(history, swaps, f=history.words.index("read"), value=NONE, result=old)
        history = with_cells(history, swaps, f=history.words.index("write"), value=new, result=NONE)
        if border is not None:
            early = with_cells(early, swaps, ret=3 * border[swaps])
            history = with_cells(history, swaps, call=3 * border[swaps] + 1)
    return merged(without(history, observing), backdated(early.take(chosen)))
