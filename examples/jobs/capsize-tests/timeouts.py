from capsize.spec import Spec, command, query, seen


class Timeouts(Spec):
    """One queue of jobs whose claims expire."""

    def __init__(self):
        self.waiting = []
        self.claimed = set()

    @command
    def submit(self):
        if len(self.waiting) >= 10:
            return "full"
        self.waiting.append(self.new_id("job"))
        return self.waiting[-1]

    @command(timeout=[1, 3600])
    def claim(self, timeout):
        if not self.waiting:
            return None
        job = self.waiting.pop(0)
        self.claimed.add(job)
        self.after(timeout, self.expire, job, late=2)  # never early; at most 2 s late
        return job

    def expire(self, job):
        self.claimed.remove(job)
        self.waiting.append(job)
        self.emit({"expired": job})  # watchers must get this

    @command(job=seen("job"))
    def finish(self, job):
        was_claimed = job in self.claimed
        self.claimed.discard(job)
        self.cancel_timer(self.expire, job)
        return was_claimed

    @query
    def stats(self):
        return {"waiting": len(self.waiting), "claimed": len(self.claimed)}
