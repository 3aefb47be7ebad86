"""A program that cannot start gets its real cause, and one that can is never refused."""

import subprocess

import pytest

from capsize.cluster.agent.startable import why_not_startable


@pytest.mark.parametrize(
    ("content", "mode", "cause"),
    [
        (b"#!/bin/sh\n", 0o755, None),
        (b"#!/usr/bin/env sh\n# a line from Windows\r\n", 0o755, None),
        (b"#!/bin/sh\n", 0o644, "chmod +x"),
        (b"#!/bin/sh\r\n", 0o755, "Windows line ends"),
        (b"#!/usr/bin/env sh\r\n", 0o755, "Windows line ends"),
        ("#!/bin/sh\n".encode("utf-8-sig"), 0o755, "BOM"),
        ("#!/bin/sh\n".encode("utf-16"), 0o755, "BOM"),
        (b"#! /old/venv/python -u\n", 0o755, "/old/venv/python"),
    ],
)
def test_a_script_has_a_cause_exactly_if_it_does_not_start(tmp_path, content, mode, cause):
    (tmp_path / "script").write_bytes(content)
    (tmp_path / "script").chmod(mode)
    try:
        starts = subprocess.run(["./script"], cwd=tmp_path, timeout=60, check=False).returncode == 0
    except OSError:
        starts = False
    problem = why_not_startable("./script", tmp_path)
    assert starts == (problem is None) == (cause is None)
    assert starts or cause in problem
