"""Makes a replica set of the hosts on the command line."""

import sys

import pymongo

members = [{"_id": number, "host": host} for number, host in enumerate(sys.argv[1:])]
settings = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500, "catchUpTimeoutMillis": 1000}
first = pymongo.MongoClient(sys.argv[1], directConnection=True)
first.admin.command("replSetInitiate", {"_id": "rs0", "members": members, "settings": settings})
