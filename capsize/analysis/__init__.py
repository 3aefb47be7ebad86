"""From the files of a run, or a history, to a verdict: which checkers apply, and their evidence."""
