"""The fingerprint follows the content of a program, and nothing else."""

import shutil
import zipfile

from capsize.run.fingerprint import digest_of, named_files


def test_a_copy_has_the_same_digest_until_its_content_changes(tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    (first / "__pycache__").mkdir(parents=True)
    (first / "server.py").write_text("bug")
    shutil.copytree(first, second)
    (second / "__pycache__" / "server.pyc").write_text("compiled")
    assert digest_of([first]) == digest_of([second])
    (second / "server.py").write_text("repair")
    assert digest_of([first]) != digest_of([second])


def test_a_jar_that_is_built_again_is_the_same_program(tmp_path):
    def build(year, content):
        with zipfile.ZipFile(tmp_path / f"{year}.jar", "w") as jar:
            jar.writestr(zipfile.ZipInfo("Server.class", (year, 1, 1, 0, 0, 0)), content)
        return digest_of([tmp_path / f"{year}.jar"])

    assert build(2020, "bug") == build(2021, "bug") != build(2022, "repair")


def test_a_command_names_its_files_and_its_class_path_but_no_other_folder(tmp_path):
    for folder in ("lib", "classes", "data"):
        (tmp_path / folder).mkdir()
    for file in ("lib/raft.jar", "start"):
        (tmp_path / file).touch()
    named = named_files(["./start", "-cp", "lib/*:classes", "data", "x" * 5000], tmp_path)
    assert [str(path.relative_to(tmp_path)) for path in named] == ["start", "lib/raft.jar", "classes"]
