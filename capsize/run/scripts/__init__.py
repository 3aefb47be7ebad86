"""The aimed load: scripts that let each case of a class meet each event. They only choose requests."""
