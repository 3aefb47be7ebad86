"""Stored files may have the former name of a scenario, which the command line refuses."""

import json

import pytest

from capsize.errors import UsageError
from capsize.finding.sources import config_of
from capsize.history.migrations.scenario_names import RENAMED
from capsize.nemesis.faults import choose
from capsize.nemesis.schedule import parse

pytestmark = pytest.mark.parametrize(("old", "new"), RENAMED.items())


def test_a_stored_schedule_gets_the_new_name(old, new):
    (step,) = parse(json.dumps({"steps": [{"kind": old, "fault": {"fault": old}}]}), where="stored").steps
    assert (step.kind, step.fault.word) == (new, new)


def test_a_stored_config_gets_the_new_name(old, new):
    config = config_of({"config": {"seed": 1, "faults": ["kill", old], "skip_faults": old, "aim": "restart"}})
    assert (config.faults, config.skip_faults) == (("kill", new), new)


def test_the_command_line_refuses_the_old_name(old, new):
    with pytest.raises(UsageError, match="unknown fault"):
        choose([old])
