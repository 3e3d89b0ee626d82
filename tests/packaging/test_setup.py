"""scripts/setup on a machine that has only stand-ins for its toolchains and for apt."""

import re
import subprocess

import pytest
from roots import TOP

UTILITIES = "awk cat dirname env grep head mktemp rm sed sort tr".split()
GROUPS = "build check cluster postgres bench test test-all soak lint".split()
# What each program prints: the oldest release that is accepted, and one that is refused.
VERSIONS = {
    "cc": ("16", "15.2.0"),
    "c++": ("16.2.0", "9"),
    "cmake": ("cmake version 4.4.0", "cmake version 3.25.1"),
    "node": ("v26.0.0", "v18.20.4"),
    "python3": ("Python 3.14.0", "Python 3.9.2"),
    "python3.14": ("Python 3.14.0", "Python 3.13.1"),
    "java": ("openjdk 25 2025-09-16", "openjdk 17.0.15 2025-04-15"),
    "javac": ("javac 25", "javac 21.0.7"),
    "mvn": ("Apache Maven 3.10.0 (4234abdc)", "Apache Maven 3.9.16 (4234abdc)"),
    "go": ("go version go1.27.0 linux/amd64", "go version go1.26.8 linux/amd64"),
    "cargo": ("cargo 1.100.0 (3acc79c0c 2026-11-05)", "cargo 1.99.0 (3acc79c0c 2026-09-24)"),
}
ADVICE = {"mvn": "Apache's binary archive", "go": "the Go project's archive", "cargo": "rustup"}


class Machine:
    def __init__(self, folder):
        self.folder = folder
        for name in UTILITIES:
            (folder / name).symlink_to(f"/usr/bin/{name}")
        for name, printed in {"apt-get": "", "dpkg-query": "", "id": "0"}.items():
            self.add(name, printed)
        for name, (accepted, _) in VERSIONS.items():
            self.add(name, accepted)

    def add(self, name, printed):
        (self.folder / name).write_text(f"#!/bin/sh\necho '{printed}'\n")
        (self.folder / name).chmod(0o755)

    def remove(self, *names):
        for name in names:
            (self.folder / name).unlink()

    def set_up(self, group):
        return subprocess.run([TOP / "scripts/setup", group], env={"PATH": self.folder}, capture_output=True, text=True)


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


@pytest.mark.parametrize("group", GROUPS)
def test_no_older_toolchain_is_installed_beside_the_new_ones(machine, group):
    done = machine.set_up(group)
    assert done.returncode == 0 and "libuv1-dev" in done.stdout, done.stderr
    older = r"gcc.*|g\+\+.*|build-essential|cmake|clang(-tidy|-format)?|nodejs|npm|.*jdk.*|maven|golang.*|cargo.*"
    assert not [name for name in done.stdout.split() if re.fullmatch(older, name)]


@pytest.mark.parametrize("program", VERSIONS)
def test_an_old_toolchain_is_named_before_anything_is_installed(machine, program):
    machine.add(program, VERSIONS[program][1])
    done = machine.set_up("soak")
    assert (done.returncode, done.stdout) == (1, "")
    (found,) = re.findall(r"is needed, but '(.*)' is version ([\d.]*\d)", done.stderr)
    assert found[0] == program and found[1] in VERSIONS[program][1]
    assert ADVICE.get(program, "scripts/toolchains install") in done.stderr


def test_all_missing_toolchains_are_named_at_once(machine):
    machine.remove(*VERSIONS)
    done = machine.set_up("soak")
    assert done.returncode == 1 and set(re.findall(r"but '(.*)' is not on the PATH", done.stderr)) == set(VERSIONS)


@pytest.mark.parametrize("group", ["build", "postgres"])
def test_a_broker_and_a_cluster_on_postgresql_need_no_java(machine, group):
    machine.remove("java", "javac", "mvn", "go", "cargo")
    assert machine.set_up(group).returncode == 0
    assert machine.set_up("cluster").returncode == 1


def test_the_build_accepts_a_python_for_which_the_tests_lack_a_client(machine):
    machine.remove("python3.14")
    machine.add("python3", "Python 3.15.1")
    assert machine.set_up("build").returncode == 0
    assert "'python3.14' is not on the PATH" in machine.set_up("test").stderr
