"""scripts/setup on a machine that has only stand-ins for its toolchains and for apt."""

import re
import subprocess

import pytest
from roots import TOP

UTILITIES = "awk cat chmod dirname env grep head ln ls mkdir mktemp realpath rm sed sort touch tr uname".split()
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
# Stands in for tools/conda_install.py. Like micromamba, it refuses a folder that exists.
DOWNLOADER = r"""#!/bin/sh -e
mkdir "$3" "$3/bin"
for name in "$(uname -m)-conda-linux-gnu-gcc" "$(uname -m)-conda-linux-gnu-g++" python3 python3.14; do
    printf '#!/bin/sh\necho %s "$@"\n' "${4#*=}" >"$3/bin/$name"
    chmod +x "$3/bin/$name"
done
"""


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

    def run(self, script, *words, **variables):
        command, environment = [TOP / "scripts" / script, *words], {"PATH": self.folder} | variables
        return subprocess.run(command, env=environment, capture_output=True, text=True)

    def set_up(self, group, **variables):
        return self.run("setup", group, **variables)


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


def test_a_compiler_that_cc_chooses_is_checked(machine):
    assert machine.set_up("build", CC="env cc -m64").returncode == 0
    machine.add("gcc-12", "12")
    done = machine.set_up("build", CC="gcc-12")
    assert done.returncode == 1 and "variable CC" in done.stderr and "toolchains install" not in done.stderr


@pytest.fixture
def downloads(tmp_path_factory):
    """A folder as an interrupted download of GCC leaves it."""
    folder = tmp_path_factory.mktemp("home") / "my toolchains"
    for name in (".oxbow-toolchains", "downloader/ready", "downloader/bin/python", "gcc/half"):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).touch(0o755)
    (folder / "downloader/bin/python").write_text(DOWNLOADER)
    return folder


def test_an_interrupted_download_is_repeated_and_only_what_is_lacking_comes(machine, downloads):
    machine.remove("python3.14")
    machine.add("python3", "Python 3.15.1")
    machine.add("cc", "12")
    first, second = (machine.run("toolchains", "install", downloads) for _ in range(2))
    assert (first.returncode, second.returncode) == (0, 0), first.stderr + second.stderr
    assert re.findall(r"downloading (\w+)", first.stdout) == ["gcc", "python"] and "downloading" not in second.stdout
    assert {path.name for path in (downloads / "bin").iterdir()} == {"gcc", "cc", "g++", "c++", "python3.14"}
    assert subprocess.check_output([downloads / "bin/cc", "-c"], text=True) == "16 --sysroot=/ -c\n"


def test_the_download_names_what_it_cannot_provide(machine, downloads):
    machine.remove("mvn")
    done = machine.run("toolchains", "install", downloads, "test")
    assert done.returncode == 1 and ADVICE["mvn"] in done.stderr


def test_a_folder_with_other_files_is_left_alone(machine, downloads):
    machine.add("cc", "12")
    (downloads / ".oxbow-toolchains").unlink()
    done = machine.run("toolchains", "install", downloads)
    assert done.returncode == 1 and "new or empty folder" in done.stderr and (downloads / "gcc/half").exists()
