"""Fit the templates of `capsize init` to a server's operations: reads and writes of keys, or those of a Spec."""

import re

SPEC_FILE = "spec.py"
SPEC_LINE = f'workloads = ["{SPEC_FILE}:@SPEC_CLASS@"]    # the class that describes your operations'
KEYS_LINE = "lacks = [@LACKS@]    # remove the operations that you add to the client"
FURTHER_OPERATIONS = ("cas", "get", "put", "delete", "append", "incr")
ALTERNATIVES = re.compile(r"^.*@IF SPEC@\n(?P<spec>(?s:.*?))^.*@ELSE@\n(?P<keys>(?s:.*?))^.*@END@\n", re.MULTILINE)


def fit_operations(template: str, *, spec: bool) -> str:
    r"""Return a template with its line for @OPERATIONS@, and with one side of each of its alternatives.

    >>> fit_operations("# @IF SPEC@\nsubmit\n# @ELSE@\nwrite\n# @END@\nstatus\n", spec=True)
    'submit\nstatus\n'
    """
    side, line = ("spec", SPEC_LINE) if spec else ("keys", KEYS_LINE)
    return ALTERNATIVES.sub(lambda match: match[side], template).replace("@OPERATIONS@", line)
