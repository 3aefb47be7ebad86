"""What a verdict means for findings: the names of its anomalies, or why it proves nothing."""

from collections.abc import Iterable

from capsize.analysis.ignoring import DID_NOT_RECOVER, finding_name, first_ignored
from capsize.analysis.simulation.health import NEVER
from capsize.checker.cluster.expectations import is_timeout
from capsize.diagnosis.catalog import anomaly_name
from capsize.history.health_figures import HealthFigures
from capsize.history.verdict import Axis, Verdict


class Alarms:
    """What the results of real tests and of simulated trials have in common."""

    __slots__ = ()

    alarms: tuple[str, ...]
    """What was wrong, each once: names of anomalies, or ids of Raft invariants."""
    aliases: tuple[str, ...]
    """All names by which `--ignore` can call the anomalies, such as those of known bugs."""

    @property
    def names(self) -> tuple[str, ...]:
        """The names of the anomalies, each once, also where an alarm is the id of an invariant."""
        return tuple(dict.fromkeys(map(anomaly_name, self.alarms)))

    def first_of(self, names: Iterable[str]) -> str | None:
        """Return the first of these names of anomalies or known bugs, or ids of invariants, that showed."""
        return first_ignored(names, (*self.alarms, *self.names, *self.aliases))


def anomaly_names(verdict: Verdict) -> tuple[str, ...]:
    """Return the anomalies of a run, each once: ids of Raft invariants, names of others, and "did-not-recover".

    An unknown verdict has none.
    """
    checks = [finding_name(anomaly) for anomaly in verdict.anomalies]
    liveness = verdict.axes.get(Axis.LIVENESS)
    is_named = any(each.name == NEVER or "stall" in each.details or is_timeout(each) for each in verdict.anomalies)
    if liveness is not None and liveness.valid is False and not is_named:
        checks.append(DID_NOT_RECOVER)
    return tuple(dict.fromkeys(checks))


def any_succeeded(verdict: Verdict) -> bool:
    """Return whether any operation succeeded.

    >>> any_succeeded(Verdict("run", {}, figures={"health": {"outcomes": {"txn": {"fail": 9}}}}))
    False
    """
    return HealthFigures.of(verdict.figures).successes > 0


def why_unknown(verdict: Verdict) -> str:
    """Return why a run proved nothing. The last reason is the most specific: "none of 9 incr operations succeeded"."""
    axes = [axis for axis in (Axis.HARNESS, Axis.COVERAGE, Axis.LIVENESS, Axis.SAFETY) if axis in verdict.axes]
    reasons = [verdict.axes[axis].because for axis in axes if verdict.axes[axis].valid is not True]
    return next((because[-1] for because in reasons if because), "")
