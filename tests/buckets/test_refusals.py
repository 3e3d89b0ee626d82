"""register and precheck name what is wrong with a bucket, and a refusal leaves nothing behind."""

import dataclasses
import re

import pytest
from aftermath import registered
from certificates import LOCAL_NAMES, Authority
from clocks import shifted_clock
from kafka_variants import start
from object_stores import ROOT, MinIO
from oxbowd import Broker, checked_broker
from ports import HOST, free_port
from stores import SETTINGS, on_both, storage

WRONG = {
    "access key": dataclasses.replace(ROOT, key="GK" + "f" * 24),
    "secret": dataclasses.replace(ROOT, secret="f" * 64),
}
ACTIONS = "s3:PutObject", "s3:GetObject", "s3:ListBucket", "s3:DeleteObject"


class Site:
    """A broker on its embedded store. It reads the credentials file whenever it connects to a bucket."""

    def __init__(self, broker):
        self.broker, self.file = broker, broker.folder / "credentials"
        self.log_in(ROOT)
        broker.start(*SETTINGS, f"bucketCredentialsFilePath={self.file}")

    def log_in(self, credentials):
        self.file.write_text(credentials.profile())

    def refusal(self, uri):
        said = storage(self.broker, "register", "cloud", "--uri", uri, status=1)
        assert "cloud" not in registered(self.broker)
        return said


@pytest.fixture
def site(tmp_path):
    with checked_broker(tmp_path) as broker:
        yield Site(broker)


def assert_named(site, bucket, credentials, cause):
    """Both verbs refuse these credentials, and accept the right ones afterwards."""
    site.log_in(credentials)
    assert cause in (first := site.refusal(bucket.uri()))
    assert not [key for key in bucket.keys() if not key.startswith("oxbow/probe/")]
    site.log_in(ROOT)
    storage(site.broker, "register", "cloud", "--uri", bucket.uri())
    site.log_in(credentials)
    assert cause in (second := storage(site.broker, "precheck", "cloud", status=1))
    assert cause in storage(site.broker, "switch", "cloud", status=1)
    assert credentials.secret not in first + second + site.broker.log()
    site.log_in(ROOT)
    storage(site.broker, "precheck", "cloud")


@on_both
@pytest.mark.parametrize("cause", WRONG)
def test_scenario_17_wrong_credentials_are_named(site, bucket, cause):
    assert_named(site, bucket, WRONG[cause], cause)


@pytest.mark.parametrize("action", ACTIONS)
def test_a_missing_permission_is_named(site, minio, bucket, action):
    assert_named(site, bucket, minio.temporary(action), action)


@on_both
def test_scenario_17_a_wrong_region_or_bucket_is_named(site, bucket):
    assert "region" in site.refusal(bucket.uri(region="us-west-2"))
    assert re.search("absent.* does not exist", site.refusal(dataclasses.replace(bucket, name="absent").uri()))
    assert not bucket.keys()


@on_both
def test_scenario_17_a_wrong_clock_is_named(site, bucket):
    storage(site.broker, "register", "known", "--uri", bucket.uri("known"))
    site.broker.restart(env=shifted_clock(site.broker.folder, -2 * 86400))  # Garage tolerates a day
    assert "clock" in site.refusal(bucket.uri())
    assert "clock" in storage(site.broker, "precheck", "known", status=1)


def test_an_endpoint_that_does_not_answer_is_named(site, bucket):
    address = f"{HOST}:{free_port()}"
    assert address in site.refusal(bucket.uri(endpoint=f"http://{address}"))


def test_https_needs_a_trusted_certificate_with_either_addressing(site, peers, tmp_path):
    """libcurl resolves the names below localhost to loopback by itself."""
    authority, minio = Authority(tmp_path / "authority"), MinIO(tmp_path / "minio")
    minio.settings["MINIO_DOMAIN"] = "localhost"
    bucket = start(peers, minio.use_tls(authority, f"{LOCAL_NAMES},DNS:bucket-1.localhost")).new_bucket()
    assert "certificate" in site.refusal(bucket.uri())
    assert site.broker.stop() == 0
    broker = site.broker.start(*site.broker.settings, f"bucketTrustCertsFilePath={authority.certificate}")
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


def test_a_secret_in_the_uri_is_refused_and_not_repeated(site, bucket):
    with_login = bucket.uri().replace("s3://", f"s3://{ROOT.key}:{ROOT.secret}@")
    in_endpoint = bucket.uri(endpoint=f"http://{ROOT.key}:{ROOT.secret}@{bucket.store.address}")
    for uri in (with_login, in_endpoint, bucket.uri(secret=ROOT.secret)):
        assert ROOT.secret not in site.refusal(uri) + site.broker.log()
        with Broker(site.broker.folder / "other") as other:
            assert not other.launch(f"storageUrl={uri}").wait_ready()
            assert ROOT.secret not in other.log()
    assert not bucket.keys()


def test_a_prefix_that_is_in_use_is_refused(site, bucket):
    bucket.put("photos/cat", b"purr")
    with checked_broker(site.broker.folder / "other") as other:
        other.start(*SETTINGS, f"storageUrl={bucket.uri()}").ctl("produce", "t", stdin="kept\n")
        assert other.stop() == 0
        before = bucket.keys()
        site.refusal(bucket.uri())
        site.refusal(bucket.uri("photos"))
        assert bucket.keys() == before
        assert other.start().ctl("consume", "t").stdout == "kept\n"


def test_a_broker_without_credentials_says_so_and_does_not_start(new_broker, uri, proxy, monkeypatch):
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    assert not new_broker.launch(f"storageUrl={uri}").wait_ready()
    assert "AWS_ACCESS_KEY_ID" in new_broker.log() and not proxy.requests
