"""The clients of a run: their threads, their pace, and checks of what they do."""
