"""The README's commands on a bare Debian 13, with its libraries and PostgreSQL, and downloaded toolchains."""

import subprocess
import sys
from pathlib import Path

import machine
import pytest
import roots
from binaries import BUILD

# If the broker ends, `kill -0` fails. The namespace's end stops the broker.
RUN = """
rm -rf data
make run >build/run.log 2>&1 &
until grep -qs oxbowd.ready build/run.log; do kill -0 $! || { cat build/run.log; exit 1; }; sleep 1; done
build/oxbowctl produce greetings -m hello
test "$(build/oxbowctl consume greetings)" = hello
python3 -c 'from urllib.request import urlopen
assert urlopen("http://127.0.0.1:8081/subjects").read().strip() == b"[]"
assert urlopen("http://127.0.0.1:8080/console/console.js").read()'
"""


def first_hour(folder):
    command = [sys.executable, "-B", Path(__file__).with_name("first_hour.py"), folder, "trixie"]
    status = subprocess.run(command, check=False).returncode
    if status == machine.SKIPPED:
        pytest.skip("first_hour.py cannot start a system with systemd here")
    assert status == 0


@pytest.fixture(scope="module")
def debian(private_mounts):
    system = roots.System(Path.cwd(), "trixie")
    system.copy_sources()
    system.install_toolchains()
    return system


def test_make_run(debian):
    debian.run("rm -f build/run.log; make")  # the set-up needs the network, but the broker needs its ports to be free
    debian.run(RUN, network=False)


def test_make_test(debian):
    debian.run("make test")


def test_the_package_serves_the_first_hour(debian):
    debian.run("rm -f build/*deb; make deb")
    first_hour(debian.sources / "build")


def test_this_machines_package_does_too(tmp_path):
    subprocess.run(["cpack", "-B", tmp_path], cwd=BUILD, check=True)
    first_hour(tmp_path)


def test_every_package_of_the_set_up_exists(debian):
    debian.run(f"apt-get -qq update; apt-get --simulate --no-install-recommends install {' '.join(roots.packages())}")
