"""Adapts a finding of another release, whose built-in scenarios may have had other faults and steps."""

from dataclasses import replace

from capsize.cluster.backends.choose import backend_for_run
from capsize.finding.file import Finding
from capsize.finding.reproducer import RealReproducer
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.scenario import built_in_scenario
from capsize.test.plan.facts import facts_of
from capsize.test.plan.why_not import why_not
from capsize.version import __version__

FAULT_OF_STEP = {"hold": "slow-disk:fsync"}
"""A step is possible wherever this fault is."""


def for_this_release(finding: Finding) -> Finding:
    """Return the finding with only those conditions that today's scenarios can meet. Raises as `facts_of`.

    If a fault is possible here, and a scenario reaches its state without it, the scenario has changed. So only the
    impossible faults stay required: a scenario leaves them out, and may then miss the bug.
    """
    reproducer = finding.reproducer
    if finding.release == __version__ or not isinstance(reproducer, RealReproducer):
        return finding
    if finding.shown_in is not None and built_in_scenario(finding.shown_in):
        finding = replace(finding, steps_before=None)
    parts = {entry: entry.partition(" in ") for entry in finding.scenario_faults}
    built_in = {entry: name for entry, (name, _, scenario) in parts.items() if built_in_scenario(scenario)}
    if not built_in:
        return finding
    facts = facts_of(replace(reproducer.config, faults=(), then={}))
    facts = facts.on(backend_for_run(facts.config, "replay")[0])

    def is_required(entry: str) -> bool:
        if entry not in built_in:
            return True
        fault = FAULT_OF_STEP.get(built_in[entry], built_in[entry])
        return fault in FAULTS and bool(why_not(fault, facts))

    return replace(finding, scenario_faults=tuple(filter(is_required, finding.scenario_faults)))
