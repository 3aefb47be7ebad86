"""(3) YOUR SERVER'S OPERATIONS: replace the methods of this sample by your own.

Each method changes the state as your server should, and returns the answer that it should give. To begin without a
model, write `...` as the body of every method: capsize then checks that all nodes agree, and that the state survives.
If you rename the class, change its name in system.toml, too. More: docs/how-to/test-a-state-machine.md
"""

from capsize.spec import Spec, command, query, seen


class Jobs(Spec):
    """One queue of jobs."""

    def __init__(self):
        self.waiting = []
        self.claimed = set()

    @command(urgent=[True, False])
    def submit(self, urgent=False):
        if len(self.waiting) == 10:
            return "full"
        job = self.new_id("job")  # the server chooses the id
        self.waiting.insert(0 if urgent else len(self.waiting), job)
        return job

    @command
    def claim(self):
        if not self.waiting:
            return None
        job = self.waiting.pop(0)
        self.claimed.add(job)
        return job

    @command(job=seen("job"))  # an id from an earlier answer
    def finish(self, job):
        was_claimed = job in self.claimed
        self.claimed.discard(job)
        return was_claimed

    @query
    def stats(self):
        return {"waiting": len(self.waiting), "claimed": len(self.claimed)}

    @query(local=True)  # each node answers from its own copy
    def inspect(self):
        return {"waiting": self.waiting, "claimed": self.claimed}
