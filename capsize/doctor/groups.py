"""Check that a key needs only the nodes that `group_of` and `status` name for it.

A run demands service from those nodes alone, so a wrong description would give false stalls.
"""

import difflib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from capsize.cluster.node import Node
from capsize.cluster.system import GroupStatus
from capsize.doctor.check_result import CheckResult, bad, good, note
from capsize.doctor.session import DoctorSession
from capsize.errors import AdapterError
from capsize.text.formatting import count
from capsize.text.joining import joined

KEYS, MAX_GROUPS = 20, 4
MIN_WAIT_S, ELECTIONS = 10.0, 3
WRITES = 5
REPORTED_S = 5.0
"""How long a status may take to show new entries."""


def groups(session: DoctorSession) -> Iterator[CheckResult]:
    """Write to a few groups, each while the nodes that it can spare are paused. Yields nothing with one group."""
    if not session.cluster.groups.are_named:
        return
    session.statuses()
    names = session.cluster.groups.names
    found = f"status() names {count(len(names), 'group')}"
    if problem := unknown_needs(_replicas(session), names):
        yield bad("groups", problem)
        return
    if "group_of" not in session.adapter.capabilities():
        yield note("groups", f"{found}; without group_of, service is demanded only while all have a quorum")
        return
    verified: list[str] = []
    counted: list[str] = []
    for group, key in list(_keys_by_group(session).items())[:MAX_GROUPS]:
        session.write(key)
        spare = _spare_nodes(session, group)
        if group not in session.cluster.groups.names:
            yield bad("groups", f"group_of puts {key} into the group {group}, which no node's status names")
            return
        if not spare:
            grown = _groups_that_grow(session, key, group)
            if group in grown:
                counted.append(group)
            elif grown:
                problem = f"group_of puts {key} into {group}, but its writes went into the log of {joined(grown, 'or')}"
                yield bad("groups", f"{problem}: correct group_of")
                return
            continue
        voters = f"{group} on {joined(session.cluster.groups.voters(group))}"
        if not _is_written_without(session, key, spare):
            still = joined([node.name for node in spare])
            yield bad(
                "groups",
                f"group_of puts {key} into {voters}, but it took no write while {still} stood still: "
                "correct group_of, or the group's voters or needs; if it is only slow, set election_s",
            )
            return
        verified.append(voters)
    if verified:
        yield good("groups", f"{found}; a quorum alone takes the writes of {'; '.join(verified)}")
    elif counted:
        yield good("groups", f"{found}; writes go into the logs that group_of names ({', '.join(counted)})")
    else:
        yield note(
            "groups",
            f"{found}; group_of is verified only if the status has their commit_index, or with more --nodes than a "
            "key's groups have voters",
        )


def unknown_needs(replicas: Sequence[Mapping[str, GroupStatus]], names: Sequence[str]) -> str | None:
    """Return a problem if a group needs one that is not among `names`. A run would never demand its service."""
    for of_node in replicas:
        for name, status in of_node.items():
            for needed in status.needs:
                if needed not in names:
                    nearest = joined(difflib.get_close_matches(str(needed), names, cutoff=0), "or")
                    return f"the group {name} needs {needed!r}, which no node's status names; did you mean {nearest}?"
    return None


def _replicas(session: DoctorSession) -> list[Mapping[str, GroupStatus]]:
    return [poll.status.groups or {} for poll in session.cluster.polls().values() if poll is not None]


def _groups_that_grow(session: DoctorSession, key: str, expected: str) -> list[str]:
    """Write to a key, and return the groups whose logs grew by as many entries; none if `expected` has no index."""
    before = _log_ends(session)
    if expected not in before:
        return []
    for _ in range(WRITES):
        session.write(key)
    if session.until(lambda: _log_ends(session).get(expected, 0) >= before[expected] + WRITES, REPORTED_S):
        return [expected]
    return [name for name, end in _log_ends(session).items() if end >= before.get(name, end) + WRITES]


def _log_ends(session: DoctorSession) -> dict[str, int]:
    ends: dict[str, int] = {}
    for of_node in _replicas(session):
        for name, status in of_node.items():
            for index in (status.commit_index, status.applied_index):
                if index is not None:
                    ends[name] = max(index, ends.get(name, 0))
    return ends


def _keys_by_group(session: DoctorSession) -> dict[str, str]:
    keys = (session.key() for _ in range(KEYS))
    return {
        group: key
        for key in keys
        if (group := session.adapter.group_of(session.serving_nodes[0], session.object_key(key)))
    }


def _spare_nodes(session: DoctorSession, group: str) -> list[Node]:
    """Return the voters of other groups, and a minority of its own; none if no other group has further nodes."""
    replicas = _replicas(session)
    needs = {group}
    for _ in session.cluster.groups.names:  # a needed group may need further ones
        needs |= {other for of_node in replicas for name in needs & of_node.keys() for other in of_node[name].needs}
    needed = {node for name in needs - {group} for node in session.cluster.groups.voters(name)}
    voters = session.cluster.groups.voters(group)
    spare = set[str]().union(*session.cluster.groups.voter_sets()) - needed - set(voters)
    if not spare:
        return []
    leader, _ = session.cluster.leader(group=group)
    followers = [name for name in voters if name not in needed and session.node(name) is not leader]
    spare.update(followers[: (len(voters) - 1) // 2])
    if all(node.name in spare for node in session.serving_nodes):
        return []
    return [node for node in session.nodes if node.name in spare]


def _is_written_without(session: DoctorSession, key: str, spare: Sequence[Node]) -> bool:
    others = tuple(node for node in session.nodes if node not in spare)
    within_s = max(MIN_WAIT_S, ELECTIONS * session.adapter.election_s)
    with suppress(AdapterError), session.nemesis("pause-process", on=spare):
        session.write(key, among=others, within_s=within_s)
        return True
    return False
