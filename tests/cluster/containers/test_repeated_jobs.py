"""Which set-up jobs run again when all nodes have lost their data."""

from unittest.mock import Mock

from capsize.cluster.containers import start_order
from capsize.cluster.containers.compose import containers_of
from capsize.cluster.containers.container import read_container
from capsize.cluster.containers.facts import COMPLETED, STARTED
from capsize.cluster.containers.mounted_files import HostFiles

NEEDS = {"seed": "schema", "schema": "users", "users": "init", "init": "db", "db": "certs", "certs": "ca", "ca": None}


def test_all_jobs_that_follow_the_nodes_run_again_in_their_order(monkeypatch):
    services = {name: {"image": "kv"} for name in NEEDS}
    for name, needed in NEEDS.items():
        if needed:
            services[name]["depends_on"] = {needed: {"condition": STARTED if needed == "db" else COMPLETED}}
    project = containers_of({"name": "shop", "services": services})
    jobs = {name: read_container(name, facts, HostFiles(())) for name, facts in zip(NEEDS, project, strict=True)}
    ran = []

    def job(container, *_):
        return Mock(start=lambda: ran.append(container.name), exit_code=lambda: 0)

    monkeypatch.setattr(start_order, "Job", job)
    start_order.StartOrder({Mock(): jobs.pop("db")}, list(jobs.values()), Mock(), 0).repeat()
    assert ran == ["init", "users", "schema", "seed"]
