"""The reference of adapters has every attribute, hook, key and request that the code knows."""

import dataclasses
import re
from pathlib import Path

import pytest

from capsize.adapter import AdapterError, NodeStatus, from_toml
from capsize.cluster.hook_table import HOOK_TABLE
from capsize.cluster.loading.check import HOOKS
from capsize.cluster.loading.declarations import ATTRIBUTES, CONSTANTS, REQUESTS
from capsize.cluster.loading.toml_file import CLIENT_KEYS, HOOK_KEYS, NODE_KEYS, ROLE_KEYS, TOP_KEYS
from capsize.doctor.examination import NAMES

REFERENCE = Path(__file__).resolve().parents[2] / "docs" / "reference"
HOOKS_PAGE = (REFERENCE / "hooks.md").read_text()
TOML_PAGE = (REFERENCE / "toml.md").read_text()
PROTOCOL_PAGE = (REFERENCE / "client-protocol.md").read_text()


def section(page: str, title: str) -> str:
    """Return the text under a second-level heading."""
    return page.split(f"\n## {title}\n")[1].split("\n## ")[0]


def first_cells(text: str) -> set[str]:
    """Return the names that begin the rows of tables."""
    return set(re.findall(r"^\| `([\w.]+)` \|", text, re.MULTILINE))


def test_every_attribute_is_described() -> None:
    assert [name for name in ATTRIBUTES if f"`{name}`" not in section(HOOKS_PAGE, "The class")] == []


@pytest.mark.parametrize("name", HOOKS)
def test_a_hook_is_described_with_its_parameters(name: str) -> None:
    parameters = ", ".join(list(HOOKS[name].parameters)[1:])
    assert f"`{name}({parameters})`" in HOOKS_PAGE


def test_the_time_limits_are_those_of_the_code() -> None:
    rows = re.findall(r"^\| (\d+) s \| (.*) \|$", section(HOOKS_PAGE, "Time limits"), re.MULTILINE)
    limits_s = {name: float(limit) for limit, names in rows for name in re.findall(r"`(\w+)`", names)}
    del limits_s["status"]  # its callers set the limit
    assert limits_s == {name: row.timeout_s for name, row in HOOK_TABLE.items() if row.timeout_s is not None}


def test_every_field_of_a_status_is_described() -> None:
    table = HOOKS_PAGE.split("\n### Status\n")[1].split("\n### ")[0]
    assert [field.name for field in dataclasses.fields(NodeStatus) if f"`{field.name}`" not in table] == []


def test_the_doctors_checks_are_those_of_the_code() -> None:
    assert tuple(re.findall(r"^- `([\w-]+)`:", section(HOOKS_PAGE, "The doctor's checks"), re.MULTILINE)) == NAMES


def test_the_keys_of_the_toml_file_are_those_of_the_code() -> None:
    top = TOP_KEYS.keys() - ATTRIBUTES.keys() - CONSTANTS.keys() - {"node", "client"}
    node = {f"node.{key}" for key in NODE_KEYS}
    client = {f"client.{key}" for key in CLIENT_KEYS.keys() - HOOK_KEYS.keys()}
    assert first_cells(TOML_PAGE) == {"name", "roles"} | top | node | client | (ROLE_KEYS.keys() - NODE_KEYS.keys())
    assert [name for name in CONSTANTS if f"\n{name} = " not in TOML_PAGE] == []


@pytest.mark.parametrize("block", re.findall(r"```toml\n(.*?)```", TOML_PAGE, re.DOTALL))
def test_an_example_of_the_toml_page_loads(block: str, tmp_path: Path) -> None:
    if not block.startswith("name = "):
        block = f'name = "my-raft"\n{block}[node]\ncommand = ["server"]\n[client]\ncommand = ["client"]\n'
    (tmp_path / "system.toml").write_text(block)
    assert from_toml(tmp_path / "system.toml").name == "my-raft"


def test_the_requests_are_those_of_the_code() -> None:
    text = section(PROTOCOL_PAGE, "Hooks as requests")
    assert first_cells(text) == REQUESTS.keys()
    assert [
        name for name in (*HOOK_KEYS, *(hook.request for hook in REQUESTS.values())) if f"`{name}`" not in text
    ] == []


def test_the_releases_of_the_page_on_upgrades_are_found_by_their_option(tmp_path: Path) -> None:
    page = (REFERENCE.parent / "how-to" / "test-an-upgrade.md").read_text()
    block = re.findall(r"```toml\n(.*?)```", page, re.DOTALL)[0]
    rest = '[node]\ncommand = ["{install}/server"]\n[client]\ncommand = ["client"]\n'
    (tmp_path / "system.toml").write_text(f'name = "my-raft"\n{block}{rest}')
    (tmp_path / "releases" / "v1.4.0").mkdir(parents=True)
    (tmp_path / "releases" / "v1.4.0" / "server").touch()
    adapter = from_toml(tmp_path / "system.toml")
    adapter(build="v1.4.0").prepare()
    with pytest.raises(AdapterError, match=r"releases/v1\.5\.0/server"):
        adapter().prepare()
