"""What the sweep of a host takes for a folder of capsize."""

from __future__ import annotations

from pathlib import Path

from capsize.cluster.agent.archive import agent_archive
from capsize.cluster.agent.sweep import has_agent


def test_a_folder_is_ours_if_our_agent_lies_in_it(tmp_path: Path) -> None:
    assert not has_agent(str(tmp_path))
    (tmp_path / "agent.py").write_text("print('another agent')\n")
    assert not has_agent(str(tmp_path))
    (tmp_path / "agent.zip").write_bytes(agent_archive())
    assert has_agent(str(tmp_path))
