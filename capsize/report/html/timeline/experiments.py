"""The experiments of liveness mode: capsize suspected a stall, held the faults, and tried requests of its own."""

from dataclasses import dataclass

from capsize.checker.liveness.requests import READ_PROBE, WRITE_PROBE
from capsize.checker.liveness.service import MODE
from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject
from capsize.text.formatting import visible


@dataclass(frozen=True, slots=True)
class Experiment:
    """One period with the faults held. `suspects` are the stalls that it tested, each with its nodes."""

    start_us: int
    end_us: int
    suspects: list[str]
    probes: int
    succeeded: int
    outcome: str


def experiments_of(timeline: Timeline) -> list[Experiment]:
    """Return the experiments in the order of time."""
    probes = [JsonObject(line.value) for word in (WRITE_PROBE, READ_PROBE) for line in timeline.lines(word)]
    experiments: list[Experiment] = []
    for line in timeline.lines(MODE):
        value = JsonObject(line.value)
        start_ns = value.whole("call_ns") or line.time_ns
        its = [probe for probe in probes if start_ns <= (probe.whole("call_ns") or 0) <= line.time_ns]
        suspects = [f"{each.text('name')} of {', '.join(each.texts('nodes'))}" for each in value.children("suspects")]
        experiments.append(
            Experiment(
                start_ns // 1000,
                line.time_ns // 1000,
                [visible(suspect) for suspect in suspects],
                len(its),
                sum(probe.get("outcome") == "ok" for probe in its),
                visible(value.text("outcome"), 40),
            )
        )
    return experiments
