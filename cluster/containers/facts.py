"""Reads what `docker inspect` prints about a container: its names, its command, and its place in a Compose project."""

import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from capsize.cluster.node import Command

Facts = Mapping[str, Any]
COMPOSE = "com.docker.compose."
STARTED, HEALTHY, COMPLETED = "service_started", "service_healthy", "service_completed_successfully"
IDLE = re.compile(r"(\S*sh -c )?(sleep inf\w*|tail -f /dev/null)")
"""The command of a container that only waits for `docker exec`."""
JOB_NAME = re.compile(
    r"(?<!f)init(?!ial(?!i[sz]))|set-?up|bootstrap(?!-)|migrat|provision|creat|configur|prepar|format|chown|certs?\b",
    re.IGNORECASE,
)
WRAPPERS = ("tini", "dumb-init", "docker-init", "--")
SHELLS = ("sh", "bash", "ash")


def label(facts: Facts, name: str) -> str:
    """Return one of Compose's labels, or ""."""
    return str((facts["Config"].get("Labels") or {}).get(COMPOSE + name, ""))


def name_of(facts: Facts) -> str:
    """Return the name that `docker ps` shows."""
    return str(facts["Name"]).strip("/")


def service_of(facts: Facts) -> str:
    """Return the container's service; its name if Compose did not make it."""
    return label(facts, "service") or name_of(facts)


def stem_of(facts: Facts) -> str:
    """Return the name of the service without its number or letter."""
    return re.sub(r"([-_.]?\d+|[-_.][a-z])$", "", service_of(facts))


def short_name(facts: Facts, project: Sequence[Facts]) -> str:
    """Return a name that does not depend on the project's: the service, with a number if it has replicas."""
    service = service_of(facts)
    has_replicas = sum(service_of(other) == service for other in project) > 1
    return f"{service}-{label(facts, 'container-number')}" if has_replicas else service


def find_named(name: str, project: Sequence[Facts]) -> Facts | None:
    """Return the container that has this name, or would have it in a project of another name."""
    exact = [each for each in project if name in (name_of(each), short_name(each, project))]
    numbered = {f"-{service_of(each)}-{label(each, 'container-number')}".replace("_", "-"): each for each in project}
    endings = [ending for ending in numbered if f"-{name}".replace("_", "-").endswith(ending)]
    return exact[0] if exact else numbered.get(max(endings, key=len, default=""))


def networks_of(facts: Facts) -> Mapping[str, Facts]:
    """Return the container's settings in each of its networks."""
    return facts.get("NetworkSettings", {}).get("Networks") or {}


def host_names(facts: Facts) -> list[str]:
    """Return the names under which other containers reach it, its full host name first."""
    config, networks = facts["Config"], networks_of(facts)
    names = [config.get("Hostname"), name_of(facts)]
    if config.get("Domainname"):
        names.insert(0, f"{config['Hostname']}.{config['Domainname']}")
    for network, endpoint in networks.items():
        aliases = [name_of(facts), *(endpoint.get("Aliases") or ())]
        names += [*aliases, *(f"{alias}.{network}" for alias in aliases)]
    return list(dict.fromkeys(filter(None, names)))


def command_of(facts: Facts) -> Command:
    """Return the command and the environment."""
    config = facts["Config"]
    env = dict(pair.split("=", 1) for pair in config.get("Env") or () if "=" in pair)
    return Command((*(config.get("Entrypoint") or ()), *(config.get("Cmd") or ())), env)


def program_of(facts: Facts) -> str:
    """Return the program with its subcommand or script, without numbers: all nodes of one role have the same."""
    words = [word for word in command_of(facts).argv if posixpath.basename(word) not in WRAPPERS]
    if len(words) > 2 and posixpath.basename(words[0]) in SHELLS and words[1].startswith("-"):
        words = re.split(r"&&|;|\n|\bexec ", words[2].replace("\\\n", " ").strip())[-1].split()
    leading = re.split(r"(?:^| )(?:-|\S*[:=$])", " ".join(words))[0].split()[:2]
    own_names = {service_of(facts), *host_names(facts)}
    return re.sub(r"\d+", "", " ".join(posixpath.basename(word) for word in leading if word not in own_names))


def dependencies(facts: Facts) -> dict[str, str]:
    """Return `depends_on`: service -> condition."""
    entries = (entry.split(":") for entry in label(facts, "depends_on").split(",") if entry)
    return {service: rest[0] if rest else STARTED for service, *rest in entries}


def restart_policy(facts: Facts) -> str:
    """Return the restart policy, such as "no" or "on-failure:3"."""
    policy = facts.get("HostConfig", {}).get("RestartPolicy") or {}
    name, limit = str(policy.get("Name") or "no"), policy.get("MaximumRetryCount")
    return f"{name}:{limit}" if limit else name


def is_job(facts: Facts, project: Sequence[Facts]) -> bool:
    """Return whether a container sets something up and ends. That is a guess, unless another one waits for its end."""
    if any(dependencies(other).get(service_of(facts)) == COMPLETED for other in project):
        return True
    if facts.get("HostConfig", {}).get("PortBindings") or restart_policy(facts) in ("always", "unless-stopped"):
        return False
    others = [other for other in project if other is not facts]
    is_awaited = any(service_of(facts) in dependencies(other) for other in others)
    is_addressed = addresses(others, [facts])
    same_image = [other for other in others if other["Config"]["Image"] == facts["Config"]["Image"]]
    is_twin = any(program_of(other) == program_of(facts) for other in same_image)
    if any(stem_of(other) == stem_of(facts) for other in others) or (is_addressed and is_twin):
        return False
    if JOB_NAME.search(service_of(facts)) or (not is_twin and JOB_NAME.search(program_of(facts))):
        return True
    is_tool = bool(same_image) and not is_twin
    is_script = posixpath.basename("".join(command_of(facts).argv[:1])) in (*SHELLS, "curl")
    listens = re.search(r"listen|0\.0\.0\.0|[ '=]:\d|\bport\b", str(command_of(facts)), re.IGNORECASE)
    needed = {(each["Config"]["Image"], program_of(each)) for each in others if service_of(each) in dependencies(facts)}
    follows_cluster = sum((each["Config"]["Image"], program_of(each)) in needed for each in others) > 1
    return (
        (is_tool or (is_script and not same_image)) and follows_cluster and not (is_awaited or is_addressed or listens)
    )


def jobs_of(nodes: Sequence[Facts], project: Sequence[Facts], *, awaited_only: bool = False) -> list[Facts]:
    """Return the jobs that belong to these nodes: those that they wait for, and those that use them or their files."""
    jobs = [each for each in project if each not in nodes and is_job(each, project)]
    jobs = [job for job in jobs if not IDLE.fullmatch(" ".join(command_of(job).argv))]
    absent = {service_of(each) for each in project if each not in (*nodes, *jobs)}
    jobs = [job for job in jobs if absent.isdisjoint(dependencies(job))]
    taken = list(nodes)

    def belongs(job: Facts) -> bool:
        is_awaited = any(service_of(job) in dependencies(each) for each in taken)
        shares_files = any(_sources(job) & _sources(each) for each in taken)
        return is_awaited or (not awaited_only and (uses([job], taken) or shares_files))

    while more := [job for job in jobs if job not in taken and belongs(job)]:
        taken += more
    return taken[len(nodes) :]


def addresses(senders: Sequence[Facts], receivers: Sequence[Facts]) -> bool:
    """Return whether the command or the environment of a sender has the host name or fixed address of a receiver."""
    text = " ".join(word for command in map(command_of, senders) for word in (*command.argv, *command.env.values()))
    hosts = {host for each in receivers for host in (service_of(each), *host_names(each), *fixed_addresses(each))}
    return not {host.partition("/")[0] for host in hosts}.isdisjoint(re.findall(r"[\w.-]+", text))


def uses(users: Sequence[Facts], used: Sequence[Facts]) -> bool:
    """Return whether one of `users` addresses one of `used`, or depends on it."""
    return addresses(users, used) or any(service_of(each) in dependencies(user) for user in users for each in used)


def fixed_addresses(facts: Facts, kind: str = "IPv4Address") -> Iterator[str]:
    """Yield the container's fixed addresses, such as "172.20.0.11/24"."""
    for endpoint in networks_of(facts).values():
        if address := (endpoint.get("IPAMConfig") or {}).get(kind):
            yield f"{address}/{endpoint.get('IPPrefixLen') or 24}"


def _sources(facts: Facts) -> set[str]:
    return {mount.get("Name") or mount.get("Source", "") for mount in facts.get("Mounts", ())} - {""}


def with_image(facts: Facts, image: Facts | None) -> Facts:
    """Return a container's facts with the defaults of its image, as the engine merges them."""
    if image is None:
        return facts
    own = {key: value for key, value in facts["Config"].items() if value is not None}
    defaults = dict(image.get("Config") or {})
    if "Entrypoint" in own:
        defaults["Cmd"] = None
    config = {**defaults, **own, "Env": [*(defaults.get("Env") or ()), *own.get("Env", ())]}
    for key in ("ExposedPorts", "Healthcheck"):
        config[key] = {**(defaults.get(key) or {}), **own.get(key, {})}
    return {**facts, "Image": image["Id"], "Config": config}
