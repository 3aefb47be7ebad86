"""From the facts of a verdict and the traces to sentences: what each anomaly means, and what probably caused it."""
