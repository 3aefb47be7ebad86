"""Finds the innermost cause in a chain of exceptions. A server often wraps all that stops it in one outer error."""

import re
from collections.abc import Sequence

PYTHON_LINK = "The above exception was the direct cause of the following exception:"
_CAUSE = re.compile(r"(?:Caused by: | +\[cause\]: | ---> )(?P<error>\S.*)")
"""In Java, JavaScript and C#. Java indents the causes of suppressed exceptions, which are no part of the chain."""
_LIST_OF_CAUSES = "Caused by:"
_LISTED_CAUSE = re.compile(r" +(?:\d+: )?(?P<error>\S.*)")
"""Rust's anyhow and eyre list the causes below one heading."""
_STACK_LINE = re.compile(r"\s+(?:at |\.\.\. \d+ )")
_EXCEPTION = re.compile(r'(?:Exception in thread ".*?" )?(?:[\w$]+\.)+(?P<error>[A-Z][\w$]*(?:: .*)?)')
_OWN_FRAME = re.compile(r"\s+at (?!java[.x]|jdk\.|sun\.)\S*?(?P<function>[\w$]+\.[\w$<>]+)\(")
_FOLDERS = re.compile(r"(?<!\w)/(?:[^/\s]+/)+")


def innermost_cause(lines: Sequence[str]) -> str | None:
    r"""Return the innermost error of the chain that begins in the first line; None if it is only a plain message.

    Packages and folders are left out. An exception without a message gets the function that met it.

    >>> innermost_cause(["a.Fatal: no start", "\tat a.Main.run(Main.java:1)", "Caused by: java.io.IOException: gap"])
    'IOException: gap'
    """
    if not lines:
        return None
    position, error = find_cause(lines)
    if match := _EXCEPTION.fullmatch(error):
        error = match["error"]
    elif position == 0 and PYTHON_LINK not in lines:
        return None
    if " " not in error and (frame := next(filter(None, map(_OWN_FRAME.match, lines[position:])), None)):
        error = f"{error} in {frame['function']}"
    return _FOLDERS.sub("", error)


def find_cause(lines: Sequence[str]) -> tuple[int, str]:
    """Return the position and the text of the last cause below the error in the first line; without any, that line."""
    cause, is_in_list = (0, lines[0]), False
    for position, line in enumerate(lines[1:], 1):
        if match := (_LISTED_CAUSE if is_in_list else _CAUSE).fullmatch(line):
            cause = position, match["error"]
        elif line == _LIST_OF_CAUSES:
            is_in_list = True
        elif is_in_list or (_STACK_LINE.match(lines[position - 1]) and line[:1].strip()):
            break  # what follows belongs to another message
    return cause


def start_of_chain(lines: Sequence[str], position: int) -> int:
    """Return the position of the first error in the chain of the one at `position`. Python prints the causes first."""
    is_linked = False
    for above in reversed(range(position)):
        line = lines[above]
        if line == PYTHON_LINK:
            is_linked = True
        elif line[:1].strip() and not line.startswith("Traceback "):
            if not is_linked:
                break
            position, is_linked = above, False
    return position
