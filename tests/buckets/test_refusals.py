"""register and precheck name what is wrong with a bucket, and a refusal leaves nothing behind."""

import dataclasses
import re

import pytest
from certificates import LOCAL_NAMES, Authority
from clocks import shifted_clock
from kafka_variants import start
from object_stores import ROOT, MinIO
from oxbowd import Broker, checked_broker
from ports import HOST, free_port
from stores import SETTINGS, log_in, on_both, refused_register, storage

WRONG = {
    "access key": dataclasses.replace(ROOT, key="GK" + "f" * 24),
    "secret": dataclasses.replace(ROOT, secret="f" * 64),
}
ACTIONS = "s3:PutObject", "s3:GetObject", "s3:ListBucket", "s3:DeleteObject"


def assert_named(embedded, bucket, credentials, cause):
    """Both verbs refuse these credentials, and accept the right ones afterwards."""
    log_in(embedded, credentials)
    assert cause in (first := refused_register(embedded, bucket.uri()))
    assert not [key for key in bucket.keys() if not key.startswith("oxbow/probe/")]
    log_in(embedded, ROOT)
    storage(embedded, "register", "cloud", "--uri", bucket.uri())
    log_in(embedded, credentials)
    assert cause in (second := storage(embedded, "precheck", "cloud", status=1))
    assert cause in storage(embedded, "switch", "cloud", status=1)
    assert credentials.secret not in first + second + embedded.log()
    log_in(embedded, ROOT)
    storage(embedded, "precheck", "cloud")


@on_both
@pytest.mark.parametrize("cause", WRONG)
def test_scenario_17_wrong_credentials_are_named(embedded, bucket, cause):
    assert_named(embedded, bucket, WRONG[cause], cause)


@pytest.mark.parametrize("action", ACTIONS)
def test_a_missing_permission_is_named(embedded, minio, bucket, action):
    assert_named(embedded, bucket, minio.temporary(action), action)


@on_both
def test_scenario_17_a_wrong_region_or_bucket_is_named(embedded, bucket):
    assert "region" in refused_register(embedded, bucket.uri(region="us-west-2"))
    assert re.search(
        "absent.* does not exist", refused_register(embedded, dataclasses.replace(bucket, name="absent").uri())
    )
    assert not bucket.keys()


@on_both
def test_scenario_17_a_wrong_clock_is_named(embedded, bucket):
    storage(embedded, "register", "known", "--uri", bucket.uri("known"))
    embedded.restart(env=shifted_clock(embedded.folder, -2 * 86400))  # Garage tolerates a day
    assert "clock" in refused_register(embedded, bucket.uri())
    assert "clock" in storage(embedded, "precheck", "known", status=1)


def test_an_endpoint_that_does_not_answer_is_named(embedded, bucket):
    address = f"{HOST}:{free_port()}"
    assert address in refused_register(embedded, bucket.uri(endpoint=f"http://{address}"))


def test_https_needs_a_trusted_certificate_with_either_addressing(embedded, peers, tmp_path):
    """libcurl resolves the names below localhost to loopback by itself."""
    authority, minio = Authority(tmp_path / "authority"), MinIO(tmp_path / "minio")
    minio.settings["MINIO_DOMAIN"] = "localhost"
    bucket = start(peers, minio.use_tls(authority, f"{LOCAL_NAMES},DNS:bucket-1.localhost")).new_bucket()
    assert "certificate" in refused_register(embedded, bucket.uri())
    assert embedded.stop() == 0
    broker = embedded.start(*embedded.settings, f"bucketTrustCertsFilePath={authority.certificate}")
    for how in ("path", "host"):
        storage(
            broker,
            "register",
            how,
            "--uri",
            bucket.uri(how, endpoint=f"https://localhost:{minio.port}", addressing=how),
        )
        storage(broker, "switch", how, "--wait")
        broker.ctl("produce", "t", stdin=f"{how}\n")
        assert bucket.keys(f"{how}/j/") | bucket.keys(f"{how}/c/")
    assert broker.restart().ctl("consume", "t").stdout == "path\nhost\n"
    assert broker.stop() == 0
    minio.kill()


def test_a_secret_in_the_uri_is_refused_and_not_repeated(embedded, bucket):
    with_login = bucket.uri().replace("s3://", f"s3://{ROOT.key}:{ROOT.secret}@")
    in_endpoint = bucket.uri(endpoint=f"http://{ROOT.key}:{ROOT.secret}@{bucket.store.address}")
    for uri in (with_login, in_endpoint, bucket.uri(secret=ROOT.secret)):
        assert ROOT.secret not in refused_register(embedded, uri) + embedded.log()
        with Broker(embedded.folder / "other") as other:
            assert not other.launch(f"storageUrl={uri}").wait_ready()
            assert ROOT.secret not in other.log()
    assert not bucket.keys()


def test_a_prefix_that_is_in_use_is_refused(embedded, bucket):
    bucket.put("photos/cat", b"purr")
    with checked_broker(embedded.folder / "other") as other:
        other.start(*SETTINGS, f"storageUrl={bucket.uri()}").ctl("produce", "t", stdin="kept\n")
        assert other.stop() == 0
        before = bucket.keys()
        refused_register(embedded, bucket.uri())
        refused_register(embedded, bucket.uri("photos"))
        assert bucket.keys() == before
        assert other.start().ctl("consume", "t").stdout == "kept\n"


def test_a_broker_without_credentials_says_so_and_does_not_start(new_broker, uri, proxy, monkeypatch):
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    assert not new_broker.launch(f"storageUrl={uri}").wait_ready()
    assert "AWS_ACCESS_KEY_ID" in new_broker.log() and not proxy.requests
