"""Fill in the gRPC client: its methods, its operations on keys, its status, and how it follows a stream."""

import json
import re

from google.protobuf.descriptor import MethodDescriptor

from capsize.cli.scaffold.clients import TEMPLATES
from capsize.cli.scaffold.grpc.keys import KeyAccess
from capsize.cli.scaffold.grpc.status import Status
from capsize.cli.scaffold.grpc.watch import Watch
from capsize.cli.scaffold.operations import fit_operations

WATCH_PART = re.compile(r"^ *# @IF WATCH@\n(.*?)^ *# @END WATCH@\n", re.MULTILINE | re.DOTALL)
UNFILLED = """\
    # if f == "read":
    #     return "get", {"key": str(key)}
    # if f == "write":  # a value is a number or a text
    #     return "put", {"key": str(key), "value": json.dumps(value)}
"""
UNFILLED_RESULT = """\
    # if f == "read":
    #     return json.loads(reply["value"] or "null")
"""


def client_text(
    methods: dict[str, MethodDescriptor],
    access: KeyAccess | None,
    status: Status | None,
    watch: Watch | None,
    *,
    spec: bool,
) -> str:
    """Return the client for these methods, by their names in the class."""
    if watch:
        methods = methods | {"watch": watch.method}
    rows = [f'    "{name}": "{each.containing_service.full_name}/{each.name}",\n' for name, each in methods.items()]
    words = {
        "import time\n": "import time\nimport zlib\n",
        "    # @METHODS@\n": "".join(rows),
        "    # @REQUESTS@\n": access.requests if access else UNFILLED,
        "    # @RESULTS@\n": access.results if access else UNFILLED_RESULT,
        "    # @WATCH_REQUEST@\n": watch.request if watch else "",
        "    return []  # @EVENTS@\n": watch.events if watch else "",
    }
    if access:
        words["ANSWER_FIELDS = {}"] = f"ANSWER_FIELDS = {json.dumps(access.answer_fields)}"
    if status:
        words["STATUS = None"] = f'STATUS = "{status.name}"'
        words['    return {"role": "leader" if reply["is_leader"] else "follower", "term": reply["term"]}\n'] = (
            status.code
        )
    text = fit_operations((TEMPLATES / "grpc_client.py").read_text(), spec=spec)
    text = WATCH_PART.sub(r"\1" if watch else "", text)
    for mark, value in words.items():
        text = text.replace(mark, value)
    for module in re.findall(r"^import (\w+)$", text, re.MULTILINE):
        if not re.search(rf"\b{module}\.\w", text):
            text = text.replace(f"import {module}\n", "")
    return text
