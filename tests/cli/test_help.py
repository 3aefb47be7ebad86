"""The help of each command, and the suggestion for an unknown option."""

import json
import re
import shlex
from pathlib import Path

import click
import pytest

from capsize.cli import invoke
from capsize.cli.commands import COMMANDS, command_line
from capsize.cli.help import GROUPS, MIN_GROUPED, OTHER, examples_of, option_groups
from capsize.nemesis.families import TYPICAL_FAULTS, family_of
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.scenario import SCENARIOS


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


@pytest.mark.parametrize("name", COMMANDS)
def test_a_command_shows_at_most_a_dozen_options_and_the_rest_on_request(name, capsys):
    def shown(flag):
        assert invoke([name, flag]) == 0
        text = capsys.readouterr().out
        flags = re.findall(r"^  (?:-\w, )?(--[\w-]+)", text, re.MULTILINE)
        return set(flags), f"{name} --help-all" in text

    (common, says_more), (every, _) = shown("--help"), shown("--help-all")
    options = [option for option in context_of(name).command.params if isinstance(option, click.Option)]
    assert len(every) == sum(not option.hidden for option in options)
    assert len(common) <= 12
    assert common <= every
    assert says_more == (common != every)


def listed(words, capsys):
    assert invoke(["list", *words.split()]) == 0
    return capsys.readouterr().out


def first_words(text):
    return re.findall(r"^(\S+)  ", text, re.MULTILINE)


def test_the_overview_has_the_scenarios_and_the_common_faults_and_every_fault_on_request(capsys):
    short, whole = listed("", capsys), listed("--all", capsys)
    assert {*(name for name in SCENARIOS if "/" not in name), "kill", "partition"} <= set(re.split(r"[,\s]+", short))
    assert "swizzle" not in short
    assert set(FAULTS) <= set(re.split(r"[,\s]+", whole))
    assert len(short.splitlines()) <= 40
    assert max(map(len, (short + whole).splitlines())) <= 80


def test_the_list_of_faults_begins_with_each_family_and_has_the_rest_on_request(capsys):
    short = listed("faults --backend local", capsys)
    common, every = first_words(short), first_words(listed("faults --all --backend local", capsys))
    assert {family_of(name) for name in common} == set(TYPICAL_FAULTS)
    assert every[: len(common)] == common
    assert sorted(every) == sorted(FAULTS)
    assert f"--all` shows {len(every) - len(common)} more" in short


def test_the_scenarios_are_listed_in_the_order_of_a_run(capsys):
    assert first_words(listed("scenarios --backend local", capsys))[: len(SCENARIOS)] == list(SCENARIOS)
    assert re.search(r"^  then +answers, leads, votes$", listed("scenarios --backend local", capsys), re.MULTILINE)
    rows = json.loads(listed("scenarios --backend local --json", capsys))["scenarios"]
    assert {row["name"]: row["needs"] for row in rows}["lost-tail"] == ["network", "processes"]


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
