"""The clients of a test: their threads, their pace, and checks of what they do."""
