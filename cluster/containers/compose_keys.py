"""Finds the keys of a compose file that capsize does not apply. A key that is not listed here is one of them."""

from collections.abc import Iterator, Mapping
from typing import Any

Keys = Mapping[str, "Keys | None"]
"""Key -> the known keys inside its value; None if all of the value is known. "*" stands for any name."""


def _keys(names: str, **inner: Keys) -> Keys:
    return {**dict.fromkeys(names.split()), **inner}


APPLIED = """
    build cap_add command container_name dns dns_opt dns_search domainname entrypoint env_file environment expose
    extends extra_hosts group_add hostname image init links platform profiles read_only restart scale shm_size
    stdin_open stop_signal sysctls tmpfs ulimits user volumes_from working_dir
"""
REPORTED_BY_CONTAINER = """
    cap_drop cpu_quota cpus cpuset devices ipc mem_limit network_mode pid ports post_start privileged security_opt tty
"""
"""`container.py` reports these, because existing containers have them too."""
HARMLESS = "annotations attach develop label_file labels logging pull_policy pull_refresh_after stop_grace_period"
"""The server cannot notice these. It must survive a kill, so a shorter time to stop is harmless too."""
LIMITS = """
    blkio_config cgroup_parent cpu_count cpu_percent cpu_period cpu_rt_period cpu_rt_runtime cpu_shares mem_reservation
    mem_swappiness memswap_limit oom_kill_disable oom_score_adj pids_limit storage_opt deploy.resources.limits.pids
    deploy.resources.reservations.cpus deploy.resources.reservations.memory
""".split()  # noqa: SIM905
"""These ration the machine. A correct server also works without them."""

MOUNTED_FILE = _keys("source target uid gid mode")
SERVICE = _keys(
    f"{APPLIED} {REPORTED_BY_CONTAINER} {HARMLESS}",
    configs=MOUNTED_FILE,
    secrets=MOUNTED_FILE,
    depends_on={"*": _keys("condition required restart")},
    deploy=_keys(
        "endpoint_mode labels mode placement replicas restart_policy rollback_config update_config",
        resources={"limits": _keys("cpus memory"), "reservations": {}},
    ),
    healthcheck=_keys("disable interval retries start_interval start_period test timeout"),
    networks={"*": _keys("aliases gw_priority ipv4_address ipv6_address priority")},
    volumes=_keys(
        "consistency image read_only source target type",
        bind=_keys("create_host_path selinux"),
        tmpfs=_keys("mode size"),
        volume=_keys("labels subpath"),
    ),
)
FILE_SOURCE = _keys("content environment external file labels name")
USED_BY_A_SERVICE: Mapping[str, Keys] = {
    "configs": FILE_SOURCE,
    "secrets": FILE_SOURCE,
    "networks": _keys("attachable driver driver_opts enable_ipv4 enable_ipv6 external internal ipam labels name"),
    "volumes": _keys("driver driver_opts external labels name"),
}
"""The parts of a project. Each copy gets new volumes and a new network, which is a reported difference of its own."""
PROJECT = _keys(" ".join(["include models name services version", *USED_BY_A_SERVICE]))


def keys_left_out(project: Mapping[str, Any], name: str) -> list[str]:
    """Return the keys that concern a service and that capsize does not know, such as "volumes.volume.nocopy"."""
    service = project["services"][name]
    keys = [*_unknown(project, PROJECT), *_unknown(service, SERVICE)]
    for part, known in USED_BY_A_SERVICE.items():
        for used in service.get(part, ()):
            source = used if isinstance(used, str) else used.get("source")
            keys += _unknown(project.get(part, {}).get(source), known, f"{part}.{source}.")
    keys += [f"volumes_from: {each}" for each in service.get("volumes_from", ()) if each.startswith("container:")]
    return list(dict.fromkeys(keys))


def _unknown(value: Any, known: Keys | None, prefix: str = "") -> Iterator[str]:
    if known is None:
        return
    if isinstance(value, list):
        for item in value:
            yield from _unknown(item, known, prefix)
    elif isinstance(value, dict):
        for key, inner in value.items():
            if key in known or "*" in known:
                yield from _unknown(inner, known.get(key, known.get("*")), f"{prefix}{key}.")
            elif not key.startswith("x-") and inner is not None:
                yield f"{prefix}{key}"
