"""Says which rule of the Raft paper an invalid run breaks, and which fields the rules did not understand."""

from __future__ import annotations

import re
import textwrap
from math import inf
from pathlib import Path
from typing import Any, NamedTuple

from simulation import Simulation

RULES = {
    "election-restriction": "Figure 2, RequestVote RPC, step 2: vote only for a candidate whose log is at least as "
    "up-to-date as yours (§5.4.1).",
    "last-log": "Figure 2, RequestVote RPC: lastLogIndex and lastLogTerm are those of the candidate's last entry, and "
    "a log keeps what it has confirmed.",
    "one-vote": "Figure 2, RequestVote RPC, step 2: vote only if votedFor is null or candidateId.",
    "old-term": "Figure 2, both RPCs, step 1: reply false if term < currentTerm.",
    "term": "Figure 2, Persistent state: currentTerm increases monotonically.",
    "persist": "Figure 2, Persistent state: save currentTerm, votedFor and log[] before responding to RPCs.",
    "success": "Figure 2, AppendEntries RPC: reply success only if the log now holds the entries, and is saved.",
    "keep-entries": "Figure 2, AppendEntries RPC, step 3, and Figure 13, step 6: delete an entry only if it conflicts "
    "with a new one, or a snapshot holds it.",
    "majority": "Figure 2, Candidates: act as leader only with votes from a majority, all of the current term.",
    "commit": "Figure 2, Leaders, last rule: commit N only if a majority of matchIndex[i] ≥ N.",
    "figure-8": "Figure 2, Leaders, last rule: commit N only if log[N].term == currentTerm (§5.4.2, Figure 8).",
    "follower-commit": "Figure 2, AppendEntries RPC, step 5: commitIndex = min(leaderCommit, index of last new entry).",
    "apply-order": "Figure 2, All Servers: increment lastApplied by one, and apply log[lastApplied].",
    "timer": "Figure 2, Followers: start an election after a timeout without AppendEntries from the current leader or "
    "granting a vote.",
    "heartbeats": "Figure 2, Leaders: send heartbeats to each server during idle periods, to prevent election "
    "timeouts.",
    "snapshot": "Figure 13 and §7: a snapshot is saved with the log that it shortens, and only moves the service "
    "forward.",
    "deadlock": "Deadlock: never wait for a channel or an RPC while you hold the lock.",
    "lower-case": "Go's RPC sends only fields whose names begin with a capital letter.",
}
"""By the names that `--skip` takes."""
INVARIANTS = {
    "voted-twice": (
        "one-vote",
        "Reset votedFor only when the term grows, not whenever you become a follower. If the server restarted in "
        "between, persist votedFor before you reply or ask, and read it in readPersist(). Asking for votes is a vote "
        "for itself.",
    ),
    "elected-by-minority": (
        "majority",
        "When Call returns, ignore the reply unless args.Term == currentTerm and you are still a candidate. Count each "
        "voter once. Half of the servers is no majority.",
    ),
    "term-decreased": (
        "term",
        "Take the term of a request or reply only if it is higher, and persist it whenever it changes.",
    ),
    "entries-applied-again": (
        "apply-order",
        "Send on applyCh from one goroutine only, snapshots too, and never lower lastApplied. After a restart or a "
        "snapshot, go on behind the snapshot.",
    ),
    "older-snapshot-installed": (
        "snapshot",
        "Ignore a snapshot that ends at or before commitIndex, and send on applyCh from one goroutine only.",
    ),
}
"""The rules that capsize's own invariants check, by the kind of violation: name and advice."""
PROPERTIES = {
    "I1": "Figure 3, Election Safety: at most one leader can be elected in a term.",
    "I10": "Figure 3, State Machine Safety: no two servers apply different entries at one index.",
}
"""What follows from a broken rule that no other check saw."""
STALLS = ("did-not-recover", "majority-stalled", "node-stalled", "replica-left-behind")
PROGRESS = "Progress: once the network works again, a leader is elected, and every server applies its new entries."
PROGRESS_ADVICE = (
    "Without a leader, look at the timers and at the terms. With one, look at what repeats: each refusal must move "
    "nextIndex, a snapshot must move it behind the snapshot, and each new commitIndex must wake the applier."
)
RECENT_S = 10.0
"""An exchange still repeats if it was noted so shortly before the last one."""
EXCHANGES_SHOWN = 4
RPCS = {"RequestVote": "A", "AppendEntries": "B"}
"""The RPCs that the rules read, and from which part on."""
CAUSE, CONSEQUENCE, STALL, OTHER = range(4)

Lines = list[tuple[str, str]]
"""Labels and texts."""


class Finding(NamedTuple):
    """The anomaly of a run that comes closest to the bug."""

    rank: int
    time_s: float
    """Infinite if it has no time."""
    name: str
    anomaly: dict[str, Any]


def finding_of(run: dict[str, Any]) -> Finding:
    """Return the earliest broken rule or crash of an invalid run; without one, what followed."""
    findings: list[Finding] = []
    # A rule of the driver ends the run, so capsize's own invariants come first among those of one time.
    for anomaly in sorted(run["anomalies"], key=lambda anomaly: "rule" in anomaly):
        time_s = inf if anomaly.get("time_ns") is None else anomaly["time_ns"] / 1e9
        if "rule" in anomaly:
            rank, name = CAUSE, anomaly["rule"]
        elif anomaly.get("kind") in INVARIANTS:
            rank, name = CAUSE, INVARIANTS[anomaly["kind"]][0]
        elif anomaly.get("kind") == "crashed":
            rank, name = CAUSE, "crashed"
        elif anomaly["invariant"] in PROPERTIES:
            rank, name = CONSEQUENCE, anomaly["name"]
        elif anomaly["name"] in STALLS:
            rank, name, time_s = STALL, "progress", inf
        else:
            rank, name, time_s = OTHER, anomaly["name"], inf
        findings.append(Finding(rank, time_s, name, anomaly))
    return min(findings, key=lambda finding: (finding.rank, finding.time_s))


def explain(finding: Finding, run: Simulation) -> Lines:
    """Return what to say about the finding of a single run."""
    anomaly, when = finding.anomaly, f"{finding.time_s:.3f} s"
    if finding.name == "crashed":
        node = anomaly["nodes"][0]
        last_words = [line.text for line in run.prints if line.node == node and abs(line.time_s - finding.time_s) < 0.1]
        output = "\n".join(last_words) or anomaly["text"]
        return [("CRASHED", f"{node} ended at {when}."), ("what", describe_crash(output))]
    if finding.rank == STALL:
        return [("BROKEN", PROGRESS), ("what", anomaly["text"]), *_standstill(run), ("check", PROGRESS_ADVICE)]
    if finding.rank != CAUSE:
        unnamed = f"capsize found {anomaly['name']}: the servers did not act like one (§8)."
        return [("BROKEN", PROPERTIES.get(anomaly["invariant"], unnamed)), ("what", anomaly["text"])]
    if "rule" in anomaly:
        waiting = [note["lines"] for note in run.notes_about("goroutines") if note["node"] in anomaly["nodes"]]
        what = f"At {when}, {anomaly['sentence']}" + "".join(f" Its goroutines:\n{lines}" for lines in waiting[-1:])
        advice = anomaly["advice"]
    else:  # "by": capsize looks at applied entries in batches
        what, advice = f"By {when}, {anomaly['summary']}", INVARIANTS[anomaly["kind"]][1]
        if anomaly.get("after") == "votes-of-earlier-term":
            what += " A late vote for an earlier term had arrived."
    return [("BROKEN", RULES[finding.name]), ("what", what), ("check", advice), ("ignore", f"--skip {finding.name}")]


def _standstill(run: Simulation) -> Lines:
    """Return the last state of each server and what repeats, with the fields of requests that are refused."""
    labels = {"last-states": "states", "repeats": "repeats"}
    lines = [(labels[line["kind"]], line["text"]) for line in run.result.get("diagnosis", ()) if line["kind"] in labels]
    notes = run.notes_about("repeats")
    recent = [note for note in notes if note["time_s"] > notes[-1]["time_s"] - RECENT_S]
    latest = {(note["node"], note["to"], note["method"]): note for note in recent}
    for (node, to, method), note in list(latest.items())[-EXCHANGES_SHOWN:]:
        head = f"{node} → n{to}: {note['times']} × {method} without a vote or a success. At {note['time_s']:.3f} s:"
        lines.append(("fields", f"{head}\n  request  {note['request']}\n  reply    {note['reply']}"))
    return lines


def describe_crash(output: str) -> str:
    """Return a server's last words, and of their stack only the student's functions."""
    if panic := re.search(r"^(panic|fatal error): ", output, re.MULTILINE):
        message, _, stack = output[panic.start() :].partition("\n\ngoroutine ")
    else:
        message, stack = "\n".join(output.splitlines()[-3:]), ""
    frames = re.findall(r"^6\.5840/(?:raft|own/\S+?)\.(.*)\(.*\n\s*(\S+)", stack.partition("\n\n")[0], re.MULTILINE)
    return "\n".join([message, *(f"  in {name.removeprefix('(*Raft).')} ({Path(file).name})" for name, file in frames)])


def guesses(calm: Simulation) -> list[str]:
    """Return the fields that the rules have guessed."""
    notes = calm.notes_about("guessed")
    return list(dict.fromkeys(f"{note['struct']}.{note['name']} for {note['field']}" for note in notes))


def not_understood(calm: Simulation, part: str) -> list[str]:
    """Return a sentence for each field that the rules of this part need and did not find, with what to do."""
    understood = {note["rpc"] for note in calm.notes_about("understood")}
    sentences: list[str] = []
    for rpc in (rpc for rpc, since in RPCS.items() if part >= since and rpc not in understood):
        missing = {(note["struct"], note["field"]): note for note in calm.notes_about("missing") if note["rpc"] == rpc}
        suggested: set[tuple[str, str]] = set()
        for (struct, field), note in missing.items():
            lacks = f"The rules found no {field} in {struct}."
            # Most structs keep the order of Figure 2, and so do the notes.
            likely = next((name for name in note["candidates"] if (struct, name) not in suggested), None)
            if likely is None:
                sentences.append(f"{lacks} Add that field of Figure 2, as {note['type']}.")
                continue
            suggested.add((struct, likely))
            sentences.append(f"{lacks} Candidates: {', '.join(note['candidates'])}. Add --field {field}={likely}")
        if not missing:
            content = "a command of Start in its Entries" if rpc == "AppendEntries" else "a term above 0"
            sentences.append(f"In the run without faults, the rules saw no {rpc} with {content}.")
    return sentences


def show(label: str, text: str) -> None:
    """Print a text beside its label. Indented lines, and commands, stay whole."""
    lines: list[str] = []
    for line in text.split("\n"):
        whole = label in ("prints", "picture") or line.startswith(" ")
        lines += [line] if whole else textwrap.wrap(line, 100, break_on_hyphens=False)
    print(f"{label:9}" + f"\n{'':9}".join(lines), flush=True)
