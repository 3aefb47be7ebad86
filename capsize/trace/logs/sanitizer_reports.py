"""Parse the reports of Go's race detector and of the sanitizers of GCC, Clang and Rust.

A report must have the tool's own form: its first line stands alone, and a stack follows. So the same words inside
another line are no report. Only UndefinedBehaviorSanitizer prints no stack by default, so its line must have one of its
own messages.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import IntEnum

MARKERS = ("WARNING: DATA RACE", "Sanitizer: ", ": runtime error: ")
"""The first line of each report has one of these."""
MAX_LINES = 200
GO = "Go's race detector"
UNDEFINED = "UndefinedBehaviorSanitizer"

_SANITIZER = re.compile(r"(?:==[^=\s]*\d+==)?(?:ERROR|WARNING): (?P<tool>\w+Sanitizer): (?P<error>.+)")
_UNDEFINED_ERRORS = (
    r".*(?:null pointer of|an object of|representable values of|out of bounds for|valid value for|-bit) type '",
    r".* misaligned address 0x|assumption of \d+ byte alignment|implicit conversion from type '",
    r".* through pointer to incorrect function type |control flow integrity check for type ",
    r".* cannot be represented in type ",
    r"(?(column)division by zero$|(?!))",  # without a column, it may be the text of an exception
    r"shift exponent -?\d|left shift of negative value",
    r"null pointer (?:passed as argument \d|returned from function declared)",
    r"applying (?:non-)?zero offset |.* 0x[0-9a-f]+ overflowed to 0x",
    r"execution reached (?:an unreachable program point|the end of a value-returning function)",
    r"variable length array bound evaluates |passing zero to \w+\(\)",
    r"invalid ObjC cast|assumption is violated during execution",
)
_UNDEFINED = re.compile(
    r"(?P<source>(?:[\w./+@~][\w./+@~ ()-]*/|\.{0,2}/[\w./+@~ ()-]* )?[\w./+@~-]+\.(?!go:)\w+:\d+)(?P<column>:\d+)?"
    rf": runtime error: (?={'|'.join(_UNDEFINED_ERRORS)})(?P<error>.+)"
)
_AFTER_ERROR = re.compile(r" on (?:unknown )?address| on 0x| \(pid=| \(pc |: |\W*0x| in thread ")
_END = re.compile(r"={18}$|SUMMARY: \w+Sanitizer: ")
_FRAME = re.compile(
    r" +#\d+ +(?:0x[0-9a-f]+ +)?(?:in )?(?P<function>.*?) ?(?P<source>(?:(?<= )\.{0,2}/.*|\S+):\d+|<null>)?"
    r" ?(?P<module>\([^()]+\+0x[0-9a-f]+\))?(?: \(BuildId: \w+\))?"
)
_WITH_FOLDER = re.compile(r"(?P<function>(?!operator )\w+|.*[)>](?: const)?) (?!const$)(?P<folder>[\w./ -]+)")
"""A function, and the words of a relative path before its last space."""
_LAMBDA_OWNER = re.compile(r"(\w+)\([^()]*\)(?: const)?::<lambda")
_UNNAMED = ("operator()", "_FUN")
"""GCC gives all lambdas these names."""
_GO_FUNCTION = re.compile(r" {2}(?P<function>\S.*)\(\)")
_GO_SOURCE = re.compile(r" {6}(?P<source>\S.*:\d+)(?: \+0x[0-9a-f]+)?")
_ACTION = re.compile(
    r" *(?:(?P<access>(?:previous )?(?:atomic )?(?:read|write)) (?:at|of size) "
    r"|(?P<heap>freed|(?:previously )?allocated) by thread |Uninitialized value was (?P<origin>created|stored) )",
    re.IGNORECASE,
)
_GO_LIBRARY = re.compile(
    r"(?:archive|bufio|bytes|cmp|compress|container|context|crypto|database|encoding|errors|expvar|fmt|hash|internal"
    r"|io|iter|log|maps|math|mime|net|os|path|reflect|regexp|runtime|slices|sort|strconv|strings|sync|syscall|text|time"
    r"|unicode)[./]"
)
_C_LIBRARY = re.compile(
    r"libsanitizer/|compiler-rt/|sysdeps/|csu/|nptl/|/rustc/|/include/c\+\+/|\blib(?:c|stdc\+\+|[almt]san)[.-]"
)
_DEPENDENCY = re.compile(r"@v\d|/vendor/|/third_party/|/_deps/|/\.cargo/|^/usr/(?:local/)?(?:include|lib)/")


class Origin(IntEnum):
    """Whose code a frame is. The lower, the more it tells the user."""

    OWN = 0
    DEPENDENCY = 1
    RUNTIME = 2


@dataclass(frozen=True, slots=True)
class Frame:
    """A call in a stack. `place` is a file and line, or else an offset into a binary."""

    function: str | None
    place: str
    origin: Origin

    @property
    def name(self) -> str | None:
        """The function without its package, class, arguments and closures.

        >>> [Frame(name, "", Origin.OWN).name for name in ("a/b.(*Log[...]).Add.func1", "raft::Log<T>::add(int) const")]
        ['Add', 'add']
        """
        plain = re.sub(r"(?<=[\w>])\(.*|<.*>|\[.*\]|(?:\.(?:func|gowrap|deferwrap)?\d+)+$", "", self.function or "")
        names: list[str] = re.findall(r"\w+", re.sub(r"::h[0-9a-f]{16}$|-fm$", "", plain))
        return names[-1] if names else None

    def __str__(self) -> str:
        place = self.place.rpartition("/")[2]
        if self.function is None:
            return place
        return f"{re.sub(r'^[^(<[ ]*/', '', self.function)} ({place})"


@dataclass(frozen=True, slots=True)
class Stack:
    """The calls that led to an `action`, such as "previous write" or "freed"; the innermost first."""

    action: str | None
    frames: tuple[Frame, ...]

    @property
    def own_frames(self) -> list[Frame]:
        """The frames of the user's code; without any, those of its dependencies, or else all."""
        nearest = min(frame.origin for frame in self.frames)
        return [frame for frame in self.frames if frame.origin == nearest]

    @property
    def is_in_lambda(self) -> bool:
        """Whether the innermost of its own frames has the name that all lambdas have."""
        return self.own_frames[0].function in _UNNAMED

    @property
    def name(self) -> str | None:
        """The innermost of its own functions; for a lambda, the function that defines it, or else its caller."""
        if not self.is_in_lambda:
            return self.own_frames[0].name
        owners = [owner for frame in self.frames for owner in _LAMBDA_OWNER.findall(frame.function or "")]
        callers = [frame.name for frame in self.own_frames if frame.function not in _UNNAMED]
        return next(iter([*owners, *callers]), None)


@dataclass(frozen=True, slots=True)
class Report:
    """What a tool reported. `stacks` has those of the error, without those that only created a thread."""

    tool: str
    error: str
    stacks: tuple[Stack, ...]
    lines: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.tool}: {self.error} in {self.stacks[0].own_frames[0]}"


def begins_report(line: str) -> bool:
    """Return whether a report may begin with this line."""
    return line == MARKERS[0] or bool(_SANITIZER.fullmatch(line) or _UNDEFINED.fullmatch(line))


def parse_report(lines: Sequence[str]) -> Report | None:
    """Return the report that begins with the first line; None if there is none.

    The lines have no colours and no trailing spaces. The report may be cut off, or mixed with lines of other threads.
    """
    if not lines or not begins_report(lines[0]):
        return None
    first, body = lines[0], list(_until_end(lines[1:MAX_LINES]))
    if match := _UNDEFINED.fullmatch(first):
        has_stack = any(_FRAME.fullmatch(line) for line in body[:1])
        frames = next(_stacks(body)).frames if has_stack else (Frame(None, match["source"], Origin.OWN),)
        return Report(UNDEFINED, match["error"], (Stack(None, frames),), (first, *body[: has_stack * len(frames)]))
    stacks = list(_stacks(body))
    if not stacks:
        return None
    kept = (stacks[0], *(stack for stack in stacks[1:] if stack.action is not None))
    if match := _SANITIZER.fullmatch(first):
        return Report(match["tool"], _AFTER_ERROR.split(match["error"])[0], kept, (first, *body))
    return Report(GO, "data race", kept, (first, *body))


def _until_end(lines: Sequence[str]) -> Iterator[str]:
    for line in lines:
        if begins_report(line):
            return
        yield line
        if _END.match(line):
            return


def _stacks(lines: Sequence[str]) -> Iterator[Stack]:
    action: str | None = None
    frames: list[Frame] = []
    go_function: str | None = None
    for line in lines:
        title = _ACTION.match(line)
        is_next = title or line.endswith(("created at:", " at:", " here:")) or line.lstrip().startswith("#0 ")
        if frames and is_next:
            yield Stack(action, tuple(frames))
            action, frames = None, []
        if title:
            action = title[title.lastgroup or 0].lower()
        elif match := _FRAME.fullmatch(line):
            frames.append(_native_frame(match))
        elif match := _GO_FUNCTION.fullmatch(line):
            go_function = match["function"]
        elif go_function is not None and (match := _GO_SOURCE.fullmatch(line)):
            frames.append(_go_frame(go_function, match["source"]))
            go_function = None
    if frames:
        yield Stack(action, tuple(frames))


def _go_frame(function: str, source: str) -> Frame:
    if _GO_LIBRARY.match(function) or source.startswith("<autogenerated>"):
        return Frame(function, source, Origin.RUNTIME)
    return Frame(function, source, Origin.DEPENDENCY if _DEPENDENCY.search(source) else Origin.OWN)


def _native_frame(match: re.Match[str]) -> Frame:
    function = None if match["function"] in ("", "<null>") else match["function"]
    source = None if match["source"] in (None, "<null>") else re.sub(r"(:\d+):\d+$", r"\1", match["source"])
    if function and source and not source.startswith("/") and (split := _WITH_FOLDER.fullmatch(function)):
        function, source = split["function"], f"{split['folder']} {source}"
    place = source or (match["module"] or "").strip("()")
    if _C_LIBRARY.search(f"{source} {match['module']}") or (function or "").startswith(("__", "_start", "operator ")):
        return Frame(function, place, Origin.RUNTIME)
    return Frame(function, place, Origin.DEPENDENCY if source is None or _DEPENDENCY.search(source) else Origin.OWN)
