"""The cases of a `Spec`, the scripts that reach them, and which of them a run has tested. No verdict rests on this."""
