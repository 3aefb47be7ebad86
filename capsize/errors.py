"""The errors that capsize raises on purpose.

    CapsizeError              printed as one line: what is wrong, the value, what is accepted, what to do next
    ├── UsageError            the command line or a config is wrong                          exit 254
    ├── HistoryError          a file or a list of events is not a valid history              exit 255
    ├── BackendError          a backend is unavailable, or broke during use                  exit 255
    ├── StoreError            the store cannot be read or written                            exit 255
    ├── AdapterError          the adapter or the system under test does not start            exit 255
    ├── Refused               a fault or capability is impossible here                       exit 254
    └── Declined              a fault could not happen this time; it is asked for again later

    DefiniteError             raised by a client: the operation surely did not happen, its outcome is `fail`

Bugs of capsize itself raise plain exceptions, such as AssertionError, and keep their traceback.
"""

from collections.abc import Iterable

from capsize.masking import Reach, masked


class CapsizeError(Exception):
    """Base of all errors that are printed as one line, without a traceback."""

    exit_code = 255

    def __init__(self, *args: object) -> None:
        """Mask secrets here: the process that prints the message may not know them."""
        super().__init__(*(masked(each, Reach.PROSE) if isinstance(each, str) else each for each in args))


class UsageError(CapsizeError):
    """The user asked for something that does not exist or cannot be done."""

    exit_code = 254


class HistoryError(CapsizeError):
    """A file or a sequence of events is not a valid history.

    `where` is "file:line", or the position of the event if no file was read.
    """

    def __init__(self, problem: str, *, where: str = "") -> None:
        super().__init__(f"{where}: {problem}" if where else problem)
        self.where = where
        self.problem = problem


class BackendError(CapsizeError):
    """A backend is unavailable, or broke while it was used."""


class StoreError(CapsizeError):
    """The store cannot be read or written."""


class AdapterError(CapsizeError):
    """The system under test, or its adapter, does not start."""


class Refused(CapsizeError):
    """This backend or system cannot do a fault, or lacks a capability; the message says why."""

    exit_code = 254


class Declined(CapsizeError):
    """A fault could not happen this time. Nothing was done; the fault counts as skipped, not as landed."""


class NotReady(AdapterError):
    """The cluster did not start in time."""


class Starved(NotReady):
    """The cluster did not start in time, on a machine that had hardly any free CPU."""


class DefiniteError(Exception):
    """Raise this in a client only if the system surely did not execute the operation, and never will."""


class NotLeader(DefiniteError):
    """Raise this in a client if the node refused the operation because it is not the leader.

    A node that should forward the operation, but knows or reaches no leader, raises a plain DefiniteError.
    """


def in_words(error: BaseException) -> str:
    """Return the type and the message of any exception, even if its `__str__` is broken.

    >>> in_words(TimeoutError("no answer"))
    'TimeoutError: no answer'
    >>> in_words(TimeoutError())
    'TimeoutError'
    """
    try:
        text = masked(str(error), Reach.PROSE)
        return f"{type(error).__name__}: {text}" if text else f"{type(error).__name__}{line_of(error)}"
    except Exception as another:
        return f"{type(error).__name__}, whose message cannot be read: {type(another).__name__}"


def line_of(error: BaseException, file: str | None = None) -> str:
    """Return where `error` was raised, as " (bank.py:12)": the innermost line, or the innermost line in `file`."""
    where, trace = "", error.__traceback__
    while trace is not None:
        path = trace.tb_frame.f_code.co_filename
        if file is None or path == file:
            where = f" ({path.rpartition('/')[2]}:{trace.tb_lineno})"
        trace = trace.tb_next
    return where


def no_such(kind: str, name: str, known: Iterable[str], *, flag: str = "", listing: str = "") -> UsageError:
    """Return the error for an unknown name, with the nearest known one; `listing` names the `capsize list` to see.

    >>> print(no_such("fault", "partitoin", ["kill", "partition"], flag="--faults", listing="faults"))
    --faults: unknown fault 'partitoin'; did you mean 'partition'? See `capsize list faults`.
    >>> print(no_such("mix", "x", ["storm", "turns"], flag="--mix"))
    --mix: unknown mix 'x'; expected one of storm, turns
    """
    import difflib

    names = sorted(known)
    near = difflib.get_close_matches(name, names, n=1, cutoff=0.5)
    problem = f"{flag}: " if flag else ""
    problem += f"unknown {kind} {name!r}; "
    problem += f"did you mean {near[0]!r}?" if near else f"expected one of {', '.join(names) or 'none'}"
    if listing:
        problem += f"{' ' if near else '. '}See `capsize list {listing}`."
    return UsageError(problem)
