"""The outcome that a client program reports, in a form that a test can compare."""

import re

from capsize.cluster.protocols.json_lines import NotKnown
from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import thaw
from capsize.history.unknown_replies import unknown_reply


def outcome(client, op):
    try:
        return "ok", thaw(client.invoke(op).result)
    except NotLeader as error:
        return "not leader", str(error)
    except DefiniteError as error:
        return "fail", str(error)
    except NotKnown as error:
        return "info", str(error)


def meaning(client, op):
    """Return only the outcome; with a ? if the client did not know the reply."""
    kind, detail = outcome(client, op)
    return f"{kind}?" if kind != "ok" and unknown_reply(detail) else kind


def with_replies(source, lines):
    """Return the source of a generated client, in any language, with these lines in its table."""
    edited, count = re.subn(r"REPLIES(: &str)? = .*\n", lambda head: head[0] + "\n".join([*lines, ""]), source)
    assert count == 1
    return edited
