"""The interface to a core: a Raft library that does no input or output itself.

docs/reference/driver-protocol.md describes its events.

    with closing(Driver("./driver")) as core:
        core.exchange([(17, 0, "tick")])  ->  [{"do": [["send", 2, "…", "Vote"]], "wake": 300000}]

A core in this process implements `exchange` without a program.
"""

import contextlib
import os
import select
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

import orjson

from capsize.checker.liveness.limits import CLAIMS
from capsize.credentials import note_options, note_settings
from capsize.diagnosis.crash_output import ProcessEnd
from capsize.errors import AdapterError, UsageError
from capsize.raft.quirks import Quirk
from capsize.simulator.drivers.guarantees import Guarantees, parse_guarantees
from capsize.simulator.drivers.setting_ranges import SettingRange, parse_ranges

PROTOCOL = 1
MAX_NODES = 64
"""Nodes of one run have numbers below this; so `node // 64` is the run."""
Event = Sequence[Any]
"""(node, now, kind, …): see docs/reference/driver-protocol.md."""
Answer = Mapping[str, Any]
REQUESTS = ("read", "write", "cas", "incr", "members", "snapshot", "transfer")
ACCEPTS = ("addresses", "damaged", "failed", "learners", "preempted", "reordered", "repeated", "values")
START_TIMEOUT_S = 300.0
"""How long a driver may take until its first answer: `go run .` compiles it before."""
ANSWER_TIMEOUT_S = 20.0
"""How long it may compute each later line."""
POLL_S = 0.5
MAX_CRASH_OUTPUT = 16_000
"""Bytes: enough for a report of AddressSanitizer."""
READ_BYTES = 1 << 16
"""What a pipe holds. Each read allocates this much first, and a larger block would cost system calls."""


@dataclass(frozen=True, slots=True)
class About:
    """What a core says about itself in its answer to `hello`."""

    name: str
    requests: tuple[str, ...] = ("read", "write")
    settings: Mapping[str, Sequence[Any]] = field(default_factory=dict[str, Sequence[Any]])
    """By name, the values that runs sample from."""
    accepts: tuple[str, ...] = ()
    kinds: tuple[str, ...] = ()
    """The kinds of messages that it sends, if it says so."""
    drift: float | None = None
    """The greatest difference in speed between two clocks that it tolerates; None: any."""
    failpoints: tuple[str, ...] = ()
    """The failpoints in its code that it reports."""
    traces: bool = False
    """Whether its answers have `facts`, the complete trace of the node. Only a core in this process can do that."""
    fresh_numbers: bool = False
    """Whether a removed member must never return under its old number."""
    claims: Mapping[str, Mapping[str, Any]] = field(default_factory=dict[str, Mapping[str, Any]])
    """The conditions of `CLAIMS` under which a majority still serves, each with the settings that this needs."""
    quirks: tuple[Quirk, ...] = ()
    """The quirks that its setting `quirk` can name. Only the reference Raft has some."""
    ranges: Mapping[str, SettingRange] = field(default_factory=dict[str, SettingRange])
    """The `settings` that are more than a list of values for the whole cluster."""
    rare: tuple[str, ...] = ()
    """The rare answers that its driver can give."""
    guarantees: Guarantees | None = None
    drift_settings: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """`drift` limits only the runs that have these settings."""

    def survives(self, condition: str, settings: Mapping[str, Any]) -> bool:
        """Return whether it claims to serve under this condition with these settings."""
        needed = self.claims.get(condition)
        return needed is not None and all(settings.get(name) == value for name, value in needed.items())


class CoreDied(Exception):
    """The process of a core ended, or did not answer; `output` is the end of its stderr."""

    def __init__(self, output: str, end: ProcessEnd) -> None:
        super().__init__(output, end)
        self.output = output
        self.end = end

    def __str__(self) -> str:
        return self.end.with_output(self.output)


class Core(Protocol):
    """Hosts the nodes of any number of runs."""

    @property
    def about(self) -> About: ...

    def exchange(self, events: Sequence[Event]) -> Sequence[Answer]:
        """Return one answer for each event, in the same order. Raises CoreDied."""
        ...

    def close(self) -> None:
        """End it."""
        ...


class Driver:
    """A core in a program of its own, which speaks JSON lines."""

    def __init__(self, command: str) -> None:
        """Start the program. Raises UsageError if it cannot start, AdapterError if it does not speak the protocol."""
        self.command = command
        self.shows_messages = False
        """Whether capsize's stderr also gets what the program writes to its own."""
        self.meanwhile: Callable[[], None] = lambda: None
        """Called now and then while the program computes; it may raise an exception to give up."""
        self._shown_bytes = 0
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115 (closed by `close`)
        try:
            self._process = subprocess.Popen(
                _argv(command), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._stderr, bufsize=0
            )
        except (OSError, ValueError, IndexError) as error:
            self._stderr.close()
            reason = error.strerror if isinstance(error, OSError) else error
            raise UsageError(f"--core: {command!r} cannot be started: {reason or error}") from error
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._in, self._out = self._process.stdin.fileno(), self._process.stdout.fileno()
        self._ready = select.poll()
        self._ready.register(self._out, select.POLLIN)
        self._timeout_s = START_TIMEOUT_S
        try:
            self.about = about_from(self.exchange([(0, 0, "hello", {"protocol": PROTOCOL})])[0])
        except CoreDied as died:
            self.close()
            raise AdapterError(f"--core: {command}: it did not answer to 'hello': {died}") from None
        except AdapterError as error:
            self.close()
            raise AdapterError(f"--core: {command}: {error}") from None
        self._timeout_s = ANSWER_TIMEOUT_S

    def exchange(self, events: Sequence[Event]) -> Sequence[Answer]:
        """Send one line of events; return the answers."""
        line = orjson.dumps(events, option=orjson.OPT_APPEND_NEWLINE)
        parts: list[bytes] = []
        try:
            sent = os.write(self._in, line)
            while sent < len(line):
                sent += os.write(self._in, line[sent:])
            while True:
                self._wait_for_output()
                if not (part := os.read(self._out, READ_BYTES)):
                    raise self._died()
                parts.append(part)
                if part.endswith(b"\n"):
                    break
        except BrokenPipeError:
            raise self._died() from None
        answer = parts[0] if len(parts) == 1 else b"".join(parts)
        try:
            answers: Any = orjson.loads(answer)
        except ValueError as error:
            raise AdapterError(f"its answer is not JSON ({error}): {_short(answer)}") from None
        if not isinstance(answers, list) or len(answers) != len(events):
            raise AdapterError(f"expected an array of {len(events)} answers, one for each event; got {_short(answer)}")
        return answers

    def _wait_for_output(self) -> None:
        """Wait until the program writes. Raises CoreDied if it takes too long."""
        left_s = self._timeout_s
        while not self._ready.poll(1000 * (POLL_S if left_s > POLL_S else left_s)):
            self.meanwhile()
            left_s -= POLL_S
            if left_s <= 0:
                raise self._died(self._timeout_s)

    def _died(self, timeout_s: float | None = None) -> CoreDied:
        """Return how the process ended, and the end of its stderr."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(1)
        self.show_messages()
        size = self._stderr.seek(0, os.SEEK_END)
        self._stderr.seek(max(0, size - MAX_CRASH_OUTPUT))
        output = self._stderr.read().decode(errors="replace").strip()
        return CoreDied(output, ProcessEnd(self._process.returncode, timeout_s))

    def show_messages(self) -> None:
        """Copy new messages of the program to capsize's stderr, if it `shows_messages`."""
        if self.shows_messages:
            file = self._stderr.fileno()
            messages = os.pread(file, os.fstat(file).st_size, self._shown_bytes)  # `seek` would move the program, too
            self._shown_bytes += len(messages)
            sys.stderr.write(messages.decode(errors="replace"))
            sys.stderr.flush()

    def close(self) -> None:
        """End the program."""
        for stream in (self._process.stdin, self._process.stdout):
            if stream is not None:
                with contextlib.suppress(OSError):
                    stream.close()
        try:
            self._process.wait(2)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        self.show_messages()
        self.shows_messages = False
        self._stderr.close()


def _argv(command: str) -> list[str]:
    """Return the arguments of the command that starts a driver; for a module in WebAssembly, those of its host."""
    argv = shlex.split(command)
    note_options({"core": command})
    note_settings([argv[1:], os.environ], Path())
    if len(argv) == 1 and argv[0].lower().endswith(".wasm"):
        from capsize.simulator.drivers.wasm.compiled import host_command

        return host_command(Path(argv[0]))
    return argv


def about_from(data: Any) -> About:
    """Return a core's answer to `hello`. Raises AdapterError with what is wrong."""
    if not isinstance(data, dict) or data.get("protocol") != PROTOCOL:
        raise AdapterError(f"the answer to 'hello' must have \"protocol\": {PROTOCOL}; got {_short(data)}")
    requests, settings = data.get("requests", ["read", "write"]), data.get("settings", {})
    accepts = data.get("accepts", [])
    for key, names, known in (("requests", requests, REQUESTS), ("accepts", accepts, ACCEPTS)):
        wrong = [name for name in names if name not in known] if isinstance(names, list) else [names]
        if wrong:
            raise AdapterError(f"{key} names {wrong[0]!r}; expected some of {', '.join(known)}")
    if not {"read", "write"} <= set(requests):
        raise AdapterError("requests must name at least read and write")
    ranges, rare = parse_ranges(settings), data.get("rare", [])
    if not isinstance(rare, list) or not all(isinstance(answer, str) and answer for answer in rare):
        raise AdapterError(f'rare must be a list of names, such as ["unreachable"]; got {_short(rare)}')
    drift, drift_settings = data.get("drift"), dict[str, Any]()
    if isinstance(drift, dict) and "share" in drift and isinstance(drift.get("settings"), dict):
        drift, drift_settings = drift["share"], drift["settings"]
    if drift is not None and (not isinstance(drift, int | float) or not 0 <= drift < 1):
        raise AdapterError(f"drift must be a share from 0 to 1, or have share and settings; got {_short(drift)}")
    kinds = tuple(str(kind) for kind in data.get("kinds", ()))
    failpoints = tuple(str(failpoint) for failpoint in data.get("places", ()))
    fresh = data.get("fresh_numbers", False)
    if not isinstance(fresh, bool):
        raise AdapterError(f"fresh_numbers must be true or false; got {_short(fresh)}")
    name, claims = str(data.get("name") or "core"), _claims(data)
    return About(
        name,
        tuple(requests),
        {key: setting.values for key, setting in ranges.items()},
        tuple(accepts),
        kinds,
        drift,
        failpoints,
        fresh_numbers=fresh,
        claims=claims,
        ranges={key: setting for key, setting in ranges.items() if setting.between or setting.varies},
        drift_settings=drift_settings,
        rare=tuple(rare),
        guarantees=parse_guarantees(data, REQUESTS),
    )


def _claims(data: Mapping[str, Any]) -> dict[str, Mapping[str, Any]]:
    claims: dict[str, Mapping[str, Any]] = {}
    for condition, key in CLAIMS.items():
        claim = data.get(key, False)
        if not isinstance(claim, bool | dict):
            expected = 'true, false or the settings that it needs: {"pre_vote": true}'
            raise AdapterError(f"{key} must be {expected}; got {_short(claim)}")
        if claim is not False:
            claims[condition] = {} if claim is True else claim
    return claims


def _short(data: object) -> str:
    text = data.decode(errors="replace") if isinstance(data, bytes) else str(data)
    return text if len(text) <= 200 else text[:200] + "…"
