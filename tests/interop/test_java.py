"""test_java.py - the Java client: java/src/Scenarios.java, one test a scenario; skipped where Java or Maven is missing."""
import pathlib
import re
import subprocess

import pytest
from binaries import BUILD
from oxbowd import Broker
from pulsar_admin import fetch_jars
from toolchain import need

HERE = pathlib.Path(__file__).resolve().parent / "java"
SOURCE = HERE / "src/Scenarios.java"
NAMES = [name for name in re.findall(r"^    public static void (\w+)\(\)", SOURCE.read_text(), re.M)]

pytestmark = pytest.mark.essential


@pytest.fixture(scope="module")
def jars():
    """The client's jars, fetched once a build folder."""
    need("java", "mvn")
    return fetch_jars(BUILD / "java", HERE)


@pytest.fixture(scope="module")
def outcome(jars, tmp_path_factory):
    """What each scenario said; one JVM runs them all."""
    with Broker(tmp_path_factory.mktemp("java")) as broker:
        broker.start()
        done = subprocess.run(["java", "-Xshare:auto", "-XX:TieredStopAtLevel=1", "-cp", f"{jars}/*", str(SOURCE), broker.url],
                              capture_output=True, text=True, timeout=240)
        broker.stop()
    said = dict(re.findall(r"^(?:ok|FAILED) (\w+)(.*)$", done.stdout, re.M))
    return said, done.stdout[-3000:] + done.stderr[-3000:]


@pytest.mark.parametrize("name", NAMES)
def test_java_client(outcome, name):
    said, output = outcome
    assert name in said, output
    assert not said[name], said[name]
