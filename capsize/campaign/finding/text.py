"""A finding in words: its rate, what it needs, and its cause. The terminal and issue.md share them."""

from __future__ import annotations

from capsize.campaign.finding.file import Finding
from capsize.campaign.finding.rate import Tally
from capsize.campaign.finding.scenario import RealScenario
from capsize.diagnosis.cause.sentences import general_clause
from capsize.text.formatting import count


def rate_sentence(finding: Finding) -> str:
    """Return how often the finding comes back."""
    anomaly, tally = finding.anomaly, finding.tally
    if not tally.tries:
        return f"the rate of {anomaly} is not measured yet"
    if not tally.came_back:
        return f"{anomaly} did not come back in {count(tally.tries, 'run')}"
    if finding.exact:
        return f"{anomaly} comes back in every simulated run"
    after = "" if finding.after_s is None else f", after about {max(1, round(finding.after_s))} s"
    return f"{anomaly} comes back in {tally.came_back} of {count(tally.tries, 'run')}{after}"


def facts_of(finding: Finding) -> list[tuple[str, str]]:
    """Return labelled lines. A fault or setting is called needed only if the tries without it show that."""
    scenario = finding.scenario
    if not isinstance(scenario, RealScenario):
        return [("with", f"{scenario.trial.size}; the simulator's checks of liveness may add faults")]
    config, lines = scenario.config, list[tuple[str, str]]()
    kinds = list(dict.fromkeys(step.kind for step in scenario.schedule.steps))
    others = [] if kinds else ["no fault"]
    for name in (*kinds, *(f"{option}={value}" for option, value in config.options.items())):
        without = finding.without.get(name, Tally())
        if finding.tally.is_higher_than(without):
            lines.append(("more with" if without.came_back else "needs", f"{name}  (without it: {without})"))
        else:
            others.append(name)
    lines.append(("with", ", ".join([*others, count(config.nodes, "node"), f"the workload {config.workload}"])))
    if finding.causes:
        best, *weaker = finding.causes
        rest = f" (or {count(len(weaker), 'other cause')})" if weaker else ""
        lines.append(("cause", f"every failing history fits this: {general_clause(best)}{rest}"))
    return lines
