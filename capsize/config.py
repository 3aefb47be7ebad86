"""The settings of one run. The same config, seed and code repeat the same schedule and requests.

Each field is declared once, here, together with its command-line option: the commands, their help, and the command
that repeats a run are made from these fields.
"""

import math
import re
import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields, is_dataclass
from functools import partial
from pathlib import Path
from typing import Any

from capsize.credentials import THEN, note_options, note_settings, refuse_masked
from capsize.errors import StoreError, UsageError, no_such
from capsize.masking import add_public, masked

BACKENDS = ("auto", "docker", "local", "ssh")
DISKS = ("auto", "ext4", "fuse", "plain")
"""plain: a folder of the host, on which disk faults are impossible."""
DEFAULT = "default"
"""The name for all scenarios and default faults that are possible; like "none", it cannot be combined with others."""
USUAL = "all scenarios; then partitions, kills, slow disks, transfers, snapshots and crash points, where possible"
"""What the help says about "default"."""

USUAL_RATE = 300.0
"""Operations per second that clients try to send unless the user says it; slow systems get fewer."""

MAX_DEFAULT_LOAD_S = 600.0
"""Without --time-limit, a default run waits so long for a slow cluster to get through its faults."""
LOAD_KEY = "load_s"
"""In run.json: how long the faults took, if a run with the same time limit would not reach them all."""

MAELSTROM = "maelstrom"
"""The system that runs the program of --bin."""

GIVEN = "given"
"""The field of a config that names the options that the user gave. Their values may equal the defaults."""


# -- fields that are options ---------------------------------------------------------------------------------------
@dataclass(frozen=True, slots=True)
class Option:
    """The command-line option of a field."""

    help: str
    short: str = ""
    """The one-letter flag, as "-t"."""
    flag: str = ""
    """The long flag; made from the field's name if empty."""
    metavar: str | None = None
    left_out: str = ""
    """The default as the help shows it, if the field's own default does not tell."""
    between: tuple[float, float] | None = None
    words: tuple[str, ...] = ()
    """The accepted values; any if empty."""


def option[T](default: T, help: str, **more: Any) -> T:
    """Return a dataclass field that is also a command-line option; `more` are fields of `Option`."""
    return field(default=default, metadata={"option": Option(help, **more)})


def flag_of(name: str, about: Option) -> str:
    """Return the flag of the field `name`.

    >>> flag_of("time_limit_s", Option("Seconds of load."))
    '--time-limit'
    """
    return about.flag or "--" + name.removesuffix("_s").replace("_", "-")


def is_given(config: Any, name: str) -> bool:
    """Return whether the field `name` of `config` was chosen: its option was given, or its value is not the default.

    >>> is_given(SchedulePattern(), "mix"), is_given(SchedulePattern(given=("mix",)), "mix")
    (False, True)
    """
    return name in getattr(config, GIVEN, ()) or getattr(config, name) != config.__dataclass_fields__[name].default


def words_of(config: Any, *, without: Collection[str] = ()) -> list[str]:
    """Return the command-line words for the fields of `config` that were chosen.

    >>> words_of(Ssh("hosts", user="root", sudo=True))
    ['--nodes-file', 'hosts', '--user', 'root', '--sudo']
    """
    words: list[str] = []
    for item in fields(config):
        value = getattr(config, item.name)
        if item.name in (*without, GIVEN) or not is_given(config, item.name) or value is False or value == "":
            continue
        if is_dataclass(value):
            words += words_of(value)
        if "option" not in item.metadata:
            continue
        flag = flag_of(item.name, item.metadata["option"])
        words.append(flag)
        if isinstance(value, float):
            words.append(f"{value:.15g}")
        elif value is not True:
            words.append(str(value))
    return words


def check_between(flag: str, value: float, least: float, most: float | None, unit: str = "") -> None:
    """Raise UsageError unless `least` <= `value` <= `most`; None as `most` means no limit."""
    if not (least <= value and (most is None or value <= most)):
        expected = f"{least} or more" if most is None else f"{least} to {most}"
        raise UsageError(f"{flag}: {value:.15g} is out of range; expected {expected}{unit and f' {unit}'}")


def check_fields(config: Any) -> None:
    """Raise UsageError, which names the flag, for the first field with a value that its option does not accept."""
    for item in fields(config):
        about: Option | None = item.metadata.get("option")
        if about is None:
            continue
        flag, value = flag_of(item.name, about), getattr(config, item.name)
        if about.words and value not in about.words:
            raise no_such(item.name, value, about.words, flag=flag)
        if about.between is not None:
            check_between(flag, value, *about.between, (about.metavar or "").lower())


# -- the configs ---------------------------------------------------------------------------------------------------
@dataclass(frozen=True, slots=True)
class Ssh:
    """How capsize reaches the hosts of --backend ssh."""

    nodes_file: str = option("", "ssh: the file that lists the hosts, one [user@]host[:port] per line.", metavar="FILE")
    user: str = option("", "ssh: login name for hosts without one in the nodes file.")
    port: int = option(22, "ssh: port for hosts without one in the nodes file.", between=(1, 65535))
    key: str = option("", "ssh: private key; without it, ssh-agent and ~/.ssh are tried.", metavar="FILE")
    known_hosts: str = option("", "ssh: known host keys, instead of ~/.ssh/known_hosts.", metavar="FILE")
    any_host_key: bool = option(False, "ssh: accept unknown host keys.")
    sudo: bool = option(False, "ssh: become root through sudo, which must not ask for a password.")

    def __post_init__(self) -> None:
        check_fields(self)


@dataclass(frozen=True, slots=True)
class SchedulePattern:
    """When faults are injected; docs/reference/schedules.md describes the mixes."""

    mix: str = option(
        "overlap",
        "How faults follow each other: overlap, turns, brisk, storm, bursts or swarm (docs/reference/schedules.md).",
        words=("overlap", "turns", "brisk", "storm", "bursts", "swarm"),
        left_out="overlap; without --faults, usually brisk",
    )
    fault_interval: float = option(
        0.0,
        "Seconds between two faults of the same kind. With --mix turns or brisk, this applies to any two faults. "
        "With --mix bursts, it is the time between bursts.",
        metavar="SECONDS",
        left_out="depends on --mix",
        between=(0, 3600),
    )
    fault_duration: str = option("2-4", "How long each fault lasts, as a range of seconds.")
    quiet_start: float = option(1.5, "Seconds of load before the first fault.", metavar="SECONDS", between=(0, 3600))
    quiet_period: float = option(
        0.0, "Seconds without any fault after each --fault-interval.", metavar="SECONDS", between=(0, 3600)
    )
    quorum: str = option(
        "any",
        "Whether faults must leave a quorum (keep), must break it (lose), or may do either (any).",
        words=("any", "keep", "lose"),
    )
    given: tuple[str, ...] = field(default=(), repr=False)
    """The fields whose options the user gave; see `is_given`."""

    def __post_init__(self) -> None:
        check_fields(self)
        self.durations()

    def durations(self) -> tuple[float, float]:
        """Return the shortest and the longest duration of a fault, in seconds.

        >>> SchedulePattern(fault_duration="0.5-3").durations(), SchedulePattern(fault_duration="2").durations()
        ((0.5, 3.0), (2.0, 2.0))
        """
        low, _, high = self.fault_duration.partition("-")
        try:
            least, most = float(low), float(high or low)
        except ValueError:
            least, most = 0.0, 0.0
        if not 0 < least <= most <= 3600:
            raise UsageError(f"--fault-duration: {self.fault_duration!r} is not a range of seconds; use e.g. 2-4")
        return least, most


# -- what default runs do ------------------------------------------------------------------------------------------
class FaultProfile(tuple[tuple[str, ...], ...]):
    """A value for `System.default_faults` that also says how to schedule its groups of faults.

    It is a tuple because adapters may also give plain groups. Those get the schedule of a run with --faults.
    A profile without groups keeps the faults of `DEFAULT_RUNS`.
    """

    pattern: SchedulePattern | None
    """None: each of `DEFAULT_RUNS` uses its own pattern, and adds its own faults."""
    without: tuple[str, ...]
    """Faults that no default run injects."""
    every_s: Mapping[str, float]
    """Seconds between two requests, for the faults that the mix `brisk` sends beside the others."""
    outage_s: float | None
    """How long a long outage lasts; None: `OUTAGE_SHARE` of the time limit. 0: default runs have none."""

    def __new__(
        cls,
        groups: Iterable[tuple[str, ...]] = (),
        pattern: SchedulePattern | None = None,
        *,
        without: Iterable[str] = (),
        every_s: Mapping[str, float] | None = None,
        outage_s: float | None = None,
    ) -> FaultProfile:
        profile = super().__new__(cls, groups)
        profile.pattern, profile.without = pattern, tuple(without)
        profile.every_s, profile.outage_s = dict(every_s or {}), outage_s
        return profile


OUTAGE_SHARE = 1 / 3
OUTAGES = ("partition:long", "kill:long")
"""A node that is cut off is preferred, because its timers run and its clients wait."""
DEFAULT_FAULTS = FaultProfile(
    [
        ("hand-over:late", "hand-over", "kill-leader", "kill-all"),
        ("partition",),
        ("pause-disk",),
        ("snapshot",),
        ("kill-again", "kill-all"),
        ("kill-catching-up",),
        ("crash-point",),
    ]
)
"""Faults for elections, network, disks, logs and restarts; the last ones of a group need fewer nodes, or no leader."""
INFREQUENT_FAULTS = FaultProfile(
    [("kill-leader", "kill-all"), ("partition",), ("pause-disk",), OUTAGES], SchedulePattern(fault_interval=14.0)
)
"""For systems whose elections take many seconds: one whose elections take 8 s still serves half of the time."""
SLOW_FAULTS = FaultProfile(
    [
        ("hand-over:lost", "hand-over", "kill-leader", "kill-all"),
        ("lead-after-restart", "kill"),
        ("kill-after-snapshot", "power-loss", "kill-all"),
        ("late-return",),
    ],
    SchedulePattern(mix="turns", fault_interval=7.0, fault_duration="1-2.5"),
)
"""For systems whose elections take seconds, but that serve at once afterwards. Each fault waits until all nodes have
caught up after the one before. `late-return` stands for the long outage: it lasts for such an election."""


@dataclass(frozen=True, slots=True)
class DefaultRun:
    """What capsize chooses for a run whose faults the user did not name."""

    faults: Sequence[tuple[str, ...]]
    """From each group the first that is possible. They follow the run's scenarios."""
    pattern: SchedulePattern = SchedulePattern(mix="turns", fault_interval=3.5)
    """One fault at a time: the cluster then serves in most of the time, and more writes meet each change."""
    load: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """Only in campaigns: the fields of the config that differ. Of several workloads, the first possible one."""
    brisk: SchedulePattern | None = None
    """Replaces `pattern` if elections are quick, and the run is long enough to give each fault the time it needs."""
    outage: tuple[str, ...] = OUTAGES
    """The group of its long outage."""
    usual_sizes: bool = False
    """Whether the options that force rare states keep their defaults, because they hide the usual states: with a
    snapshot every 20 entries, no follower ever repairs its log."""


DEFAULT_RUNS: Mapping[str, DefaultRun] = {
    DEFAULT: DefaultRun(
        (
            ("partition",),
            ("kill-leader", "kill-all"),
            ("pause-disk",),
            ("slow-disk:followers", "kill-again", "kill-all"),
            ("transfer-leader:failing",),
            ("transfer-leader:late", "pause-process"),
            ("snapshot",),
            ("transfer-leader",),
            ("crash-point",),
        ),
        brisk=SchedulePattern(mix="brisk", quiet_start=0.5),
    ),
    "default-2": DefaultRun(
        (
            ("power-loss", "kill-all"),
            ("kill-again", "kill"),
            ("snapshot",),
            ("partition",),
            ("crash-point:power", "crash-point"),
        ),
        load={"concurrency": 2},
        brisk=SchedulePattern(mix="brisk", quiet_start=0.5),
        outage=OUTAGES[::-1],
    ),
    "default-3": DefaultRun(
        (("pause-disk", "pause-process"), ("partition",), ("kill-leader", "kill")),
        SchedulePattern(),
        {"workload": ("lock",), "concurrency": 4},
        usual_sizes=True,
    ),
    "default-4": DefaultRun(
        (
            ("remove-member", "lead-after-restart", "pause-process"),
            ("kill-leader", "kill"),
            ("snapshot",),
            ("wipe-rejoin",),
        ),
        load={"workload": ("append", "kv"), "rate": 500.0},
        brisk=SchedulePattern(mix="brisk", fault_duration="1-2.5"),
    ),
    "default-5": DefaultRun(
        (("kill-catching-up", "kill"), ("clock-jump", "loss"), ("partition",), ("skip-time",)),
        SchedulePattern(),
        {"workload": ("watch", "large"), "concurrency": 2},
        outage=OUTAGES[::-1],
    ),
    "default-6": DefaultRun(
        (("kill",), ("partition",), ("pause-process",), ("pause-disk",), ("one-way",)),
        load={"workload": ("kv",)},
        brisk=SchedulePattern(mix="brisk", fault_duration="3.5-4.5"),
        usual_sizes=True,
    ),
    "default-7": DefaultRun(
        (
            ("crash-in-write", "crash-after-append", "crash-before-reply"),
            ("stop",),
            ("full-disk",),
            ("cpu-limit",),
            ("shape",),
            ("transfer-leader",),
            ("restore", "recover-quorum"),
        ),
        brisk=SchedulePattern(mix="brisk"),
    ),
}
"""The runs of a campaign without --faults; the eighth begins anew. Their names are accepted by --faults."""


def check_backend_options(backend: str, ssh: Ssh) -> None:
    """Raise UsageError for an unknown backend, for ssh without hosts, and for ssh options without ssh."""
    if backend not in BACKENDS:
        raise no_such("backend", backend, BACKENDS, flag="--backend")
    given = words_of(ssh)
    if given and backend not in ("ssh", "auto"):
        raise UsageError(f"{given[0]}: needs --backend ssh; --backend is {backend}")
    if not ssh.nodes_file and (backend == "ssh" or given):
        flag = given[0] if given else "--backend ssh"
        raise UsageError(f"{flag}: --nodes-file is missing; it lists the hosts, one [user@]host[:port] per line")


@dataclass(frozen=True, slots=True, kw_only=True)
class RunConfig:
    """The settings of one run. `name` has no effect on the test; `options` go to the system's adapter."""

    system: str = option("raft", "The system to test: a name from `capsize list systems`, module:Class or file.toml.")
    workload: str = option(
        "register", "What clients do: a name from `capsize list workloads`, module:Class or file.py:Class.", short="-w"
    )
    faults: tuple[str, ...] = option(
        (DEFAULT,),
        "Comma-separated scenarios and faults from `capsize list`, module:Class or module:function; or none.",
        short="-f",
        left_out=USUAL,
    )
    conditions: str = option(
        "",
        "Comma-separated conditions from `capsize list conditions`, under which scenarios are played.",
        metavar="NAMES",
    )
    skip_faults: str = option("", "Comma-separated default faults and scenarios to skip.", metavar="NAMES")
    skip_operations: str = option("", "Comma-separated operations that clients do not send.", metavar="NAMES")
    seed: int = field(
        metadata={
            "option": Option("Seed for the faults and requests.", short="-s", left_out="random", between=(0, 2**63 - 1))
        }
    )
    time_limit_s: float = option(
        30.0,
        "Seconds of load.",
        short="-t",
        left_out="until the default scenarios and faults are done; 30 with --faults",
        metavar="SECONDS",
        between=(1, 86_400),
    )
    nodes: int = option(5, "Number of nodes.", short="-n", left_out="5, or every host of --nodes-file", between=(1, 99))
    concurrency: int = option(3, "Clients per node.", short="-c", between=(1, 100))
    rate: float = option(
        USUAL_RATE, "Total operations per second, across all clients.", short="-r", between=(0.1, 100_000)
    )
    backend: str = option(
        "auto",
        "Where nodes run: docker, local or ssh. auto prefers docker to local, and picks ssh with --nodes-file.",
    )
    disk: str = option(
        "auto",
        "Where nodes keep data: ext4 (needs root), fuse (capsize's own file system) or plain (no disk faults). "
        "auto picks the first one that works.",
        words=DISKS,
    )
    name: str = option("", "Name of the run's folder below --store.", left_out="the workload's name")
    options: Mapping[str, str] = field(
        default_factory=dict[str, str],
        metadata={"option": Option("Set a system option as key=value; repeatable.", flag="--opt")},
    )
    then: Mapping[str, str] = field(
        default_factory=dict[str, str],
        metadata={"option": Option("Upgrade the nodes by changing this option, as key=value; repeatable.")},
    )
    timeout_s: float = option(1.0, "Seconds that a client waits for an answer.", metavar="SECONDS", between=(0.05, 600))
    """Short: a client that waits for a write in a cut-off leader sends nothing to the next one meanwhile."""
    recovery_timeout_s: float = option(
        30.0,
        "Seconds that a node may take to recover. Unless the system sets election_s, the cluster as a whole "
        "may take three times as long.",
        metavar="SECONDS",
        between=(1, 3_600),
    )
    schedule: str = option("", "Follow this schedule.json instead of generating one.", metavar="FILE")
    pattern: SchedulePattern = SchedulePattern()
    stop_at_anomaly: bool = option(False, "Stop the run at the first anomaly.")
    ssh: Ssh = Ssh()
    ignores_anomalies: bool = False
    """Whether --ignore was given: the run then compares the state even after an anomaly. It is not stored."""
    given: tuple[str, ...] = ()
    """The fields whose options the user gave; see `is_given`."""

    def __post_init__(self) -> None:
        check_fields(self)
        check_backend_options(self.backend, self.ssh)
        add_public([self.system, self.workload, *self.faults, self.name, self.schedule])
        note_settings([self.options, self.then], Path())
        if self.name and not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,99}", self.name):
            raise UsageError(f"--name: {self.name!r} is not a folder name; use letters, digits, '-', '_' and '.'")

    def __reduce__(self) -> tuple[Any, ...]:
        """Unpickle through `__post_init__`, so that a worker process knows the secrets, too."""
        return partial(type(self), **{item.name: getattr(self, item.name) for item in fields(self)}), ()

    @property
    def has_default_faults(self) -> bool:
        """Whether capsize chooses the faults for the system and the backend, because the user named none."""
        return not self.schedule and len(self.faults) == 1 and self.faults[0] in DEFAULT_RUNS

    @property
    def condition_names(self) -> tuple[str, ...]:
        """The names in `conditions`."""
        return tuple(self.conditions.replace(",", " ").casefold().split())

    @property
    def skipped_faults(self) -> tuple[str, ...]:
        """The names in `skip_faults`."""
        return tuple(self.skip_faults.replace(",", " ").split())

    @property
    def is_open_ended(self) -> bool:
        """Whether the run may go on until its faults are done, because the user named neither faults nor a limit."""
        return self.has_default_faults and not is_given(self, "time_limit_s")

    @property
    def folder_name(self) -> str:
        """The folder in the store for this run."""
        return self.name or self.workload.rpartition(":")[2].lower()

    def to_json(self) -> dict[str, Any]:
        """Return the config as JSON values."""
        values = asdict(self)
        del values["ignores_anomalies"]
        return values | {
            "faults": list(self.faults),
            "options": dict(self.options),
            "then": dict(self.then),
            "pattern": asdict(self.pattern) | {GIVEN: list(self.pattern.given)},
            GIVEN: list(self.given),
        }

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> RunConfig:
        """Return the config that `to_json` wrote; unknown keys, of a later version, are ignored."""
        try:
            before = {"pattern": data["tempo"]} if "tempo" in data else {}  # its name in stores of early versions
            config: RunConfig = _read(cls, {**before, **data, "faults": tuple(data.get("faults", ()))})
        except TypeError as error:
            raise StoreError(f"run.json: the config cannot be read: {error}") from error
        return config

    def command(self, *, with_seed: bool = True) -> str:
        """Return the exact command that repeats this run, without the defaults that the user left open.

        >>> RunConfig(seed=7, time_limit_s=20, faults=("kill",), options={"fsync": "off"}).command()
        'capsize run --system raft --faults kill --opt fsync=off --time-limit 20 --seed 7'
        """
        program = self.options.get("bin", "") if self.system == MAELSTROM else ""
        words = ["capsize", "run", *(["--bin", program] if program else ["--system", self.system])]
        if self.schedule or is_given(self, "workload"):  # otherwise a scenario may choose another one
            words += ["--workload", self.workload]
        words += ["--schedule", self.schedule] if self.schedule else ["--faults", ",".join(self.faults) or "none"]
        for key, value in sorted(self.options.items()):
            if key != "bin" or not program:
                words += ["--opt", f"{key}={value}"]
        for key, value in sorted(self.then.items()):
            words += ["--then", f"{key}={value}"]
        words += words_of(self, without=("seed", "system", "workload", "schedule", "faults", "options", "then"))
        if with_seed:
            words += ["--seed", str(self.seed)]
        return shlex.join(map(masked, words))


def replay_limit_s(run: Mapping[str, Any]) -> float:
    """Return the time limit with which the schedule of a stored run reaches all faults that the run did."""
    stored = (run.get("config", {}).get("time_limit_s"), run.get(LOAD_KEY))
    seconds = [value for value in stored if isinstance(value, int | float) and math.isfinite(value)]
    return max(seconds, default=RunConfig(seed=0).time_limit_s)


def _read(config: Any, data: Mapping[str, Any]) -> Any:
    known: dict[str, Any] = {item.name: data[item.name] for item in fields(config) if item.name in data}
    for item in fields(config):
        if is_dataclass(item.default) and item.name in known:
            known[item.name] = _read(type(item.default), known[item.name] or {})
    if GIVEN in known:
        known[GIVEN] = tuple(known[GIVEN])
    return config(**known)


def parse_options(pairs: Iterable[str], *, flag: str = "--opt") -> dict[str, str]:
    """Return `--opt key=value` words as a mapping.

    >>> parse_options(["fsync=off", "mutant=a,b"])
    {'fsync': 'off', 'mutant': 'a,b'}
    """
    options: dict[str, str] = {}
    for pair in pairs:
        key, equals, value = pair.partition("=")
        if not equals or not key:
            raise UsageError(f"{flag}: {pair!r} is not an option; expected key=value, e.g. fsync=off")
        if key in options:
            note_settings([f"{key}={options[key]}", pair])
            raise UsageError(f"{flag}: {key} is given twice ({options[key]} and {value})")
        options[key] = value
    refuse_masked(options)
    note_options(options, THEN if flag == "--then" else "")
    return options
