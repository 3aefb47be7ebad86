"""The adapter of a real server that spreads its own address after a snapshot."""

import shutil
from pathlib import Path

FAKES = Path(__file__).parent
TOML = """
name = "spreading"
files = ["pebble.py", "server.py"]
ports = ["raft"]
client = {command = ["{python}", "pebble_client.py", "{reach.raft}"], reconnects = true, status = true}

[node]
command = ["{python}", "{install}/server.py", "{name}", "{listen.raft}", "{data}", "{members}"]
each_peer = ["{peer.name}={peer.raft}"]
"""
ADAPTER = """
from pathlib import Path
from capsize.adapter import from_toml

class Spreading(from_toml(Path(__file__).with_name("system.toml"))):
    def snapshot(self, node):
        node.upload(b"", f"{node.data_dir}/snapshot")
"""


def write_system(folder, *, follows_advice):
    """Write the server with its adapter into `folder`, and return the adapter's name."""
    for name in ("pebble.py", "pebble_client.py"):
        shutil.copy(FAKES.parents[1] / "examples" / "pebble" / name, folder)
    shutil.copy(FAKES / "spreading" / "server.py", folder)
    (folder / "system.toml").write_text(TOML + ('own_address = "reach"' if follows_advice else ""))
    (folder / "adapter.py").write_text(ADAPTER)
    return f"{folder / 'adapter.py'}:Spreading"
