"""The version. It has its own module, because Python mistakes a clone named capsize for the package next to it."""

__version__ = "0.13.0"
