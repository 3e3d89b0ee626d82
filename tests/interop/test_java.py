"""test_java.py - the Java client: java/src/Scenarios.java, one test a scenario; skipped where Java or Maven is missing."""
import re
import subprocess

import pytest
from java_client import NAMES, SOURCE, client_jars
from oxbowd import Broker

pytestmark = pytest.mark.essential


@pytest.fixture(scope="module")
def outcome(tmp_path_factory):
    """What each scenario said; one JVM runs them all."""
    jars = client_jars()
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
