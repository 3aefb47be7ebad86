"""Turn a stream of events into a history: order them, and pair each invocation with its completion."""
