"""The Raft library of a system in virtual time, beside its real nodes: it shares the time of their hunt.

Bugs in votes and log conflicts can escape every run on real nodes, and show within seconds on the simulator. The
system's adapter builds the library's driver (`System.library`).
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from capsize.cluster.loading.find import make
from capsize.cluster.system import library_arguments
from capsize.config import RunConfig
from capsize.errors import CapsizeError, UsageError
from capsize.run.testbeds.simulated import SimulatedCore, driver, simulated_testbed

LIBRARY_SHARE = 0.3
"""The part of a hunt's turns that go to the library. They take less time than those on real nodes."""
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


def library_for_hunt(base: RunConfig, given: Mapping[str, Any], log: Callable[[str], object]) -> SimulatedCore | None:
    """Return the library of a hunt on real nodes; None if it cannot be simulated here.

    `given` has the fields that the user set: the number of nodes holds for the library, too, and so do the faults that
    the simulator knows. One line says what is simulated, or why it is not.
    """
    if "library" not in make(base.system, base.options).capabilities():
        return None
    try:
        library = simulated_library(base.system, base.options, nodes=base.nodes if "nodes" in given else None)
    except CapsizeError as error:
        log(f"library   not simulated: {error}")
        return None
    if "faults" in given:
        words = tuple(word for word in library.words if word in base.faults)
        if not words:
            log("library   not simulated: the simulator has none of the faults in --faults")
            return None
        library = replace(library, words=words)
    log(f"library   {library.about}, simulated in a share of the time")
    return library
