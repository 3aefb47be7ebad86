"""capsize: try to capsize your Raft.

A toolkit that tests Raft systems for correctness, in the style of Jepsen. ARCHITECTURE.md describes its parts.
"""

from pathlib import Path

from capsize.version import __version__ as __version__

if not (Path(__path__[0]) / "raft").is_dir():
    # In GitHub's ZIP and in checkouts on Windows, the links to ../raft, ../checker … are text files.
    __path__.append(str(Path(__path__[0]).parent))
