"""`capsize init --reader LOG`: write the function that `capsize check LOG --read` calls, with this log's fields."""

import json
import re
import shlex
from collections.abc import Iterator
from pathlib import Path

from capsize.api.checking.inputs import with_pipes_copied
from capsize.api.checking.refusal import FIELDS_SHOWN, OPERATIONS, format_of
from capsize.cli.scaffold.project import write_file
from capsize.errors import UsageError
from capsize.history.formats.mapping.omissions import shown
from capsize.history.formats.mapping.options import NOTHING_CHOSEN, Chosen
from capsize.history.formats.mapping.records import kind_of
from capsize.history.formats.mapping.survey import Survey, survey
from capsize.history.formats.mapping.vocabulary import OUTCOMES, Part, plain
from capsize.history.formats.table.operations import operation_name
from capsize.history.store import store_errors

RECORDS = {
    "table": 'a row, as a dict of texts; an empty cell is ""',
    "json": "a JSON value",
    "edn": "an EDN map, as a dict; keywords are texts without their colon",
    "lines": "a line of text",
}
HINTS = {
    "op": "read, write, cas, get, put, delete, append, enqueue, dequeue …: `capsize list models`",
    "client": "optional",
    "key": "the object, if there are several",
    "value": "the argument: what was written; (old, new) for a cas",
    "result": "what was read, None for nothing; True or False for a cas",
    "previous": "the value before a write, an append or a delete, None for nothing",
    "start": "a number, a datetime or ISO 8601",
    "end": "None if no answer came",
    "duration": 'instead of the start or the end, as "4ms"',
    "time": "optional: without times, the order of the records counts",
    "outcome": '"ok"; "fail" if it certainly did not happen; "info" if that is unknown',
    "error": 'without an outcome, an error means "info"',
}
BLANK = "FILL_IN"


def init_reader(log: Path, folder: Path) -> int:
    """Write the file into `folder`, unless it exists, and say what to do next. Raises CapsizeError."""
    with with_pipes_copied([log]) as (path,):
        if not path.is_file():
            raise UsageError(f"--reader: {log} is no file; expected a log")
        chosen = Chosen(function=repr)  # the records as a function gets them
        kind = kind_of(path, chosen)
        seen = survey(path, kind, chosen, events=kind == "edn" and format_of(path, NOTHING_CHOSEN) == "edn")
    if not seen.records:
        raise UsageError(f"--reader: {log} has no records")
    target = folder / f"read_{re.sub(r'[^a-z0-9]+', '_', log.stem.lower()).strip('_') or 'log'}.py"
    command = shlex.join(["capsize", "check", str(log), "--read", f"{target}:convert"])
    with store_errors(target, "write the function"):
        write_file(target, "\n".join([*_source(seen, command), ""]).encode(errors="backslashreplace"))
    print(f"\nnow    replace each {BLANK} in it, or delete its line if your log has no such part\nthen   {command}")
    return 0


def _source(seen: Survey, command: str) -> Iterator[str]:
    """Yield the lines of the file."""
    yield f"# {command}"
    yield "#"
    yield f"# convert() gets each record: {RECORDS[seen.kind]}. This log has"
    yield "#"
    width = max((len(each.path) for each in seen.fields), default=0)
    for each in seen.fields[: 2 * FIELDS_SHOWN]:
        yield f"#   {_one_line(each.path):{width}}  {', '.join(shown(sample, 32) for sample in each.samples)}".rstrip()
    for record in [] if seen.fields else seen.records:
        yield f"#   {_one_line(record)[:200] if isinstance(record, str) else shown(record, 200)}"
    yield "#"
    yield "# It returns operation(…); or call(op, client=, id=, time=, key=, value=) and, for a later record,"
    yield "# answer(client=, id=, time=, result=, outcome=, error=); or a list of them; or None to skip the record."
    yield ""
    if seen.kind == "lines":
        yield from ("import re", "")
    yield "from capsize.history.logs import answer, call, operation"
    yield ""
    tables = dict(_tables(seen))
    for name, words in tables.items():
        yield f"{name} = {{{', '.join(words)}}}"
    yield from [""] * (2 if tables else 1)
    yield "def convert(record):"
    if seen.kind == "lines":
        yield f'    match = re.search({BLANK}, record)  # such as r"client=(?P<client>\\d+) (?P<op>\\w+)"'
        yield from ("    if not match:", "        return None")
    yield from _body(seen, set(tables))


def _tables(seen: Survey) -> Iterator[tuple[str, list[str]]]:
    """Yield a dictionary for the operations and one for the outcomes, if the log has words of its own for them."""
    for name, part in (("OPERATIONS", "op"), ("OUTCOMES", "outcome")):
        words = seen.words.get(part, [])  # type: ignore[call-overload]
        if words and len(words) <= 20 and all(isinstance(word, str | int) for word in words):
            words = [word for word in words if plain(word) != "invoke"]
            meanings = [_operation(word) if part == "op" else _outcome(word) for word in words]
            if None in meanings:
                pairs = zip(words, meanings, strict=True)
                yield name, [f"{_literal(word)}: {_literal(meaning) if meaning else BLANK}" for word, meaning in pairs]


def _operation(word: str | int) -> str | None:
    name = operation_name(word, NOTHING_CHOSEN)
    return name if name in OPERATIONS else None


def _outcome(word: str | int) -> str | None:
    code = None if str(word) in ("0", "1") else OUTCOMES.get(plain(word))
    return None if code is None else ("ok", "fail", "info")[code]


def _body(seen: Survey, tables: set[str]) -> Iterator[str]:
    """Yield the return statements. Only the table of names fills in a field."""
    accessors: dict[Part, str] = {}
    for each in seen.fields:
        if each.part and not each.inside and sum(other.part == each.part for other in seen.fields) == 1:
            accessors[each.part] = _access(each.path, nested=seen.kind != "table")
    given: dict[str, str] = {str(part): code for part, code in accessors.items()}
    for table, part in (("OPERATIONS", "op"), ("OUTCOMES", "outcome")):
        if table in tables and part in given:
            given[part] = f"{table}[{given[part]}]"
    has_flags = "found" in given or "applied" in given
    if "old" in given or has_flags:
        given.pop("value" if "old" in given else "result", None)
        given.pop("result" if has_flags else "value", None)
    previous = ["previous"] if "previous" in given else []
    if "error" in given and "outcome" not in given:
        ending = ["error"]
    else:
        ending = ["outcome", *(["error"] if "error" in given else [])]
    if not seen.two_lines:
        span = "duration" if "duration" in given else "end"
        names = ["op", "client", "key", "value", "result", *previous, "start", span, *ending]
        yield from _returned("operation", names, given, 4)
        return
    given["time"] = given.get("start", "None")
    calling = next((word for word in seen.words.get("outcome", ()) if plain(word) == "invoke"), "invoke")
    yield f"    if {accessors.get('outcome', BLANK)} == {_literal(calling)}:"
    yield from _returned("call", ["op", "client", "time", "key", "value"], given, 8)
    yield from _returned("answer", ["client", "time", "result", *previous, *ending], given, 4)


def _returned(function: str, names: list[str], given: dict[str, str], indent: int) -> Iterator[str]:
    yield f"{'':{indent}}return {function}("
    for name in names:
        yield f"{'':{indent + 4}}{name}={given.get(name, BLANK)},  # {HINTS[name]}"
    yield f"{'':{indent}})"


def _access(path: str, *, nested: bool) -> str:
    """Return the expression for a field that some records may lack."""
    *outer, last = path.split(".") if nested else [path]
    code = "record"
    for step in outer:
        code = f"({code}.get({_literal(step)}) or {{}})"
    return f"{code}.get({_literal(last)})"


def _literal(item: str | int) -> str:
    return json.dumps(item, ensure_ascii=False) if isinstance(item, str) else repr(item)


def _one_line(text: str) -> str:
    return " ".join(text.split())
