"""A user's `Spec` class as a model.

`definition` reads the class, and `machine` runs its methods on copies of its `state`. `ordinary` runs them without
copies, to confirm a result. `rehearsal` runs the class without a server, to shape the load. `model` gives it to the
checkers.
"""
