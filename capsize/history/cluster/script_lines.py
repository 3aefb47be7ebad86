"""The lines that say which objects belong to scripts. A script reads its object itself, so no final read does."""

from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject
from capsize.history.operation import Value

SCRIPTS = "scripts"
UNSCRIPTED = "objects"
"""The name for the objects of a scenario that follow no script."""


def scripted_objects(timeline: Timeline) -> dict[Value, str]:
    """Return by key the name of each object's script, such as "collision:renew#2.1"."""
    objects: dict[Value, str] = {}
    for line in timeline.lines(SCRIPTS):
        value = JsonObject.of(line.value)
        if (first := value.whole("first_key")) is not None:
            objects.update(enumerate(value.texts("names"), first))
    return objects
