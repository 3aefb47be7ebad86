"""The first screen of the page."""
