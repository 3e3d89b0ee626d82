"""The suite that every kind of storage must pass, through bucket_conformance.c, on real servers."""

import pytest
from bucket_programs import assert_conformance


@pytest.mark.parametrize(("store", "metadata"), [("minio", "lmdb"), ("garage", "zookeeper")], indirect=["store"])
def test_scenario_01_a_bucket_passes_the_conformance_suite(bucket, metadata, request, tmp_path):
    url = f"lmdb:{tmp_path}/metadata"
    if metadata == "zookeeper":
        url = f"zk:{request.getfixturevalue('zookeeper').address}/conformance"
    assert_conformance(bucket, url)
