"""capsize's client for one member of a replica set: client.py HOST:PORT W READ_CONCERN, or HOST:PORT initiate"""

import contextlib
import json
import os
import sys
import time

import pymongo
from pymongo.errors import NotPrimaryError, PyMongoError, ServerSelectionTimeoutError

TIMEOUT_MS = int(1000 * float(os.environ.get("CAPSIZE_TIMEOUT_S", "10")))
NODES = json.loads(os.environ["CAPSIZE_NODES"])
HOSTS = {name: addresses["peer"]["db"] for name, addresses in NODES.items()}
REFUSALS = (10107, 13435, 13436)  # NotWritablePrimary, NotPrimaryNoSecondaryOk, NotPrimaryOrSecondary
SETTINGS = {"directConnection": True, "retryWrites": False, "retryReads": False, "serverMonitoringMode": "poll"}
SETTINGS |= {"serverSelectionTimeoutMS": min(1000, TIMEOUT_MS // 2), "socketTimeoutMS": TIMEOUT_MS}

mongo = pymongo.MongoClient(sys.argv[1], **SETTINGS)


class RefusedError(Exception):
    """The request certainly had no effect."""


def initiate():
    members = [{"_id": number, "host": host} for number, host in enumerate(HOSTS.values())]
    settings = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500, "catchUpTimeoutMillis": 1000}
    if "setName" not in mongo.admin.command("hello"):
        mongo.admin.command("replSetInitiate", {"_id": "rs0", "members": members, "settings": settings})


def read(key, level):
    reply = mongo.capsize.command("find", "kv", filter={"_id": key}, readConcern={"level": level}, maxTimeMS=TIMEOUT_MS)
    return next((document.get("v") for document in reply["cursor"]["firstBatch"]), None)


def change(key, value, w):
    """Set the key to an expression, and return its value before.

    The document always changes, so that a majority also confirms a `cas` that finds another value.
    """
    update = [{"$set": {"v": value, "touched": os.urandom(8).hex()}}]
    concern = {"w": int(w) if w.isdigit() else w}
    reply = mongo.capsize.command(
        "findAndModify", "kv", query={"_id": key}, update=update, upsert=True, writeConcern=concern
    )
    if "writeConcernError" in reply:
        raise OSError(reply["writeConcernError"]["errmsg"])
    return (reply["value"] or {}).get("v")


def primary_other_than(name):
    """Return a connection to the primary. A primary cannot remove itself, so `name` steps down if it is one."""
    for _ in range(40):
        host = mongo.admin.command("hello").get("primary")
        for other in (other for other in NODES if HOSTS[other] == host):
            primary = pymongo.MongoClient(NODES[other]["reach"]["db"], **SETTINGS)
            if other != name:
                return primary
            with primary, contextlib.suppress(PyMongoError):
                primary.admin.command("replSetStepDown", 10, secondaryCatchUpPeriodSecs=5)
        time.sleep(0.2)
    raise RefusedError("no other node is primary")


def reconfigure(name, *, member):
    """Add or remove a member. The primary answers when a majority has the new configuration."""
    with primary_other_than(None if member else name) as primary:
        config = primary.admin.command("replSetGetConfig")["config"]
        members = [each for each in config["members"] if member or each["host"] != HOSTS[name]]
        if member and all(each["host"] != HOSTS[name] for each in members):
            members.append({"_id": max(each["_id"] for each in members) + 1, "host": HOSTS[name]})
        config.update(members=members, version=config["version"] + 1)
        config.pop("term", None)
        primary.admin.command("replSetReconfig", config, maxTimeMS=TIMEOUT_MS // 2)


def execute(f, key, value, w, reads):
    match f:
        case "open":
            mongo.admin.command("ping")
        case "read":
            return read(key, reads)
        case "write":
            change(key, {"$literal": value}, w)
        case "cas":
            old, new = ({"$literal": part} for part in value)
            return change(key, {"$cond": [{"$eq": ["$v", old]}, new, "$v"]}, w) == value[0]
        case "status":
            reply = mongo.admin.command("replSetGetStatus")
            return {"role": "leader" if reply["myState"] == 1 else "follower", "term": max(0, reply["term"])}
        case "release":
            return mongo.server_info()["version"]
        case "members":
            voters = {each["host"] for each in mongo.admin.command("replSetGetConfig")["config"]["members"]}
            return [name for name, host in HOSTS.items() if host in voters]
        case "add_member" | "remove_member":
            reconfigure(value, member=f == "add_member")
        case _:
            raise RefusedError(f"unknown request {f}")
    return None


if sys.argv[2] == "initiate":
    sys.exit(initiate())
for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = {"type": "ok", "result": execute(request["f"], request["key"], request["value"], *sys.argv[2:])}
    except (RefusedError, ServerSelectionTimeoutError) as error:
        answer = {"type": "fail", "error": str(error)[:80]}
    except NotPrimaryError as error:  # also raised for a write that was made, but not replicated
        refused = error.details.get("code") in REFUSALS and "writeConcernError" not in error.details
        answer = {"type": "fail" if refused else "info", "error": error.details.get("errmsg", "")[:80]}
        answer["not_leader"] = refused
    except Exception as error:
        answer = {"type": "info", "error": f"{type(error).__name__}: {error}"[:120]}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
