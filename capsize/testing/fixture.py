"""The class behind the fixture `capsize`: a running cluster with clients, faults and a recorded history."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from capsize.checker.budget import Budget
from capsize.cluster.cluster import Cluster
from capsize.config import RunConfig
from capsize.history import load_history
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Verdict, merge
from capsize.nemesis.schedule import Schedule
from capsize.test.output.record import TestRecord
from capsize.test.output.results import write_reports
from capsize.test.phases.ending import Ending
from capsize.test.plan.planner import ClusterFactory, create_cluster, plan_test
from capsize.test.plan.setup import Setup
from capsize.test.running import RunningTest
from capsize.test.scenarios.conditions.outages import ConditionedNemesis
from capsize.test.scenarios.conditions.setting import set_up
from capsize.test.scenarios.session import Session
from capsize.workloads import Workload


class LiveHistory:
    """The history recorded so far, read anew from the file `path` on each use."""

    def __init__(self, path: Path, workload: Workload) -> None:
        self.path = path
        self._workload = workload

    def now(self) -> History:
        """Return the history so far; unfinished operations are `info`."""
        return load_history(self.path, strict=False)

    def __len__(self) -> int:
        return len(self.now())

    def __iter__(self) -> Iterator[Operation]:
        return iter(self.now())

    def check(self) -> Verdict:
        """Check the history so far with the workload's checkers, even during a fault."""
        history = self.now()
        return merge("so far", [checker.check(history, Budget()) for checker in self._workload.judges()])


class ClusterUnderTest(Session):
    """A cluster for one test: `open` starts it, `finish` checks the run, `close` removes everything at any time.

    It is the session that scenarios get, so a test can call a scenario, or begin as a copy of one.
    """

    history: LiveHistory

    def __init__(self, config: RunConfig, root: Path, *, repeat: str) -> None:
        without_faults = replace(plan_test(config, Setup(repeat=repeat)), schedule=Schedule((), config.seed))
        self.session = RunningTest(without_faults, TestRecord(without_faults, root))
        super().__init__(self.session)
        self.report: Path | None = None
        """The page of the run, once `finish` has written it."""

    # -- what a test uses ---------------------------------------------------------------------------------------
    @property
    def folder(self) -> Path:
        """The store folder of this run."""
        return self.session.record.folder

    @property
    def cluster(self) -> Cluster:
        """The cluster itself. Actions through it are not recorded."""
        return self.session.cluster

    # -- life cycle ----------------------------------------------------------------------------------------------
    def open(self, open_place: ClusterFactory = create_cluster) -> None:
        """Start the cluster and the recording. If that fails, remove everything and raise CapsizeError."""
        self.session.open(open_place)
        self.connect()
        set_up(self)
        self.nemesis.close()
        self.nemesis = ConditionedNemesis(self)
        self.history = LiveHistory(self.session.recorder.path, self.session.plan.workload)

    def finish(self) -> Verdict:
        """Heal all faults, read every key on every node, and check the history."""
        self.nemesis.close()
        self.session.recorder.phase("by-hand")  # the test chose when clients sent requests
        Ending(self.session).run()
        verdict = self.session.check()
        self.report = write_reports(self.folder, self.session.log)
        return verdict

    def close(self) -> None:
        """Heal all faults and remove the cluster. Safe at any time and more than once; takes a limited time."""
        self.session.close()
