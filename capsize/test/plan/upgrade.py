"""`--then`: makes the second adapter of a run, and refuses an upgrade that cannot work or would test nothing."""

import contextlib
from collections.abc import Generator

from capsize.cluster.fetch.versions import is_older
from capsize.cluster.loading.declarative import DescribedSystem, options_of
from capsize.cluster.loading.find import make
from capsize.cluster.system import System
from capsize.cluster.upgrade import keep_common_promises, why_no_downgrade
from capsize.config import RunConfig
from capsize.errors import CapsizeError, Refused, UsageError
from capsize.history.cluster.upgrades import UPGRADES
from capsize.nemesis.faults.upgrade import Upgrade
from capsize.nemesis.schedule import Step


def make_upgraded(config: RunConfig, system: System) -> System | None:
    """Return the adapter with the options of `--then`, or None. `system` then promises only what both do."""
    if not config.then:
        return None
    if not system.options:
        raise UsageError(f"--then: {config.system} has no options; add one for what changes (docs/reference/toml.md)")
    with blaming_then():
        upgraded = make(config.system, {**config.options, **config.then})
    if all(option_value(system, name) == option_value(upgraded, name) for name in config.then):
        name, value = next(iter(config.then.items()))
        raise UsageError(
            f"--then {name}={value}: changes nothing, because the nodes start with that; "
            f"name what they start with: --opt {name}=…"
        )
    _check_direction(system, upgraded)
    keep_common_promises(system, upgraded)
    return upgraded


def _check_direction(system: System, upgraded: System) -> None:
    """Refuse an older release that `downgrades` rules out: the servers would stop, which counts as a crash."""
    first, then = _version_of(system), _version_of(upgraded)
    if not system.downgrades or not is_older(then, first):
        return
    if first.startswith(f"{then}."):
        raise UsageError(f"--then version={then}: the nodes start with {first} of this series; name a release")
    if why := why_no_downgrade(system, first, then):
        raise Refused(f"--then version={then}: this is a downgrade from {first}, but {why}")


def _version_of(system: System) -> str:
    return str(option_value(system, "version") or "")


@contextlib.contextmanager
def blaming_then() -> Generator[None]:
    """Let errors in this block name `--then`: adapters do not know which flag gave them an option."""
    try:
        yield
    except CapsizeError as error:
        text = str(error)
        raise type(error)(f"--then{text[len('--opt') :]}" if text.startswith("--opt") else f"--then: {text}") from error


def option_value(system: System, name: str) -> str | None:
    """Return the value of an option, also if it is the default; None if that is unknown."""
    if name == "version" and isinstance(version := getattr(system, name, None), str):
        return version
    values = options_of(system.description) if isinstance(system, DescribedSystem) else system.drawn
    return system.chosen.get(name, values[name][0] if name in values else None)


def require_upgrade_fault(config: RunConfig) -> None:
    """Raise UsageError if the user gave `--then`, and named faults that would never use it."""
    if config.then and not config.has_default_faults and not config.schedule and not {*UPGRADES} & {*config.faults}:
        raise UsageError(f"--then: no fault uses it; add one: --faults {','.join([Upgrade.word, *config.faults])}")


def explain_upgrade(system: System, upgraded: System | None, step: Step) -> str:
    """Return why a step cannot upgrade or downgrade a node; "" if it can, or is another fault."""
    if not isinstance(step.fault, Upgrade):
        return ""
    if upgraded is None:
        example = "version" if "version" in system.options else next(iter(system.options), "NAME")
        return f"needs the options that change; add --then {example}=…"
    if not step.fault.upgrades and (why := why_no_downgrade(upgraded, _version_of(upgraded), _version_of(system))):
        return f"is impossible: {why}"
    return ""
