"""Find, check and wrap the adapter that `--system` names.

find            the entry: `load` and `make`           installed        installed systems and `module:Class`
check           lists the problems of a class          guard            errors and hangs of an adapter's hooks
toml_file       reads a TOML file                      declarative      runs the system that such a file describes
declarations    `System` as TOML keys and requests     requested_hooks  sends those requests to the user's client
builtin_client  a built-in client for a user's server  containers       copies the containers of a cluster
image_system    runs commands in an image              contained        what those two have in common
image_keys      the keys that name images              built_files      runs `build`
"""
