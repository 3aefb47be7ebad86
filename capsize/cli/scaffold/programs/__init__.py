"""Finds the programs of a project in what its build says: one file for each kind of build."""
