"""Download or build the programs of a system, and keep them in a cache.

sources    the order in which a release is searched; `versions` compares releases
packages   gets a system's files into the `cache`, by `downloads`, `debian` and `images`; `toolchains` builds them
platforms  the nodes' processor and C library; `executables` checks that a program runs there
unpacking  unpacks untrusted archives; `announce` logs slow steps
"""
