"""What capsize has inferred or assumed for a stall. The anomaly says so, with the way to override it."""

from enum import StrEnum


class Assumption(StrEnum):
    FOLLOWERS_SERVE = "followers-serve"
    """The node owes service, because the load saw nodes serve side by side."""
    NEVER_REFUSED = "never-refused"
    """The request must succeed, because the load saw no refusal of its kind, or because of its name."""
    ALL_VOTE = "all-vote"
    """The working nodes were a majority, although the adapter did not name the voters."""
    NO_SHARED_STATE = "no-shared-state"
    """The clients were sound, although none could be tried in a new process."""
