"""Values, times, counts and lists as text that is safe to show. It knows nothing of Raft."""
