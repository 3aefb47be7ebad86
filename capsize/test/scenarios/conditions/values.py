"""Learns which values the server takes, unless an earlier test has, and applies the conditions `large` and `text`."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from capsize.test.running import RunningTest
from capsize.test.scenarios.conditions import size, text
from capsize.test.scenarios.conditions.size import LargeValues
from capsize.test.scenarios.conditions.trial import PLAIN, Fate, Trial, explain_fixed_values
from capsize.test.scenarios.control import ClusterControl
from capsize.text.formatting import size as size_text
from capsize.workloads.framework.spec_texts import free_text_argument
from capsize.workloads.framework.spec_workload import SpecWorkload
from capsize.workloads.framework.spelling import Spelling


def choose_values(session: ClusterControl, new_burst: Callable[[], int]) -> LargeValues | None:
    """Apply or skip both conditions, before the first operation. Return what a test with large values must inform."""
    test, workload = session.test, session.test.plan.workload
    wanted = [name for name in (text.NAME, size.NAME) if name in test.conditions]
    if not wanted or (spelling := workload.spelling) is None:
        return None
    if reason := explain_fixed_values(workload):
        for name in wanted:
            test.conditions.skip(name, reason)
        return None
    if isinstance(workload, SpecWorkload):
        spelling.argument = free_text_argument(workload.definition)
    trial = Trial(test, spelling)
    with test.waiter.measure("the trial of values"):
        intact = _intact_texts(test, trial) if text.NAME in wanted else None
        largest = _largest_size(test, trial, spelling) if size.NAME in wanted else 0
    if intact:
        text.UnusualText(test, spelling, intact)
    return LargeValues(session, spelling, largest, new_burst) if largest else None


def _intact_texts(test: RunningTest, trial: Trial) -> frozenset[str]:
    workload, known = test.plan.workload, test.plan.setup.traits.intact_texts
    # A class numbers its objects. The hook `group_of` gets the keys of the history, so the server must get these, too.
    with_keys = not isinstance(workload, SpecWorkload) and not test.cluster.groups.are_named
    if intact := known.get(workload.name) or text.intact_forms(trial, with_keys=with_keys):
        _remember(test, intact_texts={**known, workload.name: intact})
    else:
        test.conditions.skip(text.NAME, _with_error("no unusual text came back intact", trial))
    return intact


def _largest_size(test: RunningTest, trial: Trial, spelling: Spelling) -> int:
    name, known = test.plan.workload.name, test.plan.setup.traits.value_sizes
    if name not in known and trial.of_value(PLAIN) is not Fate.INTACT:
        test.conditions.skip(size.NAME, _with_error("a short text as a value did not come back", trial))
        return 0
    spelling.extra_s = size.EXTRA_S
    if largest := known.get(name) or size.largest_size(trial):
        _remember(test, value_sizes={**known, name: largest})
    else:
        spelling.extra_s = 0.0
        smallest = size_text(size.with_headroom(size.SIZES[-1]))
        test.conditions.skip(size.NAME, _with_error(f"the server took no value of {smallest}", trial))
    return largest


def _remember(test: RunningTest, **learned: Any) -> None:
    setup = test.plan.setup
    test.plan = replace(test.plan, setup=replace(setup, traits=replace(setup.traits, **learned)))


def _with_error(reason: str, trial: Trial) -> str:
    return f"{reason} ({trial.error[:120]})" if trial.error else reason
