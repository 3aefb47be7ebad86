"""What comes before the first test of a run: refusals, the choice of the backend, and the build."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from capsize.cluster.backends.backend import Backend
from capsize.cluster.backends.choose import backend_for_run, prepared_backend, try_node_image
from capsize.config import RunConfig
from capsize.history import store
from capsize.run.listing import Listing
from capsize.test.plan.planner import TestPlan, check_backend, plan_test, prepare_systems
from capsize.test.plan.upgrade import require_upgrade_fault
from capsize.text.progress_lines import backend_line


class Preparation:
    """Prepares the runs of one command. Each system is built once, here, so that no two workers build it."""

    def __init__(self, log: Callable[[str], object]) -> None:
        self._log = log
        self._backends: dict[tuple[str, str], tuple[Backend, str]] = {}
        self._built: dict[tuple[str, str, str], tuple[Backend, str]] = {}

    def check(self, config: RunConfig) -> list[TestPlan]:
        """Return the plan of each named test, or of the default faults. Raises UsageError or Refused."""
        store.check_name(config.folder_name)
        require_upgrade_fault(config)
        configs = [config] if config.has_default_faults else [test.config for test in Listing(config).tests()]
        plans = list(map(plan_test, configs))
        for plan in plans:
            check_backend(plan, self._backend(plan.config)[0])
        return plans

    def listing(self, config: RunConfig) -> Listing:
        """Return the listing of a run's tests. Raises as `check`, and AdapterError if the system cannot be built."""
        plan, *_ = self.check(config)
        if (key := (config.system, plan.config.backend, config.disk)) not in self._built:
            self._built[key] = prepared_backend(
                plan.config.backend,
                lambda name: self._backend(replace(plan.config, backend=name)),
                partial(prepare_systems, plan),
            )
        backend, why = self._built[key]
        self._log(backend_line(why))
        return Listing(config, backend)

    def _backend(self, config: RunConfig) -> tuple[Backend, str]:
        """Return a backend that has no hosts and only says what is possible, and why it was chosen."""
        if (key := (config.backend, config.disk)) not in self._backends:
            try_node_image(config.backend, backend_for_run(config, "run")[0])
            self._backends[key] = backend_for_run(config, "run")
        return self._backends[key]
