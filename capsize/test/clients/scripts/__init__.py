"""Scripts bring new objects of a class to each of its cases. They only choose requests."""
