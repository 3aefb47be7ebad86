"""The archive that capsize puts on containers and hosts: the agent and everything that runs there."""

from __future__ import annotations

import io
import zipfile
from functools import cache
from pathlib import Path

ARCHIVE = "agent.zip"
CLUSTER = Path(__file__).parent.parent
OF_THE_CONTROLLER = ("__init__.py", "archive.py", "connection.py")


@cache
def agent_archive() -> bytes:
    """Return a ZIP archive from which Python imports `capsize.cluster.agent`; equal sources give equal bytes.

    Its modules run under Python 3.8 and import only the standard library and each other.
    """
    paths = [*CLUSTER.glob("agent/**/*.py"), *CLUSTER.glob("disk/*.py"), CLUSTER / "network/shaper.py"]
    modules = sorted(path.relative_to(CLUSTER).as_posix() for path in paths if path.name not in OF_THE_CONTROLLER)
    folders = sorted({name.rpartition("/")[0] for name in modules})
    packages = ["capsize", "capsize/cluster", *(f"capsize/cluster/{folder}" for folder in folders)]
    files = {f"{package}/__init__.py": b"" for package in packages}
    files.update({f"capsize/cluster/{name}": (CLUSTER / name).read_bytes() for name in modules})
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED) as target:
        for name, data in files.items():
            target.writestr(zipfile.ZipInfo(name), data, zipfile.ZIP_DEFLATED)
    return archive.getvalue()
