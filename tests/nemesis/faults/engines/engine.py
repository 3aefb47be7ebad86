"""Commits to a storage engine in the working directory until it is killed: `engine.py ENGINE on|off` (syncing).

Commit number N sets `count` to N and one of `KEYS` values, in one transaction. The program prints `open N` when it has
found exactly the data of N commits, `wrong` if it has found anything else, and `ack N` after each commit. It exits at
the first error. bbolt/main.go does the same.
"""

import ctypes
import os
import sys
import time
from ctypes import byref, c_char_p, c_size_t, c_void_p

KEYS = 40


def value_of(number):
    """Values differ in size, and end in zeros, which must not be taken for free space."""
    return b"%d;" % number * (number * 37 % 700) + bytes(8)


class Sqlite:
    def __init__(self, syncs, journal):
        import sqlite3

        self.db = sqlite3.connect("db")
        self.db.execute(f"pragma synchronous={'extra' if syncs else 'off'}")
        self.db.execute(f"pragma journal_mode={journal}")
        self.db.execute("pragma wal_autocheckpoint=30")
        self.db.execute("create table if not exists t(k primary key, v)")
        assert self.db.execute("pragma integrity_check").fetchall() == [("ok",)]

    def get(self, key):
        rows = self.db.execute("select v from t where k = ?", (key,)).fetchall()
        return rows[0][0] if rows else None

    def commit(self, values):
        with self.db:
            self.db.executemany("replace into t values(?, ?)", values.items())


class Lmdb:
    NO_SYNC, READ_ONLY, WRITE_MAP, NOT_FOUND = 0x10000, 0x20000, 0x80000, -30798

    class Value(ctypes.Structure):
        _fields_ = (("size", c_size_t), ("data", c_void_p))

    def __init__(self, syncs, flags=0):
        self.library, self.env, self.table = ctypes.CDLL("liblmdb.so.0"), c_void_p(), ctypes.c_uint()
        self.call("env_create", byref(self.env))
        self.call("env_set_mapsize", self.env, c_size_t(8 << 20))
        self.call("env_open", self.env, b".", flags if syncs else flags | self.NO_SYNC, 0o644)

    def call(self, name, *arguments):
        code = getattr(self.library, f"mdb_{name}")(*arguments)
        assert code in (0, self.NOT_FOUND), (name, code)
        return code == 0

    def begin(self, flags):
        transaction = c_void_p()
        self.call("txn_begin", self.env, None, flags, byref(transaction))
        self.call("dbi_open", transaction, None, 0, byref(self.table))
        return transaction

    def wrap(self, data):
        return byref(self.Value(len(data), ctypes.cast(data, c_void_p)))

    def get(self, key):
        transaction, value = self.begin(self.READ_ONLY), self.Value()
        exists = self.call("get", transaction, self.table, self.wrap(key), byref(value))
        data = ctypes.string_at(value.data, value.size) if exists else None
        self.call("txn_commit", transaction)
        return data

    def commit(self, values):
        transaction = self.begin(0)
        for key, value in values.items():
            self.call("put", transaction, self.table, self.wrap(key), self.wrap(value), 0)
        self.call("txn_commit", transaction)


class LevelDb:
    def __init__(self, syncs):
        self.library = ctypes.CDLL("libleveldb.so.1d")
        options = self.call("options_create")
        self.call("options_set_create_if_missing", options, 1)
        self.call("options_set_write_buffer_size", options, c_size_t(1 << 16))
        self.db = self.checked("open", options, b".")
        self.reading, self.writing = self.call("readoptions_create"), self.call("writeoptions_create")
        self.call("writeoptions_set_sync", self.writing, syncs)

    def call(self, name, *arguments):
        function = getattr(self.library, f"leveldb_{name}")
        function.restype = c_void_p
        return c_void_p(function(*arguments))

    def checked(self, name, *arguments):
        error = c_char_p()
        result = self.call(name, *arguments, byref(error))
        assert error.value is None, error.value
        return result

    def get(self, key):
        size = c_size_t()
        data = self.checked("get", self.db, self.reading, key, c_size_t(len(key)), byref(size))
        return ctypes.string_at(data, size.value) if data else None

    def commit(self, values):
        batch = self.call("writebatch_create")
        for key, value in values.items():
            self.call("writebatch_put", batch, key, c_size_t(len(key)), value, c_size_t(len(value)))
        self.checked("write", self.db, self.writing, batch)
        self.call("writebatch_destroy", batch)


ENGINES = {
    "sqlite-delete": lambda syncs: Sqlite(syncs, "delete"),
    "sqlite-truncate": lambda syncs: Sqlite(syncs, "truncate"),
    "sqlite-wal": lambda syncs: Sqlite(syncs, "wal"),
    "lmdb": Lmdb,
    "lmdb-mapped": lambda syncs: Lmdb(syncs, Lmdb.WRITE_MAP),
    "leveldb": LevelDb,
}


def main():
    engine = ENGINES[sys.argv[1]](sys.argv[2] == "on")
    count = int(engine.get(b"count") or 0)
    for number in range(count - KEYS + 1, count + 1):
        if engine.get(b"%d" % (number % KEYS)) != (value_of(number) if number > 0 else None):
            sys.exit("wrong")
    os.write(1, b"open %d\n" % count)
    for number in range(count + 1, count + 100_000):
        engine.commit({b"count": b"%d" % number, b"%d" % (number % KEYS): value_of(number)})
        os.write(1, b"ack %d\n" % number)
        time.sleep(0.002)


if __name__ == "__main__":
    main()
