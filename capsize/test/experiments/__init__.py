"""What only some tests do with their idle cluster, as functions of the session."""
