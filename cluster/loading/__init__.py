"""Finds, checks and wraps the adapter that `--system` names.

find      installed systems, classes and TOML files   check      what is wrong with an adapter's class
guard     errors and hangs of an adapter's hooks       toml_file  reads a TOML file; `described` runs such systems
declarations  the attributes and hooks of `System` as TOML keys and requests; `requested_hooks` sends those
containers  copies existing containers; `enter` starts their server on a node
"""
