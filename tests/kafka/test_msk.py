"""Mirrors that log in with IAM. MSK and STS are stand-ins on loopback, and all keys are dummies."""

import os
import threading
from datetime import UTC, datetime, timedelta

import certificates
import pytest
from botocore.credentials import Credentials
from issuers import Handler, Issuer
from kafka_security import SecuredOxbow, sasl
from mirroring import Log, Mirror, converge, until
from msk import REGION, Msk
from protocol import MESSAGES
from secured import encode, token
from transactor import batch

from oxbowd import checked_broker

SECRET, SESSION = "dummy/secret+key", "dummy~~~session/+token=="
PACKAGE = "software.amazon.msk.auth.iam"
MODULE = f"sasl.jaas.config = {PACKAGE}.IAMLoginModule required"
IAM = f"""sasl.mechanism = AWS_MSK_IAM
{MODULE};
sasl.client.callback.handler.class = {PACKAGE}.IAMClientCallbackHandler
"""
BEARER = f"""sasl.mechanism=OAUTHBEARER
sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;
sasl.login.callback.handler.class={PACKAGE}.IAMOAuthBearerLoginCallbackHandler
sasl.client.callback.handler.class={PACKAGE}.IAMOAuthBearerLoginCallbackHandler
"""


@pytest.fixture
def msk(shared_broker, tmp_path):
    with Msk(shared_broker.kafka_port, certificates.Authority(tmp_path / "msk")) as server:
        yield server
        server.shutdown()


@pytest.fixture
def mirror(tmp_path, monkeypatch):
    """Its broker has yet to be started, and inherits none of this machine's AWS settings."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("AWS_REGION", REGION)
    monkeypatch.setenv("no_proxy", "*")
    with checked_broker(tmp_path) as broker:
        broker.settings = *broker.settings, "logLevel=debug"
        yield Mirror(broker)
    assert_no_secret(broker.log())


def assert_no_secret(text):
    assert "dummy" not in text and encode(b"https://kafk") not in text


def configure(mirror, msk, text, verb="create", status=0):
    file = mirror.broker.folder / "client.properties"
    file.write_text(f"security.protocol=SASL_SSL\nssl.truststore.location={msk.trust}\n{text}\n")
    said = mirror.ctl(verb, "--bootstrap-servers", msk.bootstrap, "--config-file", file, status=status)
    assert_no_secret(said)
    return said


def rotate(mirror, msk, key):
    """Replaces the profile `shop`, and returns the setting for its file."""
    file = mirror.broker.folder / "credentials.new"
    msk.keys[key] = Credentials(key, SECRET)
    file.write_text(f"[shop]\naws_access_key_id={key}\naws_secret_access_key={SECRET}\n")
    return f"bucketCredentialsFilePath={file.replace(file.with_suffix(''))}"


def test_the_files_of_java_clients_work_unchanged(shared_broker, msk, mirror, topic):
    msk.keys["KEY"] = Credentials("KEY", SECRET, SESSION)
    mirror.broker.start(env={"AWS_ACCESS_KEY_ID": "KEY", "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_SESSION_TOKEN": SESSION})
    said = configure(mirror, msk, IAM)
    source = Log(shared_broker, topic).create().write(["a"])
    converge(source, copy := mirror.add(source))
    assessed = " ".join(mirror.ctl("assess", status=None).split())
    assert "applications that log in with IAM must change their login. Give them SCRAM" in assessed
    said += configure(mirror, msk, BEARER.replace("\n", "\r\n"), "update")
    converge(source.write(["b"]), copy)
    assert "ignores" not in said and "in the clear" not in said
    assert {key for _, key in msk.logins} == {"KEY"}


def test_mistakes_are_named(msk, mirror):
    mirror.broker.start(*mirror.broker.settings, rotate(mirror, msk, "KEY"), env={"AWS_REGION": ""})
    right = f'{IAM}{MODULE} awsProfileName="shop";\nsasl.aws.region={REGION}\n'
    for line, cause in {
        "security.protocol=SASL_PLAINTEXT": "needs security.protocol=SASL_SSL",
        f'{MODULE} awsRoleArn="arn:aws:iam::123456789012:role/a";': "awsRoleArn is not supported",
        f'{MODULE} awsRoleSecretAccessKey="{SECRET}";': "awsRoleSecretAccessKey is not supported",
        f'{MODULE} awsProfileName="other";': "no section [other]",
        f'{MODULE} awsProfileName="{"a" * 64}";': "awsProfileName must be shorter",
        "sasl.oauthbearer.scope=a": "sasl.oauthbearer.scope is not supported",
        "sasl.aws.region=": "Set sasl.aws.region",
        "sasl.aws.region=EU (Ireland)": "the region is not valid",
    }.items():
        assert cause in configure(mirror, msk, right + line, status=1)
    assert not msk.logins
    assert "refuses the token" in configure(mirror, msk, right + "sasl.aws.region=eu-west-2", status=1)
    configure(mirror, msk, right)


def test_forwarding_and_relays_outlive_a_revoked_key(shared_broker, msk, mirror, topic):
    mirror.broker.login = "--token", token("admin")
    oxbow = SecuredOxbow(mirror.broker, rotate(mirror, msk, "OLD"))
    configure(mirror, msk, f'{IAM}{MODULE} awsProfileName="shop";')
    source = Log(shared_broker, topic).create()
    copy = mirror.add(source)
    mirror.ctl("forward", "--topics", topic, "--wait")
    copy.write(["a"], **sasl("admin"))
    rotate(mirror, msk, "NEW")
    threading.Timer(1.1, msk.keys.pop, ["OLD"]).start()  # a mirror keeps even a refused token for a second
    until(lambda: "OLD" not in msk.keys, "the revocation")
    with oxbow.connect("admin") as client:

        def served():
            topics = [{"name": topic, "partition_data": [{"records": batch(b"b", -1, -1, -1, transactional=False)}]}]
            answer = client.call("Produce", 7, acks=-1, timeout_ms=60000, topic_data=topics)
            assert not answer.responses[0].partition_responses[0].error_code
            client.create_group(topic, topic)
            return {
                ("NEW", MESSAGES[f"{api}Request"].api_key) for api in ("Fetch", "Produce", "OffsetCommit")
            } <= msk.served

        until(served, "the new key on each kind of connection")
    until(lambda: ("NEW", "NEW") in msk.logins, "a renewed session")
    assert source.committed() == 0 and "refuses the token" not in mirror.broker.log()
    promote = "promote", "--topics", topic, "--force", "--wait"
    assert "applies no ACLs" in mirror.ctl(*promote, "--fence", status=1)
    mirror.ctl(*promote)


class StsHandler(Handler):
    def do_POST(self):
        sts = self.server
        assert b"WebIdentityToken=dummy" in self.rfile.read(int(self.headers["Content-Length"]))
        if sts.fault and sts.fault(self):
            return
        key, expiry = f"KEY{len(sts.issued)}", datetime.now(UTC) + timedelta(seconds=3)
        sts.issued[key] = Credentials(key, SECRET, SESSION)
        members = {"AccessKeyId": key, "SecretAccessKey": SECRET, "SessionToken": SESSION}
        text = "".join(f"<{k}>{v}</{k}>" for k, v in (members | {"Expiration": f"{expiry:%FT%TZ}"}).items())
        self.answer(f"<Response><Credentials>{text}</Credentials></Response>".encode())


@pytest.mark.soak
def test_a_mirror_outlives_temporary_keys_and_an_outage_of_sts(shared_broker, msk, mirror, topic, tmp_path):
    (tmp_path / "identity").write_text("dummy")
    authority = certificates.Authority(tmp_path / "sts")
    with Issuer(identity=authority.issue("sts")) as sts:
        sts.RequestHandlerClass, sts.issued = StsHandler, msk.keys
        role = {"AWS_ROLE_ARN": "role", "AWS_WEB_IDENTITY_TOKEN_FILE": tmp_path / "identity"}
        mirror.broker.start(env=role | {"AWS_ENDPOINT_URL_STS": sts.url, "AWS_CA_BUNDLE": authority.certificate})
        configure(mirror, msk, IAM + "mirror.metadata.refresh.interval.ms=200")
        copy = mirror.add(source := Log(shared_broker, topic).create())
        until(lambda: len({new for old, new in msk.logins if old not in (None, new)}) >= 3, "three new principals")
        converge(source.write(["a"]), copy)
        assert "refuses the token" not in mirror.broker.log()
        sts.fault = lambda request: request.answer(b"dummy", 403) or True
        until(lambda: "(STS): it answered HTTP 403" in str(mirror.describe().get("error")), "the error")
        sts.fault = None
        converge(source.write(["b"]), copy)
        asked = threading.Event()
        sts.open.clear()
        sts.fault = lambda _: asked.set() or sts.open.wait()
        until(asked.is_set, "a request that gets no answer")
        assert mirror.broker.stop() == 0
