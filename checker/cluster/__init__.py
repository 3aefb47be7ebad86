"""Checkers of the cluster itself: crashes, disks, replicas, members, and whether a run proved anything."""
