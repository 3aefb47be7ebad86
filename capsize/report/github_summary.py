"""A Markdown summary for GitHub's page of a job: a table of runs, and the reasons of each run that is not valid."""

import re
from collections import Counter
from collections.abc import Sequence
from html import escape

from capsize.report.ci_result import Result
from capsize.text.formatting import visible

SIGNS = {"invalid": "❌", "error": "🛑", "unknown": "⚠️", "ignored": "☑️", "valid": "✅"}
"""The most severe first."""
MAX_ROWS = 200
MAX_CHARACTERS = 400_000
"""GitHub shows at most 1 MiB for each step."""
_MARKED = re.compile(r"([\\`*_{}\[\]()|~@$])")


def markdown(results: Sequence[Result], *, title: str, repeat: str = "", note: str = "") -> str:
    """Return the summary, with `note` at its end. Markup in texts of the system under test is escaped."""
    words = Counter(result.word for result in results)
    counted = ", ".join(f"{words[word]} {word}" for word in SIGNS if words[word])
    worst = next((word for word in SIGNS if words[word]), "unknown")
    lines = [f"## {SIGNS[worst]} {plain(title)}: {counted or 'no run was checked'}", ""]
    columns = list(dict.fromkeys(word for result in results for word, _ in result.facts))
    lines += ["| | " + " | ".join([plain(word) for word in ("run", *columns)]) + " | first problem |"]
    lines += ["|---" * (len(columns) + 3) + "|"]
    for result in results[:MAX_ROWS]:
        facts = dict(result.facts)
        cells = [result.name, *(facts.get(word, "") for word in columns), result.headline]
        lines.append(f"| {SIGNS[result.word]} {result.word} | " + " | ".join(plain(cell) for cell in cells) + " |")
    if len(results) > MAX_ROWS:
        lines.append(f"\n{len(results) - MAX_ROWS} more runs are not shown.")
    for result in results[:MAX_ROWS]:
        reasons = result.reasons()
        if result.word != "valid" and reasons:
            lines += ["", f"<details><summary>{SIGNS[result.word]} {_in_html(result.name)}</summary>", "", "<pre>"]
            lines += [_in_html(line) for line in reasons]
            lines += ["", _in_html(result.repeat), "</pre>", "</details>"]
        lines += _test_table(result)
    if note:
        lines += ["", plain(note)]
    if repeat:
        lines += ["", "<pre>" + _in_html(repeat) + "</pre>"]
    text = "\n".join(lines) + "\n"
    if len(text) > MAX_CHARACTERS:
        text = text[:MAX_CHARACTERS].rsplit("\n", 1)[0] + "\n</pre></details>\n\nShortened: GitHub limits the length.\n"
    return text


def _test_table(result: Result) -> list[str]:
    if not result.tests:
        return []
    fold = "<details open>" if result.word == "invalid" else "<details>"
    lines = [
        "",
        f"{fold}<summary>Tests: {_in_html(result.name)}</summary>",
        "",
        "| | test | |",
        "|---|---|---|",
    ]
    for each in result.tests:
        sign = SIGNS.get(each.word, "–")
        lines.append(f"| {sign} {each.word} | {plain(each.name)} | {plain(each.headline)} |")
    return [*lines, "", "</details>"]


def plain(text: str) -> str:
    """Return `text` escaped for one cell of a Markdown table.

    >>> plain("a|b <script> *x*")
    'a\\\\|b &lt;script&gt; \\\\*x\\\\*'
    """
    return _MARKED.sub(r"\\\1", escape(visible(text, 600), quote=False))


def _in_html(text: str) -> str:
    return escape(visible(text, 4000)) or "&nbsp;"
