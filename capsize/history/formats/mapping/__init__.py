"""What the fields and words of a user's log mean: by the documented table, by options, or by the user's function."""
