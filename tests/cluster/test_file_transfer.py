"""How folders are packed for the nodes; `backends/test_all_backends.py` copies files to real ones."""

import io
import sys
import tarfile
from pathlib import Path

from capsize.cluster.file_transfer import packed


def packed_files(folder: Path) -> dict[str, bytes]:
    with tarfile.open(fileobj=io.BytesIO(packed(folder))) as tar:
        return {member.name: file.read() for member in tar if (file := tar.extractfile(member)) is not None}


def test_a_folder_is_packed_once_until_one_of_its_files_changes(tmp_path: Path) -> None:
    (tmp_path / "server.py").write_text("first")
    assert packed(tmp_path) is packed(tmp_path)
    (tmp_path / "server.py").write_text("second")
    assert packed_files(tmp_path) == {"server.py": b"second"}


def test_only_what_this_version_of_python_has_compiled_is_packed(tmp_path: Path) -> None:
    compiled = tmp_path / "__pycache__"
    compiled.mkdir()
    for tag in (sys.implementation.cache_tag, "cpython-27"):
        (compiled / f"server.{tag}.pyc").write_bytes(b"code")
    assert list(packed_files(tmp_path)) == [f"__pycache__/server.{sys.implementation.cache_tag}.pyc"]
