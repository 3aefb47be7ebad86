"""The archives in tests/stored: what each release wrote, with the classes that its runs were checked by."""

import tarfile
from pathlib import Path

STORED = Path(__file__).parents[1] / "stored"
RELEASES = sorted(path.name.removesuffix(".tar.xz") for path in STORED.glob("*.tar.xz"))


def unpack(release, folder):
    """Unpack the files of a release into `folder`, and return that."""
    with tarfile.open(STORED / f"{release}.tar.xz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(folder)
    return folder
