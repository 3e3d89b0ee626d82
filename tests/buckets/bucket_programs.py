"""bucket_driver.c and bucket_conformance.c, and the checks with them that every cloud must pass."""

import random
import subprocess
from os import environ

from binaries import BUILD
from object_stores import ROOT

DRIVER = BUILD.absolute() / "tests/bucket_driver"
DATA = random.Random(1).randbytes(3_000_000)
CONFORMANCE = BUILD.absolute() / "tests/bucket_conformance"


def drive(uri, *commands, **variables):
    """The line that each command prints. A variable that is "" counts as not set."""
    program = [DRIVER, uri, *commands]
    done = subprocess.run(program, env=environ | variables, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    assert ROOT.secret not in done.stdout and ROOT.key not in done.stdout
    return [line.strip() for line in done.stdout.splitlines()]


def outcomes(lines):
    return [line.split()[0] for line in lines]


def prepare_files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "data").write_bytes(DATA)
    (tmp_path / "empty").write_bytes(b"")


def assert_object_operations(bucket, tmp_path):
    bucket.put("oxbow/c/Foreign_1", b"x")
    bucket.put("oxbow2/c/1", b"x")
    assert drive(bucket.uri(), "check", "put c/1 data", "put c/2 empty", "put d data") == ["OK"] * 4
    assert bucket.get("oxbow/c/1") == DATA
    ranges = {"5 100000": DATA[5:100005], "2999990 99": DATA[-10:], "end 7": DATA[-7:], "end 4000000": DATA}
    for asked, expected in ranges.items():
        assert drive(bucket.uri(), f"get c/1 {asked} got") == ["OK 3000000"]
        assert (tmp_path / "got").read_bytes() == expected
    beyond = drive(bucket.uri(), "get c/1 3000000 1 got", "get c/2 0 1 got", "get c/2 end 9 got", "get c/3 0 1 got")
    assert outcomes(beyond) == ["END_OF_FILE"] * 3 + ["NOT_FOUND"], beyond
    assert drive(bucket.uri(), "list c/", "list x") == ["OK c/1:3000000 c/2:0", "OK"]
    assert drive(bucket.uri(), "delete d", "delete d", "delete c/1 c/2 c/3", "list") == ["OK"] * 4
    assert bucket.keys().keys() == {"oxbow/c/Foreign_1", "oxbow2/c/1"}


def assert_paged_listing(bucket):
    filled, listed = drive(bucket.uri(prefix=""), "fill j/ 1003", "list j/")
    assert filled == "OK"
    assert sorted(listed.split()[1:]) == sorted(f"j/{i}:0" for i in range(1003))


def assert_conformance(bucket, url):
    """`url` names the metadata store."""
    done = subprocess.run([CONFORMANCE, bucket.uri(), url], capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr
    assert bucket.keys("oxbow/c/") and bucket.keys("oxbow/j/")
