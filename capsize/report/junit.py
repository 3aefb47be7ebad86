"""JUnit XML for Jenkins, GitLab, GitHub and other CI systems: one test case for each run, and for each of its tests.

An invalid run is a failure. An unknown verdict and a run that could not start are errors, so neither is green.
A run that passes by `--ignore` is skipped. So is a test that was skipped, missed, or played without evidence.
XML has no escape for control characters; they are written as in JSON.
"""

from collections import Counter
from collections.abc import Sequence
from xml.etree.ElementTree import Element, SubElement, indent, tostring

from capsize.report.ci_result import Result
from capsize.text.formatting import visible


def junit_xml(results: Sequence[Result], *, name: str) -> str:
    """Return the XML document for `results`."""
    cases = [case for result in results for case in (result, *result.tests)]
    words = Counter(case.word for case in cases)
    totals = {
        "tests": str(len(cases)),
        "failures": str(words["invalid"]),
        "errors": str(words["unknown"] + words["error"]),
        "time": f"{sum(result.seconds for result in results):.3f}",
    }
    root = Element("testsuites", {"name": visible(name, 200), **totals})
    skipped = str(words["ignored"] + words["skipped"])
    suite = SubElement(root, "testsuite", {"name": visible(name, 200), "skipped": skipped, **totals})
    for result in cases:
        case = SubElement(
            suite,
            "testcase",
            {
                "classname": visible(f"capsize.{result.suite}", 200),
                "name": visible(result.name, 400),
                "time": f"{0.0 if result.tests else result.seconds:.3f}",  # CI systems add up all cases
            },
        )
        properties = SubElement(case, "properties")
        facts = [("verdict", result.word), *result.facts, ("repeat", result.repeat), ("folder", result.folder)]
        for key, value in facts:
            if value:
                SubElement(properties, "property", {"name": visible(key, 100), "value": visible(value, 4000)})
        if result.word in ("invalid", "unknown", "error"):
            tag = "failure" if result.word == "invalid" else "error"
            anomalies = () if result.verdict is None else result.verdict.anomalies
            kind = result.anomaly or (anomalies[0].name if anomalies else result.word)
            body = SubElement(case, tag, {"type": visible(kind, 100), "message": result.headline or result.word})
            repeat = [f"repeat: {visible(result.repeat, 4000)}"] if result.repeat else []  # GitLab shows no property
            body.text = "\n".join([*result.reasons(), *repeat])
        if result.word in ("ignored", "skipped"):
            SubElement(case, "skipped", {"message": result.headline}).text = "\n".join(result.reasons())
        output = [*result.other_tries, *([f"report {result.report}"] if result.report else [])]
        if output:
            SubElement(case, "system-out").text = "\n".join(visible(line, 4000) for line in output)
    indent(root)
    return '<?xml version="1.0" encoding="UTF-8"?>\n' + tostring(root, encoding="unicode") + "\n"
