"""Explains anomalies of linearizability in sentences that a person can check against the history.

    explanation.explain     for one anomaly: a small witness, an established name, sentences
    explanation.explained   the same for every anomaly of a verdict

An anomaly gets a new name only if its witness was reduced and the independent oracle (`wgl`) found that witness
impossible. Any other reads like a failed `assertion`. `anomalies/` has the rules, which read one table of
the key's values; docs/reference/anomalies.md says what each name claims. No name claims more than was seen.
"""
