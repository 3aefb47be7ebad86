"""The outcome that a client program reports, in a form that a test can compare."""

from capsize.cluster.protocols.json_lines import NotKnown
from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import thaw


def outcome(client, op):
    try:
        return "ok", thaw(client.invoke(op).result)
    except NotLeader as error:
        return "not leader", str(error)
    except DefiniteError as error:
        return "fail", str(error)
    except NotKnown as error:
        return "info", str(error)
