"""Mirrors from a source with TLS, SASL and ACLs: real Kafka in `make soak`."""

import json
import re
import time

import certificates
import pytest
from kafka_security import ALLOW, DENY, PASSWORD, PREFIXED, Operation, SecuredOxbow, acl, credential, jaas, sasl
from mirroring import Log, Mirror, until
from records import read, write
from secured import token
from secured_mirrors import Destination, reader, tls


@pytest.fixture
def file(tmp_path):
    def save(text):
        (tmp_path / "client.properties").write_text(text + "mirror.metadata.refresh.interval.ms=100\n", newline="\r\n")
        return "--config-file", tmp_path / "client.properties"

    return save


def inline(key, path):
    return f"{key}=" + " \\\n  ".join(path.read_text().splitlines()) + "\n"


@pytest.mark.parametrize("way", ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "PKCS12", "PEM"])
def test_each_way_to_log_in(secured, admin, broker, file, topic, way):
    """The mirror needs no permission on groups or the cluster to copy records."""
    admin.add_scram_user("bob")
    admin.create_topic(topic)
    admin.set_acls(*reader(topic))
    write(secured.bootstrap, topic, [{"value": b"v"}], **sasl("admin"))
    bob = secured.authority.issue("bob")
    store = {
        "PKCS12": f"ssl.keystore.location={bob.pkcs12()}\nssl.keystore.password={certificates.PASSWORD}\n",
        "PEM": inline("ssl.keystore.certificate.chain", bob.certificate) + inline("ssl.keystore.key", bob.key),
    }.get(way)
    text = tls("SSL" if store else "SASL_SSL", secured.authority) + (store or jaas("bob", way))
    mirror = Mirror(broker)
    mirror.ctl("create", "--bootstrap-servers", secured.ssl if store else secured.sasl_ssl, *file(text))
    mirror.ctl("add", "--topics", topic, "--wait")
    assert [message.value() for message in read(broker.bootstrap, topic)] == [b"v"]
    shown = broker.log() + json.dumps(mirror.describe())
    assert not any(secret in shown for secret in (PASSWORD, certificates.PASSWORD, bob.key.read_text().splitlines()[2]))
    if store:
        name = 'oxbow_tls_certificate_expiry_timestamp_seconds{endpoint="mirror:old"}'
        assert round((until(lambda: broker.metrics()[name], "the expiry") - time.time()) / 86400) == 30


def test_errors_say_what_is_wrong(secured, admin, broker, file, topic, tmp_path):
    """Scenario 24."""
    admin.add_scram_user("bob")
    admin.create_topic(topic)
    mirror, trusted = Mirror(broker), tls("SASL_SSL", secured.authority)
    for address, text, words in [
        (secured.sasl_ssl, trusted + jaas("bob", password="hunter2"), "password is wrong"),
        (secured.sasl_ssl, trusted + jaas("bob", "SCRAM-SHA-256", "hunter2"), "password is wrong"),
        (secured.sasl_ssl, tls("SASL_SSL", certificates.Authority(tmp_path, "other")) + jaas("bob"), "certificate"),
        (secured.sasl_ssl, "", "If this port uses TLS"),
        (secured.ssl, tls("SSL", secured.authority), "certificate"),
        (secured.bootstrap, "", "If this port requires SASL"),
        (secured.bootstrap, trusted + jaas("bob"), "TLS"),
        (broker.bootstrap, "security.protocol=SASL_PLAINTEXT\n" + jaas("bob"), "does not use SASL"),
    ]:
        output = mirror.ctl("create", "--bootstrap-servers", address, *file(text), status=1)
        assert words in output and address in output and "hunter2" not in output
    creation = "create", "--bootstrap-servers", secured.sasl_ssl, *file(trusted + jaas("bob"))
    assert "TYPE;NAME" in mirror.ctl(*creation, "--config", "mirror.acl.include=orders", status=1)
    mirror.ctl(*creation)
    assert "DESCRIBE" in mirror.ctl("add", "--topics", topic, status=1).upper()
    admin.set_acls(acl("bob", "DESCRIBE", "topic", topic), reader(topic)[1])
    assert "READ" in mirror.ctl("add", "--topics", topic, status=1).upper()


@pytest.fixture
def two_topics(secured, admin, broker, file, topic):
    """A mirror that copies the first of two topics, and the logs of both at the destination."""
    allowed, denied = Log(broker, f"{topic}-allowed"), Log(broker, f"{topic}-denied")
    admin.add_scram_user("bob")
    for log in (allowed, denied):
        admin.create_topic(log.name)
    admin.set_acls(*reader(allowed.name))
    mirror, text = Mirror(broker), "security.protocol=SASL_PLAINTEXT\n" + jaas("bob")
    mirror.ctl("create", "--bootstrap-servers", secured.bootstrap, *file(text))
    mirror.add(allowed)
    return mirror, allowed, denied


def test_a_missing_permission_is_named_when_a_topic_is_added(secured, admin, two_topics):
    """Scenario 25."""
    mirror, allowed, denied = two_topics
    describe, (fetch, configs) = acl("bob", "DESCRIBE", "topic", denied.name), reader(denied.name)
    for permission, granted in (("Describe", ()), ("Read", (describe, configs)), ("DescribeConfigs", (fetch,))):
        admin.set_acls(*reader(allowed.name), *granted)
        output = mirror.ctl("add", "--topics", denied.name, status=1)
        assert re.search(rf"{re.escape(denied.name)}.*permission {permission} ", output), output
        assert [each["name"] for each in mirror.describe()["topics"]] == [allowed.name]
    write(secured.bootstrap, allowed.name, [{"value": b"v"}], **sasl("admin"))
    until(lambda: allowed.values() == [b"v"], "the other topic's record")


@pytest.mark.soak  # the description shows an error only after it has lasted for some seconds
def test_a_revoked_permission_is_named_and_holds_up_only_its_topic(secured, admin, two_topics):
    """Scenario 25."""
    mirror, allowed, denied = two_topics
    admin.set_acls(*reader(allowed.name), *reader(denied.name))
    mirror.add(denied)
    admin.delete_acls(resource_name_filter=denied.name, operation=Operation.READ)
    assert "Read" in until(lambda: mirror.wait(denied)["error"], "the error")
    for log in (denied, allowed):
        write(secured.bootstrap, log.name, [{"value": b"v"}], **sasl("admin"))
    until(lambda: allowed.values() == [b"v"], "the other topic's record")
    assert denied.values() == [] and not mirror.wait(allowed)["error"]
    admin.call("CreateAcls", 3, creations=reader(denied.name))
    until(lambda: denied.values() == [b"v"] and not mirror.wait(denied)["error"], "the record that was held up")


def test_host_names_are_checked_unless_that_is_turned_off(new_broker, shared_broker, file, tmp_path):
    authority = certificates.Authority(tmp_path)
    wrong = authority.issue("wrong", "DNS:elsewhere.invalid")
    source = SecuredOxbow(new_broker, f"tlsCertificateFilePath={wrong.certificate}", f"tlsKeyFilePath={wrong.key}")
    text = f"bootstrap.servers={source.sasl_ssl}\n" + tls("SASL_SSL", authority) + jaas("admin")
    assert "certificate" in Mirror(shared_broker).ctl("create", *file(text), status=1)
    Mirror(shared_broker).ctl("create", *file(text + "ssl.endpoint.identification.algorithm=\n"))


def test_an_update_leaves_no_old_security_property_in_force(new_broker, shared_broker, file, tmp_path):
    authority, mirror = certificates.Authority(tmp_path), Mirror(shared_broker, "updated")
    wrong = authority.issue("wrong", "DNS:elsewhere.invalid")
    source = SecuredOxbow(new_broker, f"tlsCertificateFilePath={wrong.certificate}", f"tlsKeyFilePath={wrong.key}")
    text, unchecked = tls("SASL_SSL", authority), "ssl.endpoint.identification.algorithm"
    mirror.ctl("create", "--bootstrap-servers", source.sasl_ssl, *file(f"{text}{jaas('admin')}{unchecked}=\n"))
    assert "certificate" in mirror.ctl("update", *file(text + jaas("admin")), status=1)
    assert shared_broker.rest("POST", "mirrors/updated", json.dumps({"config": {unchecked: None}})).status == 412
    for others in (f"{text}{unchecked}=\n", ""):
        mirror.ctl("update", *file(f"{others}sasl.username=admin\nsasl.password=wrong\n"), status=1)

    mirror.ctl("update", *file(inline("ssl.truststore.certificates", authority.certificate)))
    mirror.ctl("update", "--config", f"ssl.truststore.location={authority.certificate}")
    stored = mirror.describe()["config"]
    assert {key for key in stored if "truststore" in key} == {"ssl.truststore.base64"} and "sasl.jaas.config" in stored


def test_a_mirror_continues_after_its_password_is_replaced(secured, admin, broker, file, topic):
    """Scenario 24."""
    admin.add_scram_user("bob")
    admin.create_topic(topic)
    admin.set_acls(*reader(topic))
    mirror, text = Mirror(broker), f"bootstrap.servers={secured.bootstrap}\nsecurity.protocol=SASL_PLAINTEXT\n"
    mirror.ctl("create", *file(text + jaas("bob", "SCRAM-SHA-256")))
    mirror.ctl("add", "--topics", topic, "--wait")
    broker.stop()
    admin.call("AlterUserScramCredentials", 0, upsertions=[credential("bob", password="new")])
    admin.set_acls(*reader(topic))  # Kafka applies its changes in order
    write(secured.bootstrap, topic, [{"value": b"v"}], **sasl("admin"))
    broker.start()
    until(lambda: "password is wrong" in json.dumps(mirror.describe()), "the error")
    mirror.ctl("update", *file(text + jaas("bob", "SCRAM-SHA-256", "new")))
    until(lambda: read(broker.bootstrap, topic), "the record")


def test_a_copied_allow_keeps_the_denials_that_limit_it(secured_oxbow, new_broker, file, topic):
    here, everyone = Destination(new_broker), acl("*", "READ", "topic", "*")
    denial = acl("O=Example,CN=a\\,b,C=DE", "READ", "topic", "not-mirrored", permission_type=DENY)
    text = "security.protocol=SASL_PLAINTEXT\n" + jaas("admin")
    with secured_oxbow.connect("admin") as source, here.connect("admin") as operator:
        source.create_topic(topic)
        source.set_acls(everyone, denial)
        here.mirrors("create", "a", "--bootstrap-servers", secured_oxbow.bootstrap, *file(text))
        here.mirrors("add", "a", "--topics", topic)
        until(lambda: operator.has_acls(everyone, denial, denial | {"principal": "User:a,b"}), "the copies")
        acls = "--token", token("admin"), "acls"
        assert new_broker.ctl(*acls, "list").stdout.count(" a\n") == 3
        assert "a mirror restores" in new_broker.ctl(*acls, "delete", "--all", "--yes").stderr
        until(lambda: len(operator.acls()) == 3, "the next copies")
        source.delete_acls(permission_type=DENY)
        until(lambda: operator.has_acls(everyone), "the deletion")


def test_mirrors_copy_acls_and_delete_only_their_own(secured, admin, new_broker, file, topic):
    """Scenarios 53 and 58."""
    here, topics = Destination(new_broker), {name: f"{topic}-{name}" for name in "ab"}
    access = *reader("*"), acl("bob", "DESCRIBE", "cluster")
    on_a, on_b, unrelated = (acl("alice", "WRITE", "topic", name) for name in (*topics.values(), "unrelated"))
    shared = acl("alice", "READ", "topic", topic, resource_pattern_type=PREFIXED)
    group, local = acl("alice", "READ", "group", "g"), acl("alice", "DESCRIBE", "cluster")
    admin.set_acls(*access, on_a, on_b, unrelated, shared, group, acl("alice", "ALTER", "cluster"))
    text = "security.protocol=SASL_PLAINTEXT\nmirror.acl.include=*;*;*;*;User:alice\n" + jaas("bob")
    text = "mirror.groups.exclude=.*\n" + text  # bob can list the groups of other tests, but not read them
    with here.connect("admin") as operator, here.connect("alice") as alice:
        operator.set_acls(local, group)
        for name in topics:
            admin.create_topic(topics[name])
            here.mirrors("create", name, "--bootstrap-servers", secured.bootstrap, *file(text))
            here.mirrors("add", name, "--topics", topics[name], "--wait")
        until(lambda: operator.has_acls(local, group, on_a, on_b, shared), "the copies")
        described = alice.call("DescribeMirrors", 0, include_authorized_operations=True).mirrors
        assert [mirror.authorized_operations for mirror in described] == [1 << Operation.DESCRIBE] * 2
        with here.connect("nobody") as nobody:
            assert nobody.call("DescribeMirrors", 0).mirrors == []

        here.mirrors("remove", "b", "--all-topics", "--wait")
        admin.delete_acls(resource_name_filter="kafka-cluster")
        admin.delete_acls(principal_filter="User:alice")
        assert "DESCRIBE on the source cluster" in here.wait_for_acl_sync("a")["error"]
        assert operator.has_acls(local, group, on_a, on_b, shared)
        admin.call("CreateAcls", 3, creations=access)
        until(lambda: operator.has_acls(local, group, on_b, shared), "the deletion of only what mirror a copied")


def test_mirrors_copy_acls_that_miss_and_warn_of_them(secured, admin, new_broker, file, topic):
    here = Destination(new_broker, "proxyRoles=proxy")
    denial = acl("alice", "WRITE", "topic", topic, permission_type=DENY)
    mistake = ALLOW if isinstance(secured, SecuredOxbow) else DENY  # Oxbow refuses to create such a DENY
    missing = {
        "User:NAME": denial | {"principal": "Group:ops", "permission_type": mistake},
        "name each user": denial | {"principal": "User:ali*"},
    }
    acls = *missing.values(), denial | {"principal": "User:CN=alice,O=Example"}
    admin.create_topic(topic)
    admin.set_acls(*acls)
    text = "security.protocol=SASL_PLAINTEXT\nmirror.groups.exclude=.*\n" + jaas("admin")
    here.mirrors("create", "m", "--bootstrap-servers", secured.bootstrap, *file(text))
    here.mirrors("add", "m", "--topics", topic, "--wait")
    report = here.wait_for_acl_sync("m")
    with here.connect("admin") as operator:
        assert operator.has_acls(*acls, denial)
    described, logged = here.mirrors("describe", "m"), new_broker.events("kafka.acl.doubtful")
    for remedy, each in missing.items():
        for lines in (described.splitlines(), logged):
            assert sum(each["principal"] in line and remedy in line for line in lines) == 1
    assert len(report["notes"]) == len(logged) == len(missing)
    admin.set_acls(denial)
    assert here.wait_for_acl_sync("m")["notes"] == {}
