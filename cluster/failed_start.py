"""What the nodes of a cluster that did not start can tell: their last errors, and where they listen."""

import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from capsize.cluster.agent.log_files import FOUND_SUFFIX
from capsize.cluster.agent.results import Listener
from capsize.cluster.node import Node
from capsize.cluster.protocols.json_lines import is_answer
from capsize.errors import NotLeader, in_words
from capsize.history.unknown_replies import MEANINGS, UNDECIDED, count_unknown_replies
from capsize.trace.logs.last_error import last_error
from capsize.trace.logs.levels import Level, level_of

LONGER_START = "if it needs longer, set start_timeout_s"
WRONG_REQUEST = f"if the server rejects the request itself, correct the client with `capsize doctor`; {LONGER_START}"
OTHER_ADDRESS = "make the server listen on the expected address, or on 0.0.0.0"
OUT_OF_REACH = "if the command hands the server to a service manager or to Docker, run it in the foreground instead"
MAX_ADDRESSES = 4


@dataclass(frozen=True, slots=True)
class StartState:
    """How far one node has come."""

    text: str
    advice: str | None = None
    """What to do, if a longer wait is unlikely to help."""
    has_ended: bool = False


class FailedTries:
    """Keeps the error that says most about why no node accepts a request: a server's answer, if there was one."""

    def __init__(self) -> None:
        self._latest: dict[str, tuple[int, Exception]] = {}
        """For each node, the rank of its error and the error."""

    def add(self, node: str, error: Exception, *, connected: bool, hurried: bool = False) -> None:
        """Note a try. A `hurried` one had little time left, so it does not replace an earlier error."""
        if isinstance(error, TimeoutError):
            rank = 0
        elif not connected or isinstance(error, OSError):
            rank = 1
        else:
            rank = 2 if isinstance(error, NotLeader) else 3
        if node not in self._latest or not (hurried or rank == 0):
            self._latest[node] = rank, error

    def describe(self) -> str:
        """Return the node and its error."""
        if not self._latest:
            return "no node was asked"
        node = max(self._latest, key=lambda name: self._latest[name][0])
        return f"{node}: {in_words(self._latest[node][1])}"

    @property
    def advice(self) -> str:
        """What to do, unless the state of a process says more."""
        for file, patterns in count_unknown_replies(error for _, error in self._latest.values()).items():
            lines = ", ".join(f"`{UNDECIDED} {pattern}`" for pattern in patterns)
            return f"add {lines} to REPLIES in {file}, with {MEANINGS} as {UNDECIDED}; {WRONG_REQUEST}"
        is_rejected = any(rank == 3 and is_answer(error) for rank, error in self._latest.values())
        return WRONG_REQUEST if is_rejected else LONGER_START


def examine_start(node: Node, output: str, *, owns_host: bool, quotes_any_line: bool = False) -> StartState:
    """Describe a node whose stdout and stderr end with `output`, and keep its other logs in its log directory.

    With `owns_host`, any file of the host may be such a log. Of a server that listens, only errors are quoted, unless
    `quotes_any_line` is set.
    """
    process = node.process()
    if process.pid is None:
        return StartState(f"{node.name} was not started")
    logs = node.agent.find_logs(everywhere=owns_host)
    for number, (path, text) in enumerate(logs.items(), 1):
        if not path.startswith(f"{node.log_dir}/"):
            name = posixpath.basename(path).removesuffix(".log")
            node.upload(text.encode(), f"{node.log_dir}/{name}.{number}{FOUND_SUFFIX}")
    if not process.alive:
        text = f"{node.name} has ended (code {process.code}){_last_lines(output, logs, only_errors=False)}"
        return StartState(text, OUT_OF_REACH if process.code == 0 else None, has_ended=True)
    listeners = node.agent.listeners()
    where, advice = _where_it_listens(node, listeners)
    lines = _last_lines(output, logs, only_errors=bool(listeners) and not quotes_any_line)
    return StartState(f"{node.name} is running{where}{lines}", advice)


def _last_lines(output: str, logs: Mapping[str, str], *, only_errors: bool) -> str:
    """Return the last error of the output and of the newest log that has one; without errors, their last lines."""
    own = last_error(output)
    of_files = [(line, posixpath.basename(path)) for path, text in logs.items() if (line := last_error(text)) != own]
    errors = [(line, name) for line, name in of_files if _is_error(line)]
    lines = [own] if own and (_is_error(own) or not only_errors) else []
    if errors or only_errors or _is_error(own):
        of_files = errors
    lines += [f"{line} (in {name})" for line, name in of_files[:1]]
    return f": {'; '.join(lines)}" if lines else ""


def _is_error(line: str) -> bool:
    return level_of(line) >= Level.ERROR


def _where_it_listens(node: Node, listeners: Sequence[Listener] | None) -> tuple[str, str | None]:
    """Return a clause if the server does not listen where it should, with advice if only the host is wrong."""
    missing = node.assigned_ports - {each.port for each in listeners or () if each.accepts(node.address)}
    if listeners is None or not missing:
        return "", None
    if not listeners:
        return ", but listens on no TCP port", None
    if on_other_host := next((each for each in listeners if each.port in missing), None):
        return f", but listens on {on_other_host} instead of {node.address}:{on_other_host.port}", OTHER_ADDRESS
    if unexpected := sorted({str(each) for each in listeners if each.port not in node.assigned_ports}):
        expected = " or ".join(f"{node.address}:{port}" for port in sorted(missing))
        return f", and listens on {', '.join(unexpected[:MAX_ADDRESSES])}, but not on {expected}", None
    return "", None
