"""Everything that you need to write an adapter: `from capsize.adapter import Client, Command, …`."""

from capsize.cluster.client import Client
from capsize.cluster.fetch.debian import from_debian, installed_from_debian, libraries_from_debian
from capsize.cluster.fetch.packages import from_place, from_pypi
from capsize.cluster.fetch.toolchains import from_go, from_maven, from_npm, java_runtime, node_js
from capsize.cluster.known_bugs import KnownBug
from capsize.cluster.loading.toml_file import load as from_toml
from capsize.cluster.node import Command, Completed, Node
from capsize.cluster.protocols.http_client import HttpClient, HttpStatusError, get_json, post_json
from capsize.cluster.protocols.json_lines import JsonLinesClient, ProgramClient
from capsize.cluster.protocols.revisions import Versioned, change
from capsize.cluster.protocols.stream import Stream, wait_for_port
from capsize.cluster.roles import Role
from capsize.cluster.system import GroupStatus, Library, NodeStatus, RareState, System, choice, number
from capsize.config import FaultProfile, SchedulePattern
from capsize.errors import AdapterError, DefiniteError, NotLeader
from capsize.history.operation import Invocation, Reply, RequestId, Value, freeze

__all__ = [
    "AdapterError",
    "Client",
    "Command",
    "Completed",
    "DefiniteError",
    "FaultProfile",
    "GroupStatus",
    "HttpClient",
    "HttpStatusError",
    "Invocation",
    "JsonLinesClient",
    "KnownBug",
    "Library",
    "Node",
    "NodeStatus",
    "NotLeader",
    "ProgramClient",
    "RareState",
    "Reply",
    "RequestId",
    "Role",
    "SchedulePattern",
    "Stream",
    "System",
    "Value",
    "Versioned",
    "change",
    "choice",
    "freeze",
    "from_debian",
    "from_go",
    "from_maven",
    "from_npm",
    "from_place",
    "from_pypi",
    "from_toml",
    "get_json",
    "installed_from_debian",
    "java_runtime",
    "libraries_from_debian",
    "node_js",
    "number",
    "post_json",
    "wait_for_port",
]
