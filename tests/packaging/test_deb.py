"""The Debian package as `make deb` leaves it, but with gzip; it stays in the working folder, where first_hour.py takes it."""
import re
import subprocess
from pathlib import Path

import pytest
from debian_package import VERSION, pack
from toolchain import need

TOP = Path(__file__).resolve().parent.parent.parent


@pytest.fixture(scope="module")
def deb():
    need("dpkg-shlibdeps")
    for old in Path().glob("*deb"):
        old.unlink()
    return pack(Path.cwd())


def field(deb, name):
    return subprocess.run(["dpkg-deb", "-f", deb, name], capture_output=True, text=True, check=True).stdout.strip()


def contents(deb):
    """name -> (mode, owner) of every file and folder in it."""
    listed = subprocess.run(["dpkg-deb", "-c", deb], capture_output=True, text=True, check=True).stdout
    return {words[5].removeprefix("."): (words[0], words[1]) for words in (line.split() for line in listed.splitlines())}


def test_version_is_the_programs(deb):
    assert field(deb, "Version") == VERSION
    assert (TOP / "packaging/deb/changelog").read_text().startswith(f"oxbow ({VERSION}) ")


def test_needs_are_computed(deb):
    needs = field(deb, "Depends")
    loaded = "libcurl4", "libgssapi-krb5-2", "libpq5", "libprotobuf32"
    for library in ("libc6", "liblmdb0", "libuv1", *loaded, "adduser", "ca-certificates"):
        assert re.search(rf"\b{library}(t64)?\b", needs), f"{library} is missing: {needs}"


def test_modes_are_tight(deb):
    found = contents(deb)
    assert found["/etc/oxbow/oxbowd.conf"][0] == "-rw-r-----"
    assert all(owner == "root/root" for _, owner in found.values())
    assert not [name for name, (mode, _) in found.items() if mode[5] == "w" or mode[8] == "w" or "s" in mode]
    assert {"/lib/systemd/system/oxbowd.service", "/lib/systemd/system/oxbowd@.service"} <= found.keys()


def test_settings_are_a_conffile(deb):
    listed = subprocess.run(["dpkg-deb", "-I", deb, "conffiles"], capture_output=True, text=True, check=True).stdout
    assert listed.split() == ["/etc/oxbow/oxbowd.conf"]


def test_programs_are_stripped_and_debug_symbols_beside(deb):
    shown = subprocess.run(["dpkg-deb", "--fsys-tarfile", deb], capture_output=True, check=True).stdout
    program = subprocess.run(["tar", "-xO", "./usr/bin/oxbowd"], input=shown, capture_output=True, check=True).stdout
    Path("oxbowd").write_bytes(program)
    sections = subprocess.run(["readelf", "-SW", "oxbowd"], capture_output=True, text=True, check=True).stdout
    Path("oxbowd").unlink()
    assert ".debug_info" not in sections and ".gnu_debuglink" in sections
    assert list(Path().glob("oxbow-dbgsym_*.ddeb"))


def test_nothing_needs_the_compilers_libraries(deb, tmp_path):
    """The compiler is newer than Debian's, and the machine that has it may hide that a file needs its libstdc++."""
    subprocess.run(["dpkg-deb", "-x", deb, tmp_path], check=True)
    for file in [*tmp_path.glob("usr/bin/*"), tmp_path / "usr/lib/oxbow/protobuf.so"]:
        dynamic = subprocess.check_output(["readelf", "--dynamic", "--version-info", file], text=True)
        assert not re.findall(r"RPATH|RUNPATH|GLIBCXX_|CXXABI_|libatomic", dynamic), file
    exported = subprocess.check_output(["nm", "-jD", "--defined-only", tmp_path / "usr/lib/oxbow/protobuf.so"], text=True)
    assert len(exported.split()) == 1, "libprotobuf could bind to the plugin's private libstdc++"


@pytest.mark.soak
def test_same_sources_same_package(deb, tmp_path):
    other = pack(tmp_path / "again")
    assert other.read_bytes() == deb.read_bytes()


def test_lintian_has_nothing_to_say(deb):
    need("lintian")
    done = subprocess.run(["lintian", "--allow-root", "--fail-on", "error,warning", deb], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
