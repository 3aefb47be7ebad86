"""The scenarios that are written out. Like a user's, they use only the documented methods of the session."""

from collections.abc import Callable, Mapping
from functools import partial

from capsize.errors import Refused
from capsize.nemesis.scenario import Scenario
from capsize.test.scenarios.builtin import (
    crashes,
    disks,
    elections,
    leaders,
    majorities,
    members,
    no_fault,
    resends,
    restarts,
    snapshots,
    tails,
)
from capsize.test.scenarios.generated import story
from capsize.test.scenarios.session import Session

FUNCTIONS: Mapping[str, Callable[[Session], object]] = {
    "no-fault": no_fault.no_fault,
    "restart": restarts.restart,
    "restart:power": restarts.power_loss,
    "restart:snapshot": restarts.restart_from_snapshot,
    "restart:slow-disk": restarts.restart_on_slow_disks,
    "failing-disk": restarts.failing_disk,
    "new-leader": leaders.new_leader,
    "second-term": leaders.second_term,
    "old-leader:deaf": leaders.deaf_leader,
    "old-leader:paused": leaders.paused_leader,
    "old-leader:transfer": leaders.transferring_leader,
    "forwarding-follower": leaders.forwarding_follower,
    "lost-tail": tails.lost_tail,
    "lost-tail:snapshot": tails.snapshot_within_tail,
    "lost-tail:figure-8": tails.figure_8,
    "broken-transfer": snapshots.broken_transfer,
    "snapshot-race": snapshots.racing_snapshots,
    "snapshot-crash": crashes.crash_in_own_snapshot,
    "large-snapshot": snapshots.large_snapshot,
    "restart:alone": restarts.start_without_leader,
    "restart:vote": elections.remembered_vote,
    "election:longer-log": elections.longer_log,
    "election:higher-term": elections.higher_term,
    "election:lower-term": elections.lower_term,
    "election:split": elections.split_vote,
    "election:rivals": elections.rival_candidates,
    "old-leader:useless": elections.useless_leader,
    "old-leader:half": majorities.half_of_the_voters,
    "second-term:acknowledged": majorities.stale_acknowledgements,
    "new-leader:lower-commit": majorities.lower_commit,
    "failing-disk:write": disks.failed_write,
    "failing-disk:sync": disks.failed_sync,
    "resent-commands": resends.resent_commands,
    "join": members.join,
    "join:replay": partial(members.join, replays=True),
    "join:learner": members.learner,
    "members:overwritten": members.overwritten_change,
    "members:snapshot": members.snapshot_during_change,
    "members:installed": members.installed_change,
    "members:new-leader": members.change_by_new_leader,
    "members:leader-leaves": members.leader_leaves,
    "members:leader-restarts": members.leader_leaves_and_restarts,
}


def function_of(kind: type[Scenario]) -> Callable[[Session], object]:
    """Return the function that plays a scenario: a user's, a generated one, or one of these."""
    if kind.function is not None:
        return kind.function
    function = FUNCTIONS[kind.word] if kind.parts is None else partial(story.play, kind.parts)

    def play(session: Session) -> None:
        if (voters := len(session.voters())) < kind.nodes:
            raise Refused(f"it needs {kind.nodes} voters, but only {voters} of the nodes have a vote")
        function(session)

    return play
