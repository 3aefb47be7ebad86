"""Of several programs in a project, `capsize init` takes the server."""

from pathlib import Path

import pytest
from projects import write

from capsize.cli.scaffold.discover_programs import find_programs
from capsize.cli.scaffold.project import Project

pytestmark = pytest.mark.usefixtures("in_project")
GO, ELF, CARGO = "package main\n", "\x7fELF", '[package]\nname = "kv"\n'
MAIN = 'if __name__ == "__main__":\n    '
TWO = {"go.mod": "module x.org/raftkv\n", "cmd/alpha/a.go": f"{GO}net.Listen(a, b)", "cmd/beta/a.go": GO}


@pytest.mark.parametrize(("files", "server"), [
    ({"go.mod": "", "cmd/kbench/a.go": GO, "cmd/kv/a.go": GO, "cmd/kvd/a.go": GO}, "kvd"),
    ({"go.mod": "", "cmd/alpha/a.go": GO, "cmd/beta/a.go": f"{GO}net.Listen(network, address)"}, "beta"),
    ({"go.mod": "", "cmd/bench-server/a.go": GO, "cmd/store/a.go": GO}, "store"),
    ({"go.mod": "", "examples/alpha/a.go": GO, "programs/beta/a.go": GO}, "beta"),
    (TWO | {"Dockerfile": 'FROM go\nRUN go build -o /alpha ./cmd/beta\nENTRYPOINT ["/alpha"]'}, "beta"),
    (TWO | {"Dockerfile": 'FROM go\nCOPY alpha beta /bin/\nCMD ["beta", "--id=1"]'}, "beta"),
    (TWO | {"Dockerfile": 'FROM go\nRUN go install ./cmd/beta\nCMD ["/start.sh"]'}, "beta"),
    (TWO | {"cmd/beta/a.go": f'{GO}import "x.org/raftkv/n"', "n/n.go": "package n\nfunc RequestVote() {}"}, "beta"),
    (TWO | {"cmd/beta/a.go": f'{GO}import "x.org/raftkv/n"', "n/n.go": "package n"}, "alpha"),
    ({"go.mod": "", "a.go": GO, "scripts/run.py": f"{MAIN}raft.serve()"}, "kv"),
    ({"Cargo.toml": CARGO, "src/bin/convert.rs": "", "src/bin/kv.rs": ""}, "kv"),
    ({"Cargo.toml": f'{CARGO}[[bin]]\nname = "kv-node"\npath = "n.rs"', "src/main.rs": "", "n.rs": ""}, "kv-node"),
    ({"Cargo.toml": f'{CARGO}default-run = "b"', "src/bin/a.rs": "", "src/bin/b.rs": ""}, "b"),
    ({"raft_client.py": f"{MAIN}raft.put()", "plot.py": f"{MAIN}pass", "store.py": f"{MAIN}raft.run()"}, "store"),
    ({"bin/old": ELF, "bin/new": ELF, "bin/log_test": ELF, "bin/kvctl": ELF}, "new"),
    ({"bin/bench": ELF}, "bench"),
])  # fmt: skip
def test_the_server_comes_first(files, server):
    write(files)
    assert find_programs(Project(Path.cwd(), ".."))[0].name == server


def test_programs_of_others_and_generated_ones_are_left_out():
    others = ("vendor/a/a.go", "sub/a.go", "capsize-tests/client.go", ".cache/a.go", "x/testdata/a.go")
    write({"go.mod": "module kv", "sub/.git": "", "a.go": GO} | dict.fromkeys(others, GO))
    Path("circle").symlink_to(".")
    assert [program.name for program in find_programs(Project(Path.cwd(), ".."))] == ["kv"]
