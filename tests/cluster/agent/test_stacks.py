"""The parts of a stack dump. `tests/e2e/test_daemons_and_deadlocks.py` takes dumps of real servers."""

from capsize.cluster.agent import stacks

PLATFORM = b'#26 "Thread-0" WAITING 2027-01-01T13:50:34Z\n    at Stuck.platformApply(Stuck.java:5)\n\n'
VIRTUAL = b'#22 "" virtual WAITING 2027-01-01T13:50:34Z\n    at Stuck.virtualApply(Stuck.java:4)\n\n'


def test_only_the_virtual_threads_of_a_jvm_are_added_and_their_file_is_removed(tmp_path, monkeypatch):
    def write_dump(door, command, argument):
        assert (command, argument) == ("jcmd", "Thread.dump_to_file -overwrite /tmp/threads")
        (tmp_path / "threads").write_bytes(b"31188\n25.0.1\n\n" + VIRTUAL + PLATFORM)

    monkeypatch.setattr(stacks, "_ask_jvm", write_dump)
    assert stacks._virtual_threads("door", str(tmp_path), "threads") == VIRTUAL
    assert not list(tmp_path.iterdir())
