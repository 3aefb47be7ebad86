"""`base_index` from a server's own log."""

from capsize.cluster.systems.etcd import SAVED_SNAPSHOT, SNAPSHOT_INDEX
from capsize.cluster.systems.logged_snapshots import LoggedSnapshots
from capsize.errors import BackendError


class LoggingNode:
    log_dir, wipes, log = "/log", 0, b""

    def read_tail(self, source, offset):
        if self.log is None:
            raise BackendError(f"there is no {source} on this node")
        return self.log[offset:], len(self.log)


def started(snapshots):
    node = LoggingNode()
    snapshots.note_start(node)
    return node


def test_own_and_received_snapshots_of_etcd_count_once_their_line_is_whole():
    snapshots = LoggedSnapshots(SNAPSHOT_INDEX, SAVED_SNAPSHOT)
    node = started(snapshots)
    node.log += b'{"msg":"triggering snapshot","local-member-snapshot-index":7}\n'
    assert snapshots.base_index(node) == 0
    node.log += b'{"msg":"saved snapshot","snapshot-index":2'
    assert snapshots.base_index(node) == 0
    node.log += b"1}\n"
    assert snapshots.base_index(node) == 21
    node.log += b'{"msg":"applied snapshot","current-snapshot-index":21,"incoming-leader-snapshot-index":90}\n'
    assert snapshots.base_index(node) == 90


def test_a_snapshot_that_was_only_begun_does_not_count():
    snapshots = LoggedSnapshots(rb"begun (\w+)", rb"saved", radix=16)
    node = started(snapshots)
    node.log += b"begun 1f\nsaved\nbegun 2f\n"
    assert snapshots.base_index(node) == 0x1F


def test_a_restart_keeps_the_snapshot_and_a_wipe_does_not():
    snapshots = LoggedSnapshots(rb"saved (\d+)", rb"saved")
    node = started(snapshots)
    node.log += b"saved 20\n"
    snapshots.note_start(node)
    assert snapshots.base_index(node) == 20
    node.log += b"saved 40\n"
    node.wipes += 1
    snapshots.note_start(node)
    assert snapshots.base_index(node) == 0


def test_the_index_is_unknown_without_a_log_or_if_another_command_started_the_node():
    snapshots = LoggedSnapshots(rb"saved (\d+)", rb"saved")
    node = started(snapshots)
    node.log = None
    assert [snapshots.base_index(each) for each in (node, LoggingNode())] == [None, None]
