"""Scripts (docs/scripts.md): their text, their player, and the single faults that are tried at each line."""
