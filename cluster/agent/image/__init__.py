"""Starts a server in the files of its own image, as Docker would. `launcher` is the program."""
