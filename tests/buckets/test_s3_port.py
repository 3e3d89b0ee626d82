"""The bucket port alone, through bucket_driver.c, on real servers."""

import pytest
from bucket_programs import DATA, assert_object_operations, assert_paged_listing, drive, outcomes, prepare_files
from bucket_proxy import BucketProxy
from certificates import Authority
from credential_services import CredentialServices
from kafka_variants import start
from object_stores import MinIO
from ports import HOST
from stores import on_both


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    prepare_files(tmp_path, monkeypatch)


@on_both
def test_objects_are_written_read_listed_and_deleted(bucket, tmp_path):
    assert_object_operations(bucket, tmp_path)


@on_both
def test_a_listing_has_several_pages(bucket):
    assert_paged_listing(bucket)


@on_both
def test_each_misconfiguration_is_named(bucket):
    cases = [
        (bucket.uri(), {"AWS_ACCESS_KEY_ID": "GK" + "0" * 24}, "does not know the access key"),
        (bucket.uri(), {"AWS_SECRET_ACCESS_KEY": "wrong"}, "secret access key is wrong"),
        (bucket.uri(), {"DRIVER_SKEW_MS": str(-2 * 86400_000)}, "s behind the server's"),
        (bucket.uri(region="elsewhere"), {}, "region elsewhere is wrong"),
        (bucket.uri().replace(bucket.name, "missing"), {}, "missing does not exist"),
    ]
    for uri, variables, cause in cases:
        for line in drive(uri, "check", "put c/1 data", "get c/1 0 1 got", "list", **variables):
            assert cause in line


@pytest.mark.parametrize("action", ["s3:PutObject", "s3:GetObject", "s3:ListBucket", "s3:DeleteObject"])
def test_the_check_names_a_missing_permission(minio, bucket, action):
    keys = minio.temporary(action)
    login = {"AWS_ACCESS_KEY_ID": keys.key, "AWS_SECRET_ACCESS_KEY": keys.secret, "AWS_SESSION_TOKEN": keys.token}
    (line,) = drive(bucket.uri(), "check", **login)
    assert line.startswith(f"BUCKET_DENIED the credentials lack the permission {action}")


@pytest.mark.parametrize("source", ["web-identity", "container", "instance"])
def test_credentials_come_from_a_service(minio, bucket, tmp_path, source):
    with CredentialServices(tmp_path, minio.temporary) as services:
        login = services.environment(source) | {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}
        assert drive(bucket.uri(), "check", DRIVER_CREDENTIALS=source, **login) == ["OK"]
        assert len(services.issued) == 1


def test_broken_connections_and_answers_are_retried(uri, proxy, tmp_path):
    commands = [step for i in range(8) for step in (f"put c/{i} data", f"get c/{i} 1 3000000 got{i}", f"list c/{i}")]
    with proxy.faults(0.3):
        lines = drive(uri, *commands)
    assert lines == [line for i in range(8) for line in ("OK", "OK 3000000", f"OK c/{i}:3000000")]
    assert all((tmp_path / f"got{i}").read_bytes() == DATA[1:] for i in range(8))
    assert len(proxy.injected) >= 3


def test_a_call_to_a_silent_server_ends_at_its_timeout(uri, proxy):
    with proxy.silence():
        lines = drive(uri, "put c/1 data", "list", DRIVER_TIMEOUT_MS="200")
    assert lines == ["BUCKET_UNAVAILABLE the bucket did not answer in time"] * 2


@pytest.mark.parametrize("login", ["ftp://user:Hidden", "http://user:Hidden/"])
def test_the_password_of_a_mistyped_proxy_is_not_quoted(bucket, proxy, login):
    uri = bucket.uri(endpoint=proxy.url.replace("http:", "https:"))
    (line,) = drive(uri, "list", https_proxy=proxy.url.replace("http://", f"{login}@"))
    assert line.startswith("BUCKET_MISCONFIGURED") and "https_proxy" in line and "Hidden" not in line


class CountingProxy(BucketProxy):
    connections = 0

    def _serve(self, connection):
        self.connections += 1
        super()._serve(connection)


def test_calls_share_a_connection(bucket):
    with CountingProxy(bucket.store.port) as proxy:
        assert outcomes(drive(bucket.uri(endpoint=proxy.url), "check", "put c/1 data", "list")) == ["OK"] * 3
    assert proxy.connections < proxy.requests.total() / 2


def test_a_trusted_certificate_must_name_the_endpoint(peers, tmp_path):
    authority = Authority(tmp_path / "authority")
    minio = start(peers, MinIO(tmp_path / "minio").use_tls(authority, f"IP:{HOST}"))
    bucket, trust = minio.new_bucket(), {"AWS_CA_BUNDLE": str(authority.certificate)}
    assert drive(bucket.uri(), "check", "put c/1 data", **trust) == ["OK", "OK"]
    assert bucket.get("oxbow/c/1") == DATA
    (line,) = drive(bucket.uri(endpoint=f"https://localhost:{minio.port}"), "check", **trust)
    assert "certificate is not trusted" in line and "localhost" in line
    minio.kill()
