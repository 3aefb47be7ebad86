"""The Raft library of a system in virtual time, beside its real nodes: it shares the time of their hunt.

Bugs in votes and log conflicts can escape every run on real nodes, and show within seconds on the simulator. The
system's adapter builds the library's driver (`System.library`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from capsize.cluster.loading.find import make
from capsize.cluster.system import library_arguments
from capsize.errors import CapsizeError, UsageError
from capsize.suite.testbeds.real_nodes import RealNodes
from capsize.suite.testbeds.simulated import SimulatedCore, driver, simulated_testbed
from capsize.suite.testbeds.testbed import Testbed
from capsize.suite.trial import LibraryTrial, Trial, TrialResult

LIBRARY_SHARE = 0.3
"""The part of the trials that go to the library. They take less time than those on real nodes."""
BATCH_SIZE = 16


def simulated_library(
    system: str, options: Mapping[str, str], *, fixed: Mapping[str, str] | None = None, **arguments: Any
) -> SimulatedCore:
    """Return the testbed for the library of a system, built if necessary.

    `fixed` has settings of the driver that the user chose; `arguments` has further arguments of `simulated_testbed`.

    Raises UsageError if its adapter has none, AdapterError with one line if it cannot be built.
    """
    adapter = make(system, options)
    if "library" not in adapter.capabilities():
        raise UsageError(
            f"--system: the adapter of {system} has no Raft library to simulate; use --core with a driver of your own "
            "(docs/how-to/simulate-a-library.md)"
        )
    library = adapter.library()
    known = driver(library.core).core.about.settings
    usual = {name: value for name, value in library.settings.items() if name in known}
    testbed = simulated_testbed(library.core, fixed={**usual, **(fixed or {})}, **arguments)
    library_of = {"system": system, "options": dict(options)}
    return replace(testbed, named=library_arguments(system, adapter), library_of=library_of)


@dataclass(frozen=True, slots=True)
class WithLibrary(Testbed):
    """A `Testbed` of two: most trials run on real nodes, the others simulate the library."""

    nodes: RealNodes
    library: SimulatedCore

    @property
    def about(self) -> str:
        """The system, and its library."""
        return f"{self.nodes.about} with {self.library.about}"

    @property
    def faults(self) -> tuple[str, ...]:
        """The faults on real nodes."""
        return self.nodes.faults

    def generate(self, seed: int) -> Trial:
        """Return a trial on real nodes. The hunt puts batches of simulated runs between these."""
        return self.nodes.generate(seed)

    def testbed_for(self, trial: Trial) -> Testbed:
        """Return the testbed that runs the trial."""
        return self.library if isinstance(trial, LibraryTrial) else self.nodes

    def execute(self, trial: Trial) -> TrialResult:
        """Run a trial on its testbed."""
        return self.testbed_for(trial).execute(trial)

    def command(self, trial: Trial, folder: Path) -> str:
        """Return the command that repeats the trial."""
        return self.testbed_for(trial).command(trial, folder)


def with_library(nodes: RealNodes, given: Mapping[str, Any], log: Callable[[str], object]) -> RealNodes | WithLibrary:
    """Return the testbed of a hunt on real nodes, with their library if it can be simulated here.

    `given` has the fields that the user set: the number of nodes holds for the library, too, and so do the faults that
    the simulator knows. One line says what is simulated, or why it is not.
    """
    base = nodes.base
    if "library" not in make(base.system, base.options).capabilities():
        return nodes
    try:
        library = simulated_library(base.system, base.options, nodes=base.nodes if "nodes" in given else None)
    except CapsizeError as error:
        log(f"library   not simulated: {error}")
        return nodes
    if "faults" in given:
        words = tuple(word for word in library.words if word in base.faults)
        if not words:
            log("library   not simulated: the simulator has none of the faults in --faults")
            return nodes
        library = replace(library, words=words)
    log(f"library   {library.about}, simulated in a share of the time")
    return WithLibrary(nodes, library)
