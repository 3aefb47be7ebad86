"""A user's `Spec` class as a model.

`definition` reads the class, and `machine` runs its methods on copies of its `state`. `rehearsal` runs it without a
server, to learn where its answers have ids. `model` gives it to the checkers.
"""
