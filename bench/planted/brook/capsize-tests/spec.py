"""Brook's API, as the README describes it."""

from capsize.spec import Spec, command, query, seen, unique

RETENTION = 16
SUBJECTS = ["eu", "us"]
GROUPS = ["billing", "audit"]
POSITIONS = [0, seen("append.seq"), seen("read.seq")]


def answer(status, seq=0, **fields):
    """The server leaves out empty fields, apart from seq."""
    return {"status": status, "seq": seq, **{name: value for name, value in fields.items() if value}}


class Stream(Spec):
    """One stream. It exists from its first append until it is deleted."""

    def __init__(self):
        self.last = 0
        self.messages = []
        self.cursors = {}

    @command(subject=SUBJECTS, data=unique("event {}"), id=["a", "b", "c"], expect=POSITIONS, weight=3)
    def append(self, subject, data, id=None, expect=None):
        for message in self.messages:
            if id and message.get("id") == id:
                return answer("duplicate", message["seq"])
        if expect is not None and expect != self.last:
            return answer("conflict", self.last)
        self.last += 1
        message = {"seq": self.last, "subject": subject, "data": data}
        if id:
            message["id"] = id
        self.messages = [*self.messages, message][-RETENTION:]
        return answer("ok", self.last)

    @command(subject=SUBJECTS, weight=0.3)
    def purge(self, subject=None):
        before = len(self.messages)
        self.messages = [m for m in self.messages if subject and m["subject"] != subject]
        return answer("ok", purged=before - len(self.messages))

    @command(group=GROUPS, seq=[*POSITIONS, range(50)])
    def commit(self, group, seq):
        if seq > self.last:
            return answer("out_of_range", self.last)
        if seq > self.cursors.get(group, 0):
            self.cursors[group] = seq
        return answer("ok", self.cursors.get(group, 0))

    @command(weight=0.1)
    def delete(self):
        if self.last == 0:
            return answer("not_found")
        self.last, self.messages, self.cursors = 0, [], {}
        return answer("ok")

    @query
    def read(self):
        return answer("ok", self.last, messages=self.messages)

    @query(subject=SUBJECTS)
    def latest(self, subject):
        for message in reversed(self.messages):
            if message["subject"] == subject:
                return answer("ok", message["seq"], messages=[message])
        return answer("not_found")

    @query(group=GROUPS)
    def cursor(self, group):
        return answer("ok", self.cursors.get(group, 0))
