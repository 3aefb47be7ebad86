"""The digest of the code depends on the modules, and not on how capsize was installed."""

from pathlib import Path

from capsize.run.workers.code_digest import digest_of


def test_a_clone_a_zip_file_and_a_wheel_have_the_same_digest(tmp_path: Path) -> None:
    wheel, clone, unzipped = (tmp_path / name / "capsize" for name in ("wheel", "clone", "zip"))
    for package, parent in ((wheel, wheel), (clone, clone.parent), (unzipped, unzipped.parent)):
        package.mkdir(parents=True)
        (package / "version.py").write_text("one")
        (parent / "checker").mkdir()
        (parent / "checker" / "bank.py").write_text("two")
    (clone / "checker").symlink_to("../checker")
    (unzipped / "checker").write_text("../checker")
    assert digest_of(wheel) == digest_of(clone) == digest_of(unzipped)
    (clone / "checker" / "bank.py").write_text("three")
    assert digest_of(clone) != digest_of(wheel)
