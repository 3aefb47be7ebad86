"""The signature of a user's function."""

import inspect
from annotationlib import Format
from functools import partial

signature_of = partial(inspect.signature, annotation_format=Format.STRING)
"""It does not evaluate annotations: they may name what only a type checker imports."""
