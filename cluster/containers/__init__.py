"""Runs the user's images. A node stays capsize's own container, and the server gets its image's files as its root.

Existing containers, the services of a compose file and plain images all take the form in which `docker inspect` prints
a container (`facts`), and from there become a `Container`.
"""
