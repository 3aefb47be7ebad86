"""The condition `large`: the largest values that the server accepts, alone, in bursts, and as a backlog."""

import threading
from collections.abc import Callable, Sequence

from capsize.checker.liveness.limits import BYTES_PER_S, LARGE_BYTES
from capsize.history.operation import Value
from capsize.nemesis.faults.partition import Partition
from capsize.test.scenarios.conditions.trial import Fate, Trial
from capsize.test.scenarios.control import ClusterControl
from capsize.text.formatting import size as size_text
from capsize.workloads.framework.spelling import Form, NewValue, Spelling

NAME = "large"
SIZES = (1 << 20, 1_000_000, 500_000, 240_000, 110_000, 50_000, 20_000, 5_000)
"""Each of the smaller ones fits below a common limit, with its headroom."""
HEADROOM_SHARE, HEADROOM = 0.03, 8000
"""A trial adds this share and these bytes to a size, because the test adds keys and further items to a value."""
BURST = 6
BACKLOG_BURSTS, BACKLOG_BYTES = 12, 17 << 20
"""A backlog ends at either limit."""
SCENARIO_BYTES = 12 << 20
"""What the scenario's own objects get. The rest is left for backlogs."""
EXTRA_S = 2 * BURST * SIZES[0] / BYTES_PER_S
"""A request may wait behind a burst, which goes to two followers."""


def with_headroom(size: int) -> int:
    """Return the size that the server must take in a trial, for values of this size."""
    return round(size * (1 + HEADROOM_SHARE)) + HEADROOM


def largest_size(trial: Trial) -> int:
    """Return the largest size that the server accepts, or 0. If it accepts one and damages it, the test shows that."""
    for size in SIZES:
        if trial.of_value(Form(NAME, with_headroom(size))) is not Fate.REFUSED:
            return size
    return 0


class LargeValues:
    """Chooses which values are large. The large values of a test add up to at most `LARGE_BYTES`.

    `new_burst` sends one command with a new value to each of `BURST` objects at once, and returns how many succeeded.
    """

    def __init__(self, session: ClusterControl, spelling: Spelling, size: int, new_burst: Callable[[], int]) -> None:
        self._session, self._spelling, self._new_burst = session, spelling, new_burst
        self._form = Form(NAME, size)
        self._bytes = self._scenario_bytes = 0
        self._due = 0
        """How many of the next values of the scenario's objects are large."""
        self._always: set[Value] = set()
        self._scenario_keys: set[Value] = set()
        self._fillers: set[Value] = set()
        self._load_values = 0
        self._began_s = session.test.waiter.now_s()
        self._has_backlog = False
        """Whether a backlog was written since all nodes were last seen together."""
        self._has_filled_log = False
        self._writing = threading.Lock()
        spelling.value_choosers.insert(0, self._choose)
        spelling.listeners.append(self._note)

    def add_objects(self, keys: Sequence[Value], *, large: bool = False, fillers: bool = False) -> None:
        """Take new objects of a scenario. With `large`, each value is large; those of other `fillers` never are."""
        self._spelling.unique_keys.update(keys)
        (self._fillers if fillers else self._scenario_keys).update(keys)
        if large:
            self._always.update(keys)

    def keep_short(self, keys: Sequence[Value]) -> None:
        """Give these fillers no further large values."""
        self._always.difference_update(keys)

    def before_commands(self, *, at_once: int = 1) -> None:
        """Make the next value of the scenario's objects large, or a burst of those that are sent at once."""
        self._due = min(at_once, BURST)

    def after_commands(self) -> None:
        """Write a backlog if a node has missed the commands that have just succeeded."""
        if not self._has_absent_node():
            self._has_backlog = False
        elif not self._has_backlog:
            self._write_backlog()

    def before_filling(self) -> None:
        """Begin the filling of a log with a backlog: the first time, and whenever a node misses it."""
        if not self._has_backlog and (not self._has_filled_log or self._has_absent_node()):
            self._write_backlog()

    def _has_absent_node(self) -> bool:
        session, active = self._session, self._session.test.active
        is_cut = any(isinstance(fault.step.fault, Partition) for fault in session.nemesis.active)
        return is_cut or any(active.impaired(name) or active.held("out", name) for name in session.names)

    def _write_backlog(self) -> None:
        if not self._writing.acquire(blocking=False):
            return
        try:
            self._has_backlog, self._has_filled_log = self._has_absent_node(), True
            end = min(self._bytes + BACKLOG_BYTES, LARGE_BYTES - self._form.size)
            for _ in range(BACKLOG_BURSTS):
                if self._bytes >= end or not self._new_burst():
                    return
        finally:
            self._writing.release()

    def _choose(self, new: NewValue) -> Form | None:
        size = self._form.size
        if new.is_probe or not new.may_be_bulky or self._bytes + size > LARGE_BYTES:
            return None
        if not self._is_turn_of(new.key):
            return None
        self._bytes += size
        return self._form

    def _is_turn_of(self, key: Value) -> bool:
        """Return whether the key's next value is large, and count it if so."""
        if key in self._always:
            return True
        if key in self._fillers:
            return False
        if key not in self._scenario_keys:
            is_due = self._load_values < self._load_allowance()
            self._load_values += is_due
            return is_due
        if not self._due or self._scenario_bytes >= SCENARIO_BYTES:
            return False
        self._due, self._scenario_bytes = self._due - 1, self._scenario_bytes + self._form.size
        return True

    def _load_allowance(self) -> int:
        """Return how many large values the random load and single clients may have had: bursts, evenly spread."""
        test = self._session.test
        if test.clients.loads and not test.clients.loads[0].has_written:  # everything waits for the first write
            return 0
        bursts = LARGE_BYTES / (BURST * self._form.size)
        return BURST * (1 + int(bursts * (test.waiter.now_s() - self._began_s) / test.config.time_limit_s))

    def _note(self, form: Form) -> None:
        if form is self._form:
            self._session.test.conditions.applied(NAME, f"with values of {size_text(form.size)}")
