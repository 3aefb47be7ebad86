"""Stores with whole runs of three tests, made by the command line without clusters."""

import shlex
from dataclasses import replace

import pytest
from scripted_tests import ScriptedTests

from capsize.cli import invoke
from capsize.history import store
from capsize.history.suite_record import SuiteRecord
from capsize.test.output.results import write_reports

HOSTILE = "<script>alert(1)</script>\u202e'\" onload=x"


def play(root, words, script=None, before=lambda name: None, change=None):
    """Return the exit code of a command. `before` is called with the name of each test that begins.

    `change` gets the name of each test that has ended, and that test. It returns the verdict, and reports are written.
    """

    def changed(config, root, setup, **more):
        finished = tests(config, root, setup, **more)
        verdict = change(setup.name, finished)
        store.write_json(finished.folder / store.VERDICT, verdict.to_json())
        return replace(finished, verdict=verdict, report=write_reports(finished.folder, print))

    with pytest.MonkeyPatch.context() as patch:
        patch.delenv("GITHUB_STEP_SUMMARY", raising=False)
        tests = ScriptedTests(patch, script)
        tests.before = before
        if change is not None:
            patch.setattr("capsize.run.playing.run", changed)
        patch.setattr("capsize.run.runs.write_reports", write_reports)
        words += " --faults restart,lost-tail,second-term --backend local --disk plain --workers 1"
        return invoke([*shlex.split(words), "--store", str(root)])


def record_of(root):
    """Return the newest record."""
    return SuiteRecord.from_json(store.read_json(max(root.glob("suites/*.json"))))
