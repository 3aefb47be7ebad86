"""The rules that name anomalies, and their sentences. They read one table for each key: `ledger`."""
