"""The FUSE disk of a node (`--disk fuse`): a file system that knows what was synced, and what a crash may leave.

mount          the process that serves the disk, and its faults; it runs on the node, with the standard library only
file_requests  answers the kernel, `fuse` is the kernel's protocol
volume         the files; `inode` is one of them, with its unsynced changes
power_loss     what a power failure leaves of them
unsynced       notes files that stay unsynced
sync_calls     intercepts sync() and syncfs(); `mapped_files` adds the pages that only the kernel has

The other kind of disk, ext4, is in `agent/disks/ext4.py`.
"""
