"""A real Kafka with settings of its own: logins with tokens, and limits that are not Oxbow's defaults."""

import base64
import json
import threading
import time
from types import SimpleNamespace
from urllib.parse import parse_qs

import certificates
import pytest
from cutover import Cutover, Writer
from issuers import Handler, Issuer
from kafka_security import DENY, Client, SecuredOxbow, acl
from mirroring import Log, converge, until
from producers import PARTITIONS, Application
from protocol import Error
from records import read
from secured import Caller, encode, token

from ports import HOST, free_port

SECRET = "s3cr3t+/:x"
SUBJECTS = {"key-1": "alice", "key-2": "admin", "bob": "bob"}  # by client id; the subject is Kafka's principal
MODULE = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"


@pytest.fixture(scope="module")
def kafka(peers):
    """At `bearer` it takes unsigned tokens with the scope "mirror". What has no ACL is open to all."""
    bearer = f"{HOST}:{free_port()}"
    settings = {
        "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,BEARER:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": "OAUTHBEARER",
        "listener.name.bearer.oauthbearer.sasl.jaas.config": f"{MODULE} unsecuredLoginStringClaim_sub=broker"
        " unsecuredValidatorRequiredScope=mirror;",
        "listener.name.bearer.oauthbearer.connections.max.reauth.ms": 3600000,
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": True,
        "super.users": "User:admin",
    }
    server = peers.kafka(settings, f",BEARER://{bearer}")
    server.bearer = SimpleNamespace(bootstrap=bearer)
    Log(server, "first").create().commit(0)  # the group coordinator is ready after this
    return server


@pytest.fixture
def source(kafka, request):
    """Its name has no word that could pass for the cause in a message."""
    return Log(kafka, f"t{abs(hash(request.node.nodeid))}").create(PARTITIONS)


# ---- tokens


class TokenHandler(Handler):
    def do_POST(self):
        issuer, form = self.server, parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        client, secret = base64.b64decode(self.headers["Authorization"].removeprefix("Basic ")).decode().split(":", 1)
        issuer.requests.append(client)
        if issuer.fault and issuer.fault(self):
            return
        if client not in SUBJECTS or secret != SECRET or form["grant_type"] != ["client_credentials"]:
            self.answer(f"{client} {secret}".encode(), 401)
            return
        scope = form.get("scope", ["other"])[0].split()
        claims = issuer.claims(SUBJECTS[client], exp=time.time() + issuer.seconds, scope=scope)
        issuer.tokens.append(".".join(encode(json.dumps(part).encode()) for part in ({"alg": "none"}, claims)) + ".")
        self.answer(json.dumps({"access_token": issuer.tokens[-1], "expires_in": issuer.seconds}).encode())


@pytest.fixture
def issuer(tmp_path):
    authority = certificates.Authority(tmp_path / "issuer")
    with Issuer(identity=authority.issue("issuer")) as server:
        server.RequestHandlerClass, server.seconds, server.tokens = TokenHandler, 3600, []
        server.trust = authority.certificate
        yield server


class SecuredCutover(Cutover):
    def rest(self, method, path="", body=None):
        return Caller(self.broker, token("admin")).call(method, f"mirrors/{self.name}{path}", body)


@pytest.fixture
def new_mirror(new_broker, tmp_path, monkeypatch):
    """Its broker has yet to be started. Nothing that it logs may be a secret."""
    monkeypatch.setenv("no_proxy", "*")
    (tmp_path / "secrets").mkdir()
    (tmp_path / "secrets/secret").write_text(SECRET)
    new_broker.settings = *new_broker.settings, f"mirrorSecretDirectories={tmp_path / 'secrets'}"
    yield Cutover(new_broker)
    assert SECRET not in new_broker.log() and encode(b'{"alg": "none"}') not in new_broker.log()


@pytest.fixture
def open_mirror(new_mirror):
    new_mirror.broker.start()
    return new_mirror


@pytest.fixture
def secured_mirror(new_mirror):
    """A mirror that logs in forwards only for a broker that authorizes."""
    new_mirror.broker.login = "--token", token("admin")
    return SecuredCutover(SecuredOxbow(new_mirror.broker).broker)


def login(issuer, client="key-1", way="librdkafka", secret=SECRET):
    ways = {
        "librdkafka": {
            "sasl.oauthbearer.method": "oidc",
            "sasl.oauthbearer.client.id": client,
            "sasl.oauthbearer.client.secret": secret,
            "sasl.oauthbearer.scope": "read mirror",
            "sasl.oauthbearer.extensions": "logicalCluster=lkc-1,identityPoolId=pool-1",
            "https.ca.location": issuer.trust,
        },
        "Java 4": {
            "sasl.oauthbearer.client.credentials.client.id": client,
            "sasl.oauthbearer.client.credentials.client.secret": secret,
            "sasl.oauthbearer.scope": "mirror",
            "https.ca.base64": base64.b64encode(issuer.trust.read_bytes()).decode(),
        },
        "Java 3": {
            "sasl.jaas.config": f'{MODULE} clientId="{client}" clientSecret="{secret}" scope=mirror extension_a="b";',
            "https.ca.pem": issuer.trust.read_text(),
        },
    }
    common = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER"}
    return common | {"sasl.oauthbearer.token.endpoint.url": f"{issuer.url}/token"} | ways[way]


def options(properties):
    return [word for name, value in properties.items() for word in ("--config", f"{name}={value}")]


@pytest.mark.parametrize("way", ["librdkafka", "Java 4", "Java 3"])
def test_each_property_of_a_login_with_a_token(kafka, issuer, open_mirror, tmp_path, way):
    mirror, right = open_mirror, login(issuer, way=way)
    create = "create", "--bootstrap-servers", kafka.bearer.bootstrap
    for name in right:
        assert SECRET not in mirror.ctl(*create, *options(right | {name: "wrong"}), status=1), name
    said = mirror.ctl(*create, *options(login(issuer, way=way, secret="guessed")), status=1)
    assert "status 401" in said and "guessed" not in said
    handler = {"sasl.login.callback.handler.class": MODULE.replace("Module required", "CallbackHandler")}
    said = mirror.ctl(*create, *options(right | handler))
    assert "in the clear" in said and "ignores" not in said and SECRET not in said + mirror.rest("GET").text
    mirror.ctl("update", *options(login(issuer, way=way, secret=f"${{directory:{tmp_path / 'secrets'}:secret}}")))
    assert "in the clear" not in str(mirror.describe().get("warning"))


def test_a_mirror_outlives_its_tokens_and_an_outage_of_their_endpoint(kafka, issuer, open_mirror, source):
    issuer.seconds = 2
    mirror = open_mirror.create(kafka.bearer, *options(login(issuer)))
    copy, count = mirror.add(source), len(issuer.tokens)
    until(lambda: converge(source.write(["a"]), copy) or len(issuer.tokens) >= count + 2, "two more tokens")
    assert not mirror.describe().get("error") and "(retrying)" not in mirror.broker.log()
    issuer.fault = lambda request: request.answer(b'{"access_token": "a\\u0001b"}')
    until(lambda: "token endpoint gave no token" in str(mirror.describe().get("error")), "the error")
    issuer.fault = None
    converge(source.write(["b"]), copy)
    asked = threading.Event()
    issuer.open.clear()
    issuer.fault = lambda _: asked.set() or issuer.open.wait()
    until(asked.is_set, "a request that gets no answer")
    assert mirror.broker.stop() == 0


def test_connections_share_a_token(kafka, issuer, open_mirror, source):
    mirror = open_mirror.create(kafka.bearer, *options(login(issuer)))
    converge(source.write(["a"]), mirror.add(source))
    assert len(issuer.requests) <= 3  # `create` and `add` check the source with connections of their own


# ---- the fence


def acls(log):
    """Those of the topic, and those that a test of the principal has left."""
    with Client(log.bootstrap) as client:
        return [each for each in client.acls() if each["resource_name"].startswith((log.name, "oxbow"))]


def direct_error(log):
    with Writer(log) as writer:
        return writer.result(writer.begin("direct")).error_code


def test_the_fence_names_only_a_principal_that_the_source_confirms(kafka, issuer, secured_mirror, source):
    mirror = secured_mirror.create(kafka.bearer, *options(login(issuer)))
    mirror.add_and_forward(source.write(["a"]))
    for guess in ("User:key-1", "User:bob"):
        reason = mirror.refusal(412, "promote", source, fence=True, force=True)
        assert f"not {guess}" in reason and "source.principal" in reason
        until(lambda: not acls(source), "no ACL")
        mirror.ctl("update", "--config", "source.principal=User:bob")
    assert "one principal" in mirror.ctl("update", "--config", "source.principal=User:*", status=1)
    assert "ignores" not in mirror.ctl("update", "--config", "source.principal=User:alice")
    mirror.promote(source, fence=True)
    assert {each["principal"] for each in acls(source)} == {"User:alice", "User:*"}
    assert direct_error(source) == Error.TOPIC_AUTHORIZATION_FAILED
    mirror.ctl("verify")


@pytest.mark.parametrize(("client", "principals"), [("bob", {"User:bob", "User:*"}), ("key-2", {"User:*"})])
def test_the_fence_finds_a_user_name_or_a_superuser(kafka, issuer, secured_mirror, source, client, principals):
    mirror = secured_mirror.create(kafka.bearer, *options(login(issuer, client)))
    mirror.add_and_forward(source.write(["a"]))
    mirror.promote(source, fence=True)
    assert {each["principal"] for each in acls(source)} == principals
    mirror.ctl("verify")


def test_the_fence_refuses_a_producer_that_stays_and_loses_nothing(kafka, mirror, source):
    with Client(kafka.bootstrap) as client:
        client.call("CreateAcls", 3, creations=[acl("ANONYMOUS", "ALL", "topic", source.name)])
    copy = mirror.add_and_forward(source)
    with Application("librdkafka") as moved, Writer(source).init() as stays:
        moved.start(copy)
        acknowledged = {stays.write(f"stays {n}", n): f"stays {n}".encode() for n in range(20)}
        moved.advance()
        assert mirror.promote(source, fence=True, quietMs=0)["promoted"]
        assert stays.result(stays.begin("refused", 20)).error_code == Error.TOPIC_AUTHORIZATION_FAILED
        moved.advance().stop()
        moved.check(copy)
    assert acl("*", "WRITE", "topic", source.name, permission_type=DENY) in acls(source)
    here = {m.offset(): m.value() for m in read(copy.bootstrap, copy.name, PARTITIONS) if m.partition() == 0}
    assert acknowledged.items() <= here.items() and b"refused" not in here.values()
    for partition in range(PARTITIONS):
        old = source.batches(partition)
        assert copy.batches(partition)[: len(old)] == old
    mirror.ctl("verify")


@pytest.fixture
def mirror(broker, kafka):
    return Cutover(broker).create(kafka)
