"""A finding in words: its rate, what it needs, and its cause. The terminal and issue.md share them."""

import math

from capsize.diagnosis.cause.sentences import general_clause
from capsize.finding.file import Finding
from capsize.finding.rate import Tally
from capsize.finding.reproducer import RealReproducer
from capsize.nemesis.scenario import built_in_scenario
from capsize.run.milder_faults import with_length
from capsize.text.formatting import count


def rate_sentence(finding: Finding) -> str:
    """Return how often the finding reproduces."""
    anomaly, tally = finding.anomaly, finding.tally
    if finding.exact:
        fresh = f", and with {tally.came_back} of {count(tally.tries, 'fresh seed')}" if tally.tries else ""
        return f"{anomaly} reproduces exactly in its simulated run{fresh}"
    if not tally.tries:
        return f"the rate of {anomaly} is not measured yet"
    if not tally.came_back:
        return f"{anomaly} did not reproduce in {count(tally.tries, 'run')}"
    after = "" if finding.after_s is None else f", after about {max(1, round(finding.after_s))} s"
    return f"{anomaly} reproduces in {tally.came_back} of {count(tally.tries, 'run')}{after}"


def cost_sentence(finding: Finding) -> str | None:
    """Return what it takes to confirm a fix; None if the finding cannot confirm one."""
    needed = finding.clean_runs_needed
    if needed is None:
        return None
    sentence = f"confirming a fix takes {count(needed, 'clean run')}"
    if finding.run_s is None:
        return sentence
    seconds = math.ceil(needed * finding.run_s)
    return f"{sentence}, about {seconds} s" if seconds < 100 else f"{sentence}, about {round(seconds / 60):,} min"


def facts_of(finding: Finding) -> list[tuple[str, str]]:
    """Return labelled lines. A condition, fault or setting is called needed only if the tries without it show that."""
    reproducer = finding.reproducer
    if not isinstance(reproducer, RealReproducer):
        return [("with", f"{reproducer.trial.size}; the simulator's checks of liveness may add faults")]
    config, steps, lines = reproducer.config, reproducer.schedule.steps, list[tuple[str, str]]()
    kinds = list(dict.fromkeys(step.kind for step in steps))
    others = [] if kinds else ["no fault"]
    settings = (f"{option}={value}" for option, value in config.options.items())
    for name in (*config.condition_names, *kinds, *settings):
        without = finding.without.get(name, Tally())
        shown = f"the condition {name}" if name in config.condition_names else with_length(name, steps)
        if not finding.tally.is_higher_than(without):
            others.append(shown)
            continue
        if says := finding.applied_conditions.get(name):
            shown += f": it fails {'only' if name in finding.needs else 'more often'} {says}"
        lines.append(("needs" if name in finding.needs else "helps", f"{shown}  (without it: {without})"))
    lines.append(("with", ", ".join([*others, count(config.nodes, "node"), f"the workload {config.workload}"])))
    if finding.shown_in is not None:
        kind = built_in_scenario(finding.shown_in)
        what = f" · {kind.says()}" if kind else ""
        lines.insert(0, ("scenario", f"{finding.shown_in}{what}"))
    if finding.symptoms:
        lines.append(("or", f"the scenario also failed as {', '.join(finding.symptoms)}; that counts as the same bug"))
    if config.skip_operations:
        lines.append(("load", f"leaves out these operations: {config.skip_operations.replace(',', ', ')}"))
    if finding.causes:
        best, *weaker = finding.causes
        rest = f" (or {count(len(weaker), 'other cause')})" if weaker else ""
        lines.append(("cause", f"every failing history fits this: {general_clause(best)}{rest}"))
    return lines
