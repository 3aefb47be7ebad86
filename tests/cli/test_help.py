"""The help of each command, and the suggestion for an unknown option."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import click
import pytest

from capsize.cli import invoke
from capsize.cli.commands import COMMANDS, command_line
from capsize.cli.help import GROUPS, MIN_GROUPED, OTHER, examples_of, option_groups
from capsize.nemesis.faults import FAULTS


def context_of(name):
    root = click.Context(command_line, info_name="capsize")
    return click.Context(command_line.get_command(root, name), info_name=name, parent=root)


@pytest.mark.parametrize("name", COMMANDS)
def test_the_help_begins_with_three_examples_that_the_command_accepts(name, capsys):
    assert invoke([name, "--help"]) == 0
    first, *lines = capsys.readouterr().out.partition("\n\n")[0].splitlines()
    commands = [line.strip() for line in lines if not line.strip().startswith("#")]
    assert first == "Examples:"
    assert commands == [command for command, _ in examples_of(name)]
    assert len(commands) == 3
    for command in commands:
        context = context_of(name)
        assert context.command.parse_args(context, shlex.split(command)[2:]) == []


@pytest.mark.parametrize("name", COMMANDS)
def test_every_option_stands_in_the_help_once_and_few_have_no_group(name):
    context = context_of(name)
    groups = option_groups(context.command, context)
    options = [option for option in context.command.params if isinstance(option, click.Option) and not option.hidden]
    assert sum(map(len, groups.values())) == len(options)
    assert len(groups.get(OTHER, ())) < MIN_GROUPED, "add these options to GROUPS"


def test_the_groups_name_only_options_that_exist():
    flags = {flag for name in COMMANDS for option in context_of(name).command.params for flag in option.opts}
    assert set(" ".join(GROUPS.values()).split()) <= flags


@pytest.mark.parametrize(
    ("words", "meant"),
    [("run --nemesis kill", "--faults"), ("campaign --test-count 3", "--runs"), ("run --Sytem etcd", "--system")],
)
def test_an_unknown_option_gets_the_one_that_was_meant(words, meant, capsys):
    assert invoke(words.split()) == 254
    assert f"did you mean {meant}?" in capsys.readouterr().err


def test_run_shows_a_dozen_options_and_the_rest_on_request(capsys):
    assert invoke(["run", "--help"]) == 0
    short = capsys.readouterr().out
    assert (len(re.findall(r"^  -", short, re.MULTILINE)), "run --help-all" in short) == (12, True)
    assert invoke(["run", "--help-all"]) == 0
    shown = set(re.findall(r"^  (?:-\w, )?(--[\w-]+)", capsys.readouterr().out, re.MULTILINE))
    assert shown == {max(option.opts, key=len) for option in context_of("run").command.params if not option.hidden}


def test_the_list_has_every_fault_within_two_screens(capsys):
    assert invoke(["list"]) == 0
    text = capsys.readouterr().out
    assert set(FAULTS) <= set(re.split(r"[,\s]+", text))
    assert len(text.splitlines()) <= 2 * 25
    assert max(map(len, text.splitlines())) <= 80


def test_the_help_gives_the_first_step_before_the_commands_and_uses_no_term_of_its_own(capsys):
    assert invoke(["--help"]) == 0
    text = capsys.readouterr().out
    assert text.index("capsize run") < text.index("capsize init") < text.index("Options:")
    assert re.findall(r"\b(?:adapter|store|mutant|histor\w+)\b", text) == []


def test_the_help_and_the_page_have_every_command(capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["--help"]) == 0
    commands = re.findall(r"^  ([a-z]+)  ", capsys.readouterr().out, re.MULTILINE)
    page = (Path(__file__).resolve().parents[2] / "docs" / "reference" / "commands.md").read_text(encoding="utf-8")
    way = ["init", "doctor", "run", "shrink", "replay"]
    assert [name for name in commands if name in way] == way
    assert {"run", "trace", "mutants", "simulate"} <= set(commands)
    assert [word for word in commands if f"| `capsize {word}" not in page] == []
