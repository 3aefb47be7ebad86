"""History lines of scenarios and requests. Times are in seconds."""

from nemesis_lines import S, fault, line

from capsize.history.columns import History


def scenario(number, name, start_s, end_s, node=None, event=None, *, key=None, reached=True):
    """Return the lines of a scenario that takes `key`. Its `event` comes in the middle."""
    head = {"id": number, "step": "scenario", "fault": {"fault": name, "target": "one"}, "does": []}
    lines = [line(start_s, name, phase="intend", targets=[], **head)]
    head["targets"] = [node] if node else []
    if key is not None:
        lines.append(line(start_s + 0.1, "scripts", first_key=key, names=["objects"]))
    if event is not None:
        lines.append(line((start_s + end_s) / 2, name, phase="inject", detail={"node": node, "event": event}, **head))
    if not reached:
        return [*lines, line(end_s, name, phase="skip", landed=False, detail={"reason": "the run ended"}, **head)]
    return [*lines, *(line(end_s, name, phase=phase, landed=True, **head) for phase in ("probe", "heal", "heal-probe"))]


def numbered(name, nodes, start_s, end_s, *, intent=None, probed=None, **fields):
    """Return the lines of a fault with further fields, such as `id` and `within`."""
    lines = fault(name, nodes, start_s, end_s, **(probed or {}))
    lines[0]["value"]["detail"] = intent or {}
    for each in lines:
        each["value"].update(fields)
    return lines


def request(at_s, node, f, value=None, result=None, key=7):
    """Return the call and the answer of an operation."""
    head = {"process": round(at_s * 100), "f": f, "key": key, "value": value, "node": node}
    answer = {**head, "time_ns": round(at_s * S) + 1000, "type": "ok", "result": result}
    return [{**head, "time_ns": round(at_s * S), "type": "invoke"}, answer]


def in_order(*parts):
    return sorted((event for part in parts for event in part), key=lambda event: event["time_ns"])


def history_of(*parts):
    return History.from_events(in_order(*parts))
