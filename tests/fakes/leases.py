"""A class with ids and a timer, for the tests of cases and scripts."""

from capsize.spec import Spec, command, query, seen


class Lease(Spec):
    def __init__(self):
        self.token = self.ttl = 0

    @command(ttl=[1, 3600])
    def acquire(self, ttl):
        if self.token:
            return {"token": 0}
        self.token, self.ttl = self.new_id("token", increasing=True), ttl
        self.after(ttl, self.expire, late=2)
        return {"token": self.token}

    @command(token=seen("token"))
    def release(self, token):
        if token != self.token:
            return False
        self.cancel_timer(self.expire)
        self.expire()
        return True

    def expire(self):
        self.token = self.ttl = 0

    @query
    def get(self):
        return {"token": self.token}
