"""What `capsize init` writes for each kind of build. The slow tests build it, and start it as a node would."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from projects import described, write

from capsize.cli.scaffold import project

pytestmark = pytest.mark.usefixtures("in_project")
GO = 'package main\nimport "fmt"\nfunc main() { fmt.Println("up") }\n'
RUST = 'fn main() { println!("up"); }'
C = '#include <stdio.h>\nint main() { puts("up"); }\n'
JAVA = "package org.shop;\npublic class Shop {\n public static void main(String[] a) { System.out.println(Log.UP); } }"
LOG = 'package org.shop;\npublic class Log { public static String UP = "up"; }'
CMAKE = "cmake_minimum_required(VERSION 3.16)\nproject(shop C)\n"
MAIN = 'if __name__ == "__main__":\n    '


def crate(name, more=""):
    return f'[package]\nname = "{name}"\nversion = "0.1.0"\nedition = "2021"\n{more}'


def pom(name, more=""):
    versions = "<maven.compiler.source>8</maven.compiler.source><maven.compiler.target>8</maven.compiler.target>"
    return (
        f"<project><modelVersion>4.0.0</modelVersion><groupId>org.shop</groupId><artifactId>{name}</artifactId>"
        f"<version>1</version><properties>{versions}</properties>{more}</project>"
    )


NEEDS_LOG = (
    "<dependencies><dependency><groupId>org.shop</groupId><artifactId>log</artifactId><version>1</version>"
    "</dependency></dependencies>"
)
SHOP_JAVA, LOG_JAVA = "src/main/java/org/shop/Shop.java", "src/main/java/org/shop/Log.java"
PROJECTS = {
    "go in cmd": ("go", "go build -o server ../cmd", ["server"], {"go.mod": "module kv\n", "cmd/main.go": GO}),
    "go in a subfolder": ("go", "cd '../my src'", ["server"], {"my src/go.mod": "module kv\n", "my src/a/b/c.go": GO}),
    "go with two mains": ("go", "../server.go ../log.go", ["server"], {
        "go.mod": "module kv\n", "client.go": GO, "server.go": GO, "log.go": "package main\n",
    }),
    "go with a generator": ("go", "../shop", ["server"], {
        "go.mod": "module kv\n", "server/a.go": f"//go:build ignore\n\n{GO}", "shop/a.go": f"\ufeff{GO}",
    }),
    "cargo workspace": ("cargo", "--bin shopd", ["../target/release/shopd"], {
        "Cargo.toml": '[workspace]\nmembers = ["crates/*"]\nresolver = "2"', "crates/log/Cargo.toml": crate("log"),
        "crates/log/src/lib.rs": "", "crates/shopd/Cargo.toml": crate("shopd"), "crates/shopd/src/main.rs": RUST,
    }),
    "cargo example": ("cargo", "--example shop --features net", ["../target/release/examples/shop"], {
        "Cargo.toml": crate("kv", '[features]\nnet = []\n[[example]]\nname = "shop"\nrequired-features = ["net"]'),
        "src/lib.rs": "", "examples/shop.rs": RUST,
    }),
    "cargo in a subfolder": ("cargo", "cd ../rust", ["../rust/target/release/shop"], {
        "rust/Cargo.toml": crate("shop"), "rust/src/main.rs": RUST,
    }),
    "cmake": ("cmake", "--target shopd", ["build/shopd"], {
        "CMakeLists.txt": f"{CMAKE}# add_executable(server a.c)\nadd_executable(shopd a.c)", "a.c": C,
    }),
    "cmake with variables": ("cmake", "--target shop_d", ["build/src/shopd"], {
        "CMakeLists.txt": f"{CMAKE}ADD_SUBDIRECTORY (src)".replace("\n", "\r\n"), "src/a.c": C,
        "src/CMakeLists.txt": 'set(N "${PROJECT_NAME}_d")\nadd_executable(${N}\n a.c)\n'
        "set_target_properties(${N} PROPERTIES OUTPUT_NAME shopd)",
    }),
    "cmake with an option": ("cmake", "-DAPPS=ON", ["../bin/shop"], {
        "CMakeLists.txt": f'{CMAKE}set(EXECUTABLE_OUTPUT_PATH ${{PROJECT_SOURCE_DIR}}/bin)\noption(APPS "" OFF)\n'
        "function(app name)\nadd_executable(${name} ${ARGN})\nendfunction()\n"
        "if(APPS)\nforeach(each log_test shop)\napp(${each} a.c)\nendforeach()\nendif()", "a.c": C,
    }),
    "maven": ("mvn", "mvn -q package", ["../target/classes", "../target/dependency"], {
        "pom.xml": pom("shop"), SHOP_JAVA: JAVA, LOG_JAVA: LOG,
    }),
    "maven modules": ("mvn", "-pl app -am", ["../app/target/classes", "../app/target/dependency"], {
        "pom.xml": pom("all", "<packaging>pom</packaging><modules><module>log</module><module>app</module></modules>"),
        "log/pom.xml": pom("log"), f"log/{LOG_JAVA}": LOG,
        "app/pom.xml": pom("app", NEEDS_LOG), f"app/{SHOP_JAVA}": JAVA,
    }),
    "gradle": ("gradle", "gradle -q jar", ["server.jar"], {
        "settings.gradle": "", "build.gradle": "apply plugin: 'java'", SHOP_JAVA: JAVA, LOG_JAVA: LOG,
    }),
    "gradle application": ("gradle", "-p app installDist", ["lib"], {
        "settings.gradle": "include 'log', 'app'", "log/build.gradle": "plugins { id 'java' }", f"log/{LOG_JAVA}": LOG,
        "app/build.gradle": "plugins { id 'application' }\ndependencies { implementation project(':log') }\n"
        "application { mainClass = 'org.shop.Shop' }", f"app/{SHOP_JAVA}": JAVA,
    }),
    "python modules": ("python3", "", ["../server.py", "../election.py", "../log"], {
        "server.py": f"import election\n{MAIN}print(election.UP)", "election.py": "from log.file import UP",
        "log/file.py": "UP = 'up'", "unused.py": "",
    }),
    "python package": ("python3", "", ["../src/shop"], {
        "src/shop/__init__.py": "", "src/shop/node.py": f"from .log import UP\n{MAIN}print(UP)",
        "src/shop/log.py": "UP = 'up'",
    }),
    "python entry point": ("python3", "", ["../shop"], {
        "pyproject.toml": '[project.scripts]\nshop = "shop.node:go"', "shop/__init__.py": "",
        "shop/node.py": "def go():\n    print('up')",
    }),
    "node": ("node", "", ["../src", "../lib", "../package.json"], {
        "package.json": '{"scripts": {"start": "node src/go.js"}}', "src/go.js": "console.log(require('../lib/log'))",
        "lib/log.js": "module.exports = 'up'",
    }),
}  # fmt: skip


@pytest.mark.parametrize("has_tools", [pytest.param(True, marks=pytest.mark.slow), False])
@pytest.mark.parametrize("name", PROJECTS)
def test_the_build_and_its_result_are_found_with_and_without_the_tool(name, has_tools, monkeypatch):
    _, build, uploads, files = PROJECTS[name]
    if not has_tools:
        monkeypatch.setattr(project.Project, "ask", lambda *_: None)
    description = described(files)
    assert build in description.get("build", "")
    assert description["files"] == uploads
    written = {str(path) for path in Path().rglob("*") if path.is_file()} - files.keys()
    assert all(path.startswith(("capsize-tests/", ".github/")) for path in written)


def marks_of(tool):
    if tool == "gradle":
        return [pytest.mark.long, pytest.mark.skipif(not shutil.which(tool), reason="needs gradle")]
    return [pytest.mark.program(tool), *([] if tool == "python3" else [pytest.mark.long])]


@pytest.mark.slow
@pytest.mark.parametrize("name", [pytest.param(name, marks=marks_of(tool)) for name, (tool, *_) in PROJECTS.items()])
def test_the_program_runs_from_its_files_alone(name, tmp_path):
    description, install = described(PROJECTS[name][-1]), tmp_path / "install"
    env = os.environ | {"GRADLE_OPTS": "-Dorg.gradle.daemon=false"}
    subprocess.run(description.get("build", ""), shell=True, cwd="capsize-tests", env=env, check=True, timeout=600)
    install.mkdir()
    subprocess.run(["cp", "-R", *description["files"], install], cwd="capsize-tests", check=True)
    node = description["node"]
    argv = [word.format(install=install, python=sys.executable) for word in node["command"] if "=" not in word]
    cwd = node.get("cwd", "/").format(install=install)
    assert subprocess.run(argv, cwd=cwd, capture_output=True, text=True, check=True).stdout == "up\n"


@pytest.mark.program("go")
def test_go_knows_the_constraints_of_a_file():
    files = {"go.mod": "module kv\n", "server/a.go": f"//go:build plan9\n\n{GO}", "shop/a.go": GO}
    assert described(files)["build"].endswith("../shop")


@pytest.mark.program("cargo")
def test_cargo_knows_where_it_builds(monkeypatch):
    monkeypatch.delenv("CARGO_TARGET_DIR", raising=False)
    files = {"Cargo.toml": crate("kv"), "src/main.rs": RUST, ".cargo/config.toml": 'build.target-dir = "out"'}
    assert described(files)["files"] == ["../out/release/kv"]


def test_a_toolchain_that_is_not_installed_is_not_needed():
    files = {"Cargo.toml": crate("kv"), "src/main.rs": RUST, "rust-toolchain.toml": 'toolchain.channel = "1.41.0"'}
    assert described(files)["files"] == ["../target/release/kv"]


def test_a_tool_that_hangs_is_ended(tmp_path, monkeypatch, capsys):
    write({tmp_path / "go": "#!/bin/sh\nsleep 600 &\nwait"})
    (tmp_path / "go").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(project, "TOOL_TIMEOUT_S", 0.2)
    assert described({"go.mod": "module kv", "cmd/a.go": GO})["build"].endswith("../cmd")
    assert "`go list` did not end" in capsys.readouterr().out


def test_a_wrapper_is_preferred_and_spring_boot_starts_its_jar():
    files = {"gradlew": "", "build.gradle.kts": 'plugins { id("org.springframework.boot") }', SHOP_JAVA: JAVA}
    description = described(files)
    assert "sh gradlew -q bootJar" in description["build"]
    assert description["node"]["command"][:3] == ["java", "-jar", "{install}/server.jar"]


def test_the_packages_that_a_python_server_needs_are_named(capsys):
    described({"server.py": f"import json, flask\n{MAIN}pass".encode("utf-16")})
    assert "imports flask:" in capsys.readouterr().out


@pytest.mark.parametrize("text", [
    "function(f)\nf()\nf()\nendfunction()\nf()", "foreach()\nendforeach()\nendif()))(", "include(CMakeLists.txt)",
    "add_subdirectory(.)\nadd_subdirectory(../..)\nadd_subdirectory(/)", "set(A x)\n" + "set(A ${A}${A})\n" * 60,
], ids=range(5))  # fmt: skip
def test_odd_cmake_files_end(text, monkeypatch):
    monkeypatch.setattr("capsize.cli.scaffold.programs.cmake.MAX_STEPS", 1000)
    assert described({"CMakeLists.txt": f"add_executable(kv a.c)\n{text}"})["files"] == ["build/kv"]


@pytest.mark.parametrize("name", ["Cargo.toml", "package.json"])
def test_a_damaged_manifest_is_named(name, capsys):
    described({name: "{["})
    assert f"{name} is not valid" in capsys.readouterr().out
