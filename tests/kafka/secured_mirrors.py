"""Mirrors whose source or destination requires a login, and the ACLs that they need."""

import json

from cutover import Cutover
from kafka_security import Client, SecuredOxbow, acl, jaas
from mirroring import until
from secured import Caller, token


class Destination(SecuredOxbow):
    def mirrors(self, *words):
        return self.broker.ctl("--token", token("admin"), "mirrors", *words).stdout

    def wait_for_acl_sync(self, mirror):
        """Returns the report of a run that began after this call."""
        reports = {}

        def third():
            report = json.loads(self.rest("GET", f"mirrors/{mirror}")).get("acls", {})
            reports[report.get("at")] = report
            return len(reports) > 2 and report

        return until(third, "two runs")


def reader(topic):
    return acl("bob", "READ", "topic", topic), acl("bob", "DESCRIBE_CONFIGS", "topic", topic)


def tls(protocol, authority):
    return f"security.protocol={protocol}\nssl.truststore.location={authority.certificate}\n"


class SecuredCutover(Cutover):
    def rest(self, method, path="", body=None):
        return Caller(self.broker, token("admin")).call(method, f"mirrors/{self.name}{path}", body)


def mirror_as_bob(mirror, kafka, source):
    """Mirrors the topic with a login at the source, and returns the copy."""
    file = mirror.broker.folder / "client.properties"
    file.write_text(f"security.protocol=SASL_PLAINTEXT\n{jaas('bob')}mirror.metadata.refresh.interval.ms=100\n")
    mirror.ctl("create", "--bootstrap-servers", kafka.sasl, "--config-file", file)
    return mirror.add(source)


def grant(source, **operations):
    """Adds ACLs at the source. The tests' own anonymous connections keep their access."""
    granted = (operations | {"ANONYMOUS": "ALL"}).items()
    wanted = [acl(user, operation, "topic", source.name) for user, words in granted for operation in words.split()]
    with Client(source.bootstrap) as client:
        client.call("CreateAcls", 3, creations=wanted)
        until(lambda: all(each in client.acls() for each in wanted), "the ACLs")
