"""What the fields and words of a user's log mean: by the documented table of names, or by `--field` and `--word`."""
