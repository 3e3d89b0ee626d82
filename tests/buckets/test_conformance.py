"""The suite that every kind of storage must pass, through bucket_conformance.c, on real servers."""

import subprocess

import pytest
from binaries import BUILD

PROGRAM = BUILD.absolute() / "tests/bucket_conformance"


@pytest.mark.parametrize(("store", "metadata"), [("minio", "lmdb"), ("garage", "zookeeper")], indirect=["store"])
def test_scenario_01_a_bucket_passes_the_conformance_suite(bucket, metadata, request, tmp_path):
    url = f"lmdb:{tmp_path}/metadata"
    if metadata == "zookeeper":
        url = f"zk:{request.getfixturevalue('zookeeper').address}/conformance"
    done = subprocess.run([PROGRAM, bucket.uri(), url], capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr
    assert bucket.keys("oxbow/c/") and bucket.keys("oxbow/j/")
