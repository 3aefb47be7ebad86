"""A trial of the first simulator is read as one of today's."""

import json

from specimens import unpack

from capsize.run.trial import Trial
from capsize.simulator.drivers.reference import OWN_FAILPOINTS
from capsize.simulator.generator import settings_from
from capsize.simulator.nemesis.supported import why_not


def test_it_keeps_its_load_and_the_faults_that_can_be_simulated(tmp_path):
    stored = json.loads((unpack("0.1", tmp_path) / "trial/trial.json").read_text())
    steps = stored["schedule"]["steps"]
    steps.append({"at_s": 17.0, "duration_s": 1.0, "fault": {"fault": "wipe-rejoin", "target": "one"}})
    trial = Trial.from_json(stored)
    settings = settings_from(trial.seed, trial.options, trial.schedule)
    assert (settings.nodes, settings.load.clients, settings.core) == (5, 6, stored["options"]["settings"])
    assert [why_not(step, OWN_FAILPOINTS) for step in trial.schedule.steps] == [None] * (len(steps) - 1)
