"""What a test's outputs say about faults, heals and its result, compared with its raw files.

It shares no code with the reports.
"""

import html
import json
import re
from pathlib import Path

ALL_HEALED = re.compile(r"all faults (?:were |had been )?healed|everything was healed", re.IGNORECASE)
HEALED_AT = re.compile(r"healed at (\d+\.\d{3}) s")
LANDED = re.compile(r"faults landed (\d+)/")
TABLE_ROW = re.compile(r'data-fault="\d+">([^<]*)</button>(?:(?!</tr>).)*?✓ landed(, healed)?', re.DOTALL)


def raw_faults(folder: Path) -> list[dict]:
    """Return each fault with its name, and its last line of each phase."""
    faults: dict[str, dict] = {}
    for text in (folder / "history.jsonl").read_text().splitlines():
        line = json.loads(text)
        value = line.get("value")
        if line.get("process") == "nemesis" and isinstance(value, dict) and {"id", "phase"} <= value.keys():
            fault = faults.setdefault(str(value["id"]), {"name": line["f"], "is_step": False})
            fault[value["phase"]] = {"time_s": line["time_ns"] / 1e9, **value}
            fault["is_step"] |= "step" in value
    return [fault for fault in faults.values() if not fault["is_step"]]


def has_landed(fault: dict) -> bool:
    return (fault.get("probe") or fault.get("inject") or {}).get("landed") is True


def is_healed(fault: dict) -> bool:
    return "heal" in fault and fault.get("heal-probe", {"landed": True}).get("landed") is True


def false_claims(folder: Path, *screens: str) -> list[str]:
    """Return what the report, the issue or one of the `screens` says against the history or the verdict."""
    page = re.sub(r"<(script|style)\b.*?</\1>", "", (folder / "report.html").read_text(), flags=re.DOTALL)
    issue = (folder / "issue.md").read_text() if (folder / "issue.md").exists() else ""
    text = " ".join(" ".join([html.unescape(re.sub(r"<[^>]*>", " ", page)), issue, *screens]).split())
    landed = list(filter(has_landed, raw_faults(folder)))
    healed = list(filter(is_healed, landed))
    stayed = [fault["name"] for fault in landed if not is_healed(fault) and "heal" in fault]
    stayed += [fault["name"] for fault in landed if "heal" not in fault and fault["name"] == "remove-member"]
    ends = {f"{fault[phase]['time_s']:.3f}" for fault in healed for phase in ("heal", "heal-probe") if phase in fault}
    wrong = [f"{said[0]!r}, but not {stayed}" for said in ALL_HEALED.finditer(text) if stayed]
    wrong += [f"nothing was {said[0]}" for said in HEALED_AT.finditer(text) if said[1] not in ends]
    wrong += [f"{said[0]}, but {len(landed)} did" for said in LANDED.finditer(text) if int(said[1]) != len(landed)]
    names = {fault["name"] for fault in raw_faults(folder)}
    for name, says_healed in TABLE_ROW.findall(page):
        if name in names and name not in {fault["name"] for fault in (healed if says_healed else landed)}:
            wrong.append(f"the table says that {name} has landed{says_healed}")
    verdict = json.loads((folder / "verdict.json").read_text())
    outcomes = [each["outcome"] for each in verdict["figures"].get("scenarios", {}).get("results", ())]
    has_passed = verdict["valid"] is True and (len(outcomes) != 1 or outcomes == ["passed"])
    run = json.loads((folder / "run.json").read_text())
    if outcomes and run.get("config", {}).get("conditions"):
        has_passed &= any(each["skipped"] is None for each in run.get("conditions", ()))
    if ("<h1>valid</h1>" in page) != has_passed:
        wrong.append(f"the heading does not fit the verdict {verdict['valid']} with {outcomes}")
    return wrong
