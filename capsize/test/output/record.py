"""The folder of a test in the store, with its run.json and schedule.json."""

import contextlib
import inspect
import itertools
import os
import threading
from collections.abc import Sequence
from dataclasses import asdict
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.declarations import stored_attributes
from capsize.errors import CapsizeError, Refused, StoreError, UsageError, in_words
from capsize.history import store
from capsize.history.clock import wall_offset_ns
from capsize.history.versions import VERSIONS
from capsize.masking import add_workload_source
from capsize.nemesis.schedule import Schedule
from capsize.test.evidence.removal import dump_logs
from capsize.test.monitors.machine_watch import is_full
from capsize.test.origin.embedded_libraries import embedded_libraries
from capsize.test.origin.fingerprint import files_of_class, files_of_servers, fingerprint_of_cluster
from capsize.test.origin.provenance import origin, product, tested_program, users_program
from capsize.test.plan.missing_hooks import is_users_own, missing_hooks, needs_changed_code
from capsize.test.plan.planner import TestPlan
from capsize.test.plan.possible_faults import build_simulate_command, explain_families, list_possible_faults
from capsize.test.plan.rare_states import find_unreached, list_reachable_states
from capsize.test.plan.setup import LastCheck
from capsize.test.plan.upgrade import option_value
from capsize.workloads import Workload

_numbers = itertools.count(1)


class TestRecord:
    """Makes the folder, and adds to run.json at each stage of the test, so that even a crashed run can be checked."""

    __test__ = False  # for pytest

    def __init__(self, plan: TestPlan, root: Path, *, argv: Sequence[str] = ()) -> None:
        config, setup, started = plan.config, plan.setup, datetime.now(UTC)
        self.folder = store.new_folder(root, config.folder_name, config.seed, started, setup.name)
        self.nodes_folder = self.folder / "nodes"
        self.label = f"{started:%Y%m%dt%H%M%Sz}-s{config.seed}-{os.getpid()}-{next(_numbers)}"
        self.metadata: dict[str, Any] = {
            "version": VERSIONS[store.RUN],
            "seed": config.seed,
            "config": plan.resolved_config.to_json(),
            "repeat": setup.repeat or config.command(),
            "kinds": _list_required_faults(plan.schedule),
            "argv": list(argv),
            "label": self.label,
            "owner": str(ProcessIdentity.this()),
            "campaign": setup.campaign,
            "suite": setup.suite,
            "test": setup.name,
            "tests_deadlines": LastCheck.DEADLINES in setup.last_checks,
            "model": plan.workload.model and plan.workload.model.name,
            "reads": list(plan.workload.reads),
            "isolation": plan.workload.isolation,
            "durable": plan.system.durable,
            "election_log": plan.system.election_log,
            "tested": product(plan.system),
            "client": users_program(plan.system),
            "started_at": started.isoformat(timespec="seconds"),
            **origin(),
        }
        """The content of run.json."""
        self._lock = threading.RLock()
        _note_expected_words(plan.workload)

    def update(self, **values: Any) -> None:
        """Set these keys, and write run.json."""
        with self._lock:
            self.metadata |= values
            store.write_json(self.folder / store.RUN, self.metadata)

    def add_note(self, note: str) -> None:
        """Add a note that the verdict shows."""
        self.update(notes=[*self.metadata.get("notes", ()), note])

    def add_backend(self, plan: TestPlan, cluster: Cluster, why: str) -> None:
        """Add the hosts, and what depends on them: the default faults, and what the run could test."""
        backend, system = cluster.backend, plan.system
        self.update(
            config=plan.resolved_config.to_json(),
            kinds=_list_required_faults(plan.schedule),
            backend={**backend.describe(), "name": backend.name, "why": why},
            nodes=[node.name for node in cluster.nodes],
            traces={node.name: list(system.traces(node)) for node in cluster.nodes},
            not_collected=None,
            library="" if plan.setup.is_chosen else build_simulate_command(plan),
            program=tested_program(system),
            upgraded=_describe_upgraded(plan),
            attributes=stored_attributes(system),
        )

    def add_running_servers(self, plan: TestPlan, cluster: Cluster) -> None:
        """Add what only the running servers show: their release, and what cannot be tested after all."""
        values: dict[str, Any] = {}
        if plan.default_faults is not None and self.metadata["campaign"]:
            values["families"] = explain_families(plan)
        values["possible"] = list_possible_faults(plan)
        if is_users_own(plan.config.system):
            groups = missing_hooks(plan.system, plan.able - plan.refused.keys())
            values["missing_hooks"] = [asdict(group) for group in groups if not needs_changed_code(group)]
        self.update(
            **values,
            config=plan.resolved_config.to_json(),
            kinds=_list_required_faults(plan.schedule),
            release=cluster.release(),
            libraries=embedded_libraries(files_of_servers(cluster)),
            fingerprint=fingerprint_of_cluster(cluster, plan.workload),
        )

    def add_clock(self, origin_ns: int) -> None:
        """Add the offsets that convert the times in the nodes' traces and logs to the test's clock."""
        self.update(origin_ns=origin_ns, wall_offsets_ns=[wall_offset_ns()])

    def write_schedule(self, schedule: Schedule) -> None:
        """Write schedule.json, and add its faults to run.json."""
        with self._lock:
            self.update(kinds=_list_required_faults(schedule))
            store.write_text(self.folder / store.SCHEDULE, schedule.to_text())

    def collect(self, plan: TestPlan, cluster: Cluster) -> list[str]:
        """Fetch the nodes' logs, traces and Raft logs; return a sentence for each that is missing."""
        values: dict[str, Any] = {
            "wall_offsets_ns": [*self.metadata["wall_offsets_ns"], wall_offset_ns()],
            "unchecked": cluster.unchecked(),
        }
        problems = cluster.collect(self.nodes_folder)
        if not problems:
            values["unreached"] = find_unreached(list_reachable_states(plan), self.folder)
        elif is_full(self.folder):
            problems += self._make_room()
        try:
            self.update(**values, not_collected=problems)
        except StoreError:  # the logs have just fitted, or a quota is used up
            problems += self._make_room()
            self.update(not_collected=problems)
        return [*problems, *dump_logs(cluster, self.nodes_folder)]

    def _make_room(self) -> list[str]:
        """Delete the largest of the collected files until the verdict has room; return a sentence for each."""
        files = [path for path in self.nodes_folder.rglob("*") if path.is_file()]
        deleted: list[str] = []
        with store.store_errors(self.nodes_folder, "make room for the verdict"):
            for path in sorted(files, key=lambda path: -path.stat().st_size):
                path.unlink()
                deleted.append(f"{path.relative_to(self.folder)} was left out, because the store's disk is full")
                if not is_full(self.folder):
                    break
        return deleted

    def abandon(self, error: BaseException) -> None:
        """Record why the test could not start. If it was refused, remove its folder instead: nothing has run."""
        if isinstance(error, UsageError | Refused):
            for name in (store.RUN, store.SCHEDULE, store.LOG):
                (self.folder / name).unlink(missing_ok=True)
            with contextlib.suppress(OSError):
                self.folder.rmdir()
        else:
            with contextlib.suppress(StoreError):  # the user sees the first error
                self.update(error=str(error) if isinstance(error, CapsizeError) else in_words(error))


def _note_expected_words(workload: Workload) -> None:
    """Keep a password such as `locked` from masking an answer that the workload or its model expects."""
    with contextlib.suppress(OSError, TypeError):  # a class may have no file
        for file in files_of_class(type(workload)):
            add_workload_source(file.read_text(errors="replace"))
        add_workload_source(Path(inspect.getfile(workload.model or type(workload))).read_text(errors="replace"))


def _describe_upgraded(plan: TestPlan) -> dict[str, Any] | None:
    """Return what is tested after the upgrade, and the values that `--then` replaces, as far as they are known."""
    if plan.upgraded is None:
        return None
    replaces = {name: option_value(plan.system, name) for name in plan.config.then}
    return {"tested": product(plan.upgraded), "program": tested_program(plan.upgraded), "replaces": replaces}


def _list_required_faults(schedule: Schedule) -> list[str]:
    """Return the kinds of faults that must land for a valid verdict."""
    return list(dict.fromkeys(step.kind for step in schedule.steps if not step.optional))
