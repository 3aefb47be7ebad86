"""The files that `capsize init` writes, and how it finds the user's servers."""
