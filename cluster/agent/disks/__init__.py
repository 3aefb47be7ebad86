"""The data disk of a node, and its faults.

base  a plain data folder, and the interface      ext4    ext4 on a loop device
fuse  capsize's own file system (`cluster.disk`)  damage  damages and repairs one file
"""
