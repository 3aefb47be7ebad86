"""protocol.h, which `capsize init --core --lang c` writes: every answer of the protocol can be given in C."""

import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from capsize.cli.scaffold.driver import TEMPLATES
from capsize.diagnosis.crash_output import signature
from capsize.simulator.drivers.core import CoreDied, Driver

pytestmark = pytest.mark.program("cc")
BOOT = {"name": 1, "members": [1], "seed": 5, "disk": {}, "settings": {}}
DRIVER = r"""
#include "protocol.h"
struct core { int unused; };
/* A driver that was written before the header had these answers may have its own. */
void restored(void) {} void died(void) {} void stopped(void) {}
struct core *core_boot(struct boot *b, long long now) { return (void)b, (void)now, calloc(1, sizeof(struct core)); }
void core_tick(struct core *n, long long now) { (void)n, (void)now; }
void core_message(struct core *n, int from, bytes data) {
    (void)n, send_to(from, data, "Echo");
    if (from == 2) node_died("a \"bad\"\nmessage");
    if (from == 3) free(data.base), send_to(from, data, "Freed");
}
void core_request(struct core *n, const char *id, const char *f, const char *key, const char *value) {
    (void)n, (void)id, (void)key, (void)value;
    if (!strcmp(f, "read")) node_stopped("removed");
    write_together(2, (const char *[]){"a", "b"}, (bytes[]){{(uint8_t *)"\x0f\xa0", 2}, {0}}), restored_snapshot(7, 2);
}
void core_synced(struct core *n, long long token, bool ok) { (void)n, (void)token, (void)ok; }
struct state core_finish(struct core *n) { return (void)n, (struct state){NULL, 2, -1, -1, 9}; }
void core_end(struct core *n) { free(n); }
int main(void) { return serve("{\"protocol\": 1}"); }
"""


def built(folder: Path, *flags: str) -> Driver:
    (folder / "driver.c").write_text(DRIVER)
    subprocess.run(
        ["cc", "-std=gnu23", *flags, "-I", TEMPLATES / "c", "-o", "driver", "driver.c"], cwd=folder, check=True
    )
    return Driver(str(folder / "driver"))


def test_a_node_writes_several_keys_leaves_facts_out_and_ends_without_the_others(tmp_path: Path) -> None:
    with closing(built(tmp_path, "-O2", "-Wall", "-Wextra", "-Werror", "-Wno-use-after-free")) as core:
        core.exchange([(node, 0, "boot", BOOT) for node in (1, 2, 3)])
        died, stopped, wrote, echoed, ended = core.exchange([
            (1, 1, "message", 2, "00", 4, "ff"), (2, 1, "request", "r", "read", "k", None),
            (3, 1, "request", "w", "write", "k", [1, 2]), (3, 2, "message", 4, "0fa0", 5, ""), (1, 3, "end"),
        ])  # fmt: skip
    assert (died["died"], stopped["stopped"], ended) == ('a "bad"\nmessage', "removed", {})
    assert wrote == {"do": [["write", {"a": "0fa0", "b": None}], ["restored", 7, 2]], "wake": 9, "state": {"term": 2}}
    assert echoed["do"] == [["send", 4, "0fa0", "Echo"], ["send", 5, "", "Echo"]]


@pytest.mark.slow
def test_a_build_with_address_sanitizer_shows_the_stack(tmp_path: Path) -> None:
    with closing(built(tmp_path, "-g", "-fsanitize=address")) as core, pytest.raises(CoreDied) as died:
        core.exchange([(1, 0, "boot", BOOT), (1, 1, "message", 3, "00")])
    assert signature(died.value.output, died.value.end) == "heap-use-after-free hex"
    assert "in core_message" in str(died.value)
