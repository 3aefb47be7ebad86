"""Paths as the terminal shows them."""

from pathlib import Path


def relative(path: Path) -> Path:
    """Return a path relative to the working directory if it lies below that, else unchanged. Links stay links.

    >>> relative(Path.cwd() / "store" / "latest").as_posix()
    'store/latest'
    """
    try:
        return path.relative_to(Path.cwd())
    except ValueError, OSError:  # OSError: the working directory was deleted
        return path
