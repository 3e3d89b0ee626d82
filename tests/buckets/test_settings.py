"""The broker's settings for credentials and certificates reach the S3 client."""

import dataclasses

from certificates import Authority
from kafka_variants import start
from object_stores import ROOT, MinIO
from ports import HOST
from stores import SETTINGS, storage


def test_the_settings_choose_the_credentials(new_broker, uri, tmp_path):
    """The environment has the right key, and the file a wrong one."""
    file = tmp_path / "credentials"
    file.write_text(dataclasses.replace(ROOT, key="GK" + "f" * 24).profile())
    new_broker.start(*SETTINGS, f"bucketCredentialsFilePath={file}")
    assert "access key" in storage(new_broker, "register", "cloud", "--uri", uri, status=1)
    assert new_broker.stop() == 0
    new_broker.start(*SETTINGS, f"bucketCredentialsFilePath={file}", "bucketCredentialsSource=environment")
    storage(new_broker, "register", "cloud", "--uri", uri)
    assert "free there" not in storage(new_broker, "plan", "cloud")
    assert "the objects under this prefix can be deleted" in storage(new_broker, "unregister", "cloud")


def test_the_setting_names_the_trusted_authorities(peers, new_broker, tmp_path):
    authority = Authority(tmp_path / "ca")
    uri = start(peers, MinIO(tmp_path / "minio").use_tls(authority, f"IP:{HOST}")).new_bucket().uri()
    new_broker.start(*SETTINGS)
    assert "certificate is not trusted" in storage(new_broker, "register", "cloud", "--uri", uri, status=1)
    assert new_broker.stop() == 0
    new_broker.start(*SETTINGS, f"bucketTrustCertsFilePath={authority.certificate}")
    storage(new_broker, "register", "cloud", "--uri", uri)
