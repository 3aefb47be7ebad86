"""`issue.md`: an invalid run as text that can be pasted into a project's tracker. It claims no more than was seen."""

import contextlib
import json
import os
import shlex
import textwrap
from collections.abc import Iterable, Sequence
from dataclasses import replace
from html import escape
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

from capsize.config import RunConfig, replay_limit_s
from capsize.diagnosis.known_bugs import matches
from capsize.history import store
from capsize.history.cluster.schedule_steps import begun_scenarios, scheduled_faults
from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly
from capsize.report.stored_run import Files, StoredRun, files_in, read_stored
from capsize.report.summary import Summary, summarize
from capsize.report.summary_text import body_lines
from capsize.report.text import client_program, upgrade_text
from capsize.text.formatting import command_line, several_lines, visible
from capsize.text.markdown import code_block, inline
from capsize.version import __version__

MAX_UNFOLDED_LINES = 30
REPEAT = "## To repeat"
MAX_REASONS = 12


class Repetition(NamedTuple):
    """A command that repeats a failure, and the name and text of the file that it reads."""

    command: str
    file: str | None = None
    text: str = ""


def write_issue(folder: Path) -> None:
    """Write the issue about the run in `folder` from its files; if the run is not invalid, remove an old issue."""
    if StoredRun.read(folder).verdict.valid is False:
        store.write_text(folder / store.ISSUE, issue_text(folder))
    else:
        (folder / store.ISSUE).unlink(missing_ok=True)


def issue_text(
    folder: Path, *, repetition: Repetition | None = None, how_often: str | None = None, cause: str | None = None
) -> str:
    """Return the issue about a stored run, with the names of the user's files that it needs.

    After several runs, `repetition` and `cause` replace the run's own, and `how_often` is a section in Markdown.
    """
    stored = StoredRun.read(folder)
    summary, config = summarize(stored, folder=folder), _config_of(stored.facts)
    if cause is not None:
        summary = replace(summary, cause=cause, other_causes=0)
    needed = _own_files(config, stored.facts.child("client").text("command")) if config else []
    repetition = repetition or _repetition(stored, summary, files_in(folder))
    return _text(stored, summary, repetition, needed, how_often)


def issue_of_page(stored: StoredRun, files: Files, summary: Summary | None) -> str:
    """Return the text that a page offers for copying; "" without anomalies or an invalid verdict.

    It is the run's `issue.md` if that is about this verdict. Only that names the user's files: a page reads nothing
    outside its run.
    """
    if stored.verdict.valid is not False and not stored.verdict.anomalies:
        return ""
    summary = summary or summarize(stored)
    text = _text(stored, summary, _repetition(stored, summary, files), [])
    with contextlib.suppress(OSError):
        written = files(store.ISSUE).decode("utf-8", "replace")
        if written.partition(REPEAT)[0] == text.partition(REPEAT)[0]:
            return written
    return text


def _text(
    stored: StoredRun, summary: Summary, repetition: Repetition, needed: Sequence[str], how_often: str | None = None
) -> str:
    run, config = stored.facts, _config_of(stored.facts)
    named = run.child("config").text("system") or Path(run.child("config").text("history")).name or "A history"
    system = tested(config, run) if config else visible(named, 200)
    lines = [f"# {inline(system)}: {inline(visible(summary.headline, 300))}"]
    if body := textwrap.dedent("\n".join(body_lines(replace(summary, known=()), MAX_UNFOLDED_LINES))):
        lines += ["", *code_block(body)]
    if summary.rule is not None:
        lines += ["", f"The rule: {inline(summary.rule)}"]
    if stored.conditions is not None:
        lines += ["", f"The test was played {inline(stored.conditions)}."]
    lines += _known_bugs(stored.root_cause.order)
    if summary.example is not None:
        if last_lines := several_lines(summary.example.details.get("last_lines")):
            lines += ["", "The end of the server's log:", "", *code_block(last_lines)]
        reasons = (visible(reason, 600) for reason in summary.example.because[:MAX_REASONS])
        lines += ["", *_folded("The proof in words", "\n".join(reasons))]
    if how_often is not None:
        lines += ["", "## How often", "", how_often]
    lines += [*to_repeat(repetition.command, file=repetition.file, text=repetition.text, others=needed)]
    lines += _where(system, run)
    if upgrade := upgrade_text(stored.verdict):
        lines.append(f"- upgrade {inline(upgrade)}")
    return "\n".join(lines) + "\n"


def _config_of(run: JsonObject) -> RunConfig | None:
    """Return the options with which `capsize run` repeats the run; None if it is simulated or only a history."""
    config = run.child("config")
    is_real = bool(config) and "history" not in config and run.child("backend").get("name") != "simulator"
    return replace(RunConfig.from_json(config), name="") if is_real else None


def _repetition(stored: StoredRun, summary: Summary, files: Files) -> Repetition:
    config = _config_of(stored.facts)
    if config is None:
        return Repetition(command_line(stored.facts.get("repeat") or stored.facts.get("argv")))
    if not config.faults and not config.schedule:
        return Repetition(config.command())
    schedule = JsonObject.of(read_stored(files, store.SCHEDULE, []))
    steps = _steps_that_struck(schedule.children("steps"), Timeline.of(summary.history))
    if not steps:
        return Repetition(config.command())
    start = json.dumps({key: value for key, value in schedule.items() if key != "steps"} | {"steps": []})
    text = start.removesuffix("]}") + "\n  " + ",\n  ".join(map(json.dumps, steps)) + "\n]}"
    config = replace(config, schedule=store.SCHEDULE, time_limit_s=replay_limit_s(stored.facts))
    return Repetition(config.command(), store.SCHEDULE, text)


def _steps_that_struck(steps: Sequence[JsonObject], timeline: Timeline) -> list[JsonObject]:
    """Return the steps that were injected, and those that they wait for.

    The schedule is not parsed, because that would import the modules that a stored file names.
    """
    begun, scheduled = begun_scenarios(timeline), scheduled_faults(timeline).items()
    struck = {index for index, fault in scheduled if "inject" in fault.last or fault.landed or fault in begun}
    awaited = [value for step in steps for trigger in ("when", "until") for value in step.child(trigger).values()]
    return [step for index, step in enumerate(steps) if index in struck or ("name" in step and step["name"] in awaited)]


def _known_bugs(anomalies: Iterable[Anomaly]) -> list[str]:
    """Return a paragraph for each known bug that these anomalies match, so that it is not reported twice."""
    lines: list[str] = []
    for match in matches(anomalies):
        link = f"<{quote(match.link, safe=':/?&=#%')}>" if match.is_on_the_web else inline(match.link)
        lines += ["", f"> {inline(match.sentence)}. Another bug may have the same symptoms. {link}".rstrip()]
        if match.way_out:
            lines += [">", f"> Way out: {inline(match.way_out)}."]
    return lines


def tested(config: RunConfig, run: JsonObject) -> str:
    """Return what was tested: "etcd 3.6.17", with the options of capsize's own adapter in brackets."""
    product = visible(str(run.get("tested") or config.system), 80)
    then = ", ".join(f"{key}={value}" for key, value in sorted(config.then.items()))
    then = then and f", then {visible(then, 200)}"
    if ":" in config.system or config.system.endswith(".toml"):
        return product + then
    others = ", ".join(f"{key}={value}" for key, value in sorted(config.options.items()) if key != "version")
    return f"{product} ({others}){then}" if others else product + then


def _own_files(config: RunConfig, client: str) -> list[str]:
    """Return the names of the user's files that the command and the program `client` need.

    Their content stays out of the issue: it may be a key or a password.
    """
    words = [config.system, config.workload, *config.faults]
    modules = (word.partition(":")[0].removesuffix(".py") for word in words if ":" in word)
    names = [f"{module.replace('.', '/')}.py" for module in modules]
    if config.system.endswith(".toml"):
        beside = (Path(config.system).parent / word for word in shlex.split(client) if not Path(word).is_absolute())
        names += [config.system, *map(str, beside)]
    return [name for name in dict.fromkeys(names) if os.path.isfile(name)]  # noqa: PTH113 (a word may be too long)


def to_repeat(command: str, *, file: str | None, text: str, others: Sequence[str] = ()) -> list[str]:
    """Return the section with the command, its `file`, which is folded if long, and the names of `others` it needs."""
    lines = ["", REPEAT, ""]
    if file is not None and text.count("\n") > MAX_UNFOLDED_LINES:
        lines += [*_folded(f"With this as <code>{escape(visible(file))}</code>", text), ""]
    elif file is not None:
        lines += [f"With this as `{file}`:", "", *code_block(text, "json"), ""]
    if others:
        lines += [f"The command needs these files: {inline(visible(', '.join(others), 1000))}.", ""]
    return [*lines, *code_block(command)]


def _folded(title: str, content: str) -> list[str]:
    return [f"<details><summary>{title}</summary>", "", *code_block(content), "", "</details>"]


def _where(system: str, run: JsonObject) -> list[str]:
    """Return the section with the versions, and the backend of the run whose run.json is given."""
    commit = f" ({run['commit']})" if run.get("commit") else ""
    only_checked = "history" in run.child("config")
    did = "checked the history" if only_checked else "started the servers, the clients and the faults"
    lines = [system, f"capsize {__version__}{commit} {did}"]
    if run.child("client"):
        lines.append(f"the program {client_program(run)} sent the operations, not capsize's own client")
    if backend := run.child("backend"):
        kernel = f", kernel {run['kernel']}" if run.get("kernel") else ""
        lines.append(f"{len(run.array('nodes'))} nodes on {backend.get('name')}{kernel}")
    return ["", "## Where", "", *(f"- {inline(line)}" for line in lines)]
