"""ARCHITECTURE.md leads to files that exist, and to every package."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[1]
PACKAGE = ROOT / "capsize"
PATH = re.compile(r"`([\w/-]+(?:/|\.py|\.js|\.css))`")


def resolve(page: str) -> dict[Path, bool]:
    """Return the paths that `page` names, and whether each exists.

    In an item of a list that begins with a folder, a bare file name must be in that folder.
    """
    paths: dict[Path, bool] = {}
    for item in re.split(r"\n(?!  )", page):
        names = PATH.findall(item)
        folders = [PACKAGE, ROOT]
        if item.startswith("- ") and names and names[0].endswith("/"):
            folders.insert(0, PACKAGE / names[0])
        for name in names:
            allowed = folders if "/" in name else folders[:1]
            path = next((folder / name for folder in allowed if (folder / name).exists()), allowed[0] / name)
            paths[path] = path.exists()
    return paths


def test_every_path_on_the_page_exists() -> None:
    paths = resolve((ROOT / "ARCHITECTURE.md").read_text(encoding="utf-8"))
    assert [path for path, exists in paths.items() if not exists] == []


def test_a_file_of_another_folder_does_not_count() -> None:
    paths = resolve("- **A test**, `test/`: `runner.py`,\n  `config.py`")
    assert paths == {PACKAGE / "test": True, PACKAGE / "test/runner.py": True, PACKAGE / "test/config.py": False}


def test_the_page_leads_to_every_package_of_the_first_two_levels() -> None:
    paths = resolve((ROOT / "ARCHITECTURE.md").read_text(encoding="utf-8"))
    named = {folder for path in paths for folder in (path, *path.parents)}
    tops = [folder for folder in PACKAGE.iterdir() if (folder / "__init__.py").exists()]
    packages = [*tops, *(init.parent for top in tops for init in top.glob("*/__init__.py"))]
    assert [package for package in packages if package not in named] == []
