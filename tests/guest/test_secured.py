"""Moves in a cluster that has only TLS ports, requires tokens, and advertises a second listener."""

import contextlib

import pulsar
import pytest
import secured
from certificates import Authority
from link import Link
from loads import VERIFIABLE, verified_load
from peers import Pulsar
from ports import free_port
from rest import JSON, request, topic_path
from tls_broker import ROOT_TOKEN, TlsBroker
from sites import EXTENSIBLE, SECONDS

pytestmark = pytest.mark.soak
HEADERS = JSON | {"Authorization": f"Bearer {ROOT_TOKEN}"}


def listeners(port, link):
    return {
        "advertisedListeners": f"inside:pulsar+ssl://localhost:{port},outside:pulsar+ssl://localhost:{link.port}",
        "internalListenerName": "inside",
    }


@pytest.mark.parametrize("manager", [{}, EXTENSIBLE], ids=["modular", "extensible"])
def test_moves_with_tls_tokens_and_advertised_listeners(new_site, tmp_path, monkeypatch, manager):
    authority = Authority(tmp_path / "authority")

    class TlsPulsar(Pulsar):
        def __init__(self, *arguments, **options):
            super().__init__(*arguments, **options)
            self.url, self.web_url = f"pulsar+ssl://localhost:{self.port}", f"https://localhost:{self.web_port}"
            self.settings |= {"brokerServicePort": "", "brokerServicePortTls": self.port, "webServicePort": ""}
            self.settings |= {"webServicePortTls": self.web_port, "advertisedAddress": "localhost"}
            self.settings |= authority.broker_settings("pulsar") | listeners(self.port, to_pulsar)

        def ready(self):
            return request("GET", f"{self.web_url}/admin/v2/brokers/ready", None, HEADERS, tls=site.tls).status == 200

    monkeypatch.setattr("peers.Pulsar", TlsPulsar)
    client_tls = {"brokerClientTlsEnabled": True, "brokerClientTrustCertsFilePath": authority.certificate}
    site = new_site(0, **manager, **secured.SETTINGS, **secured.BROKER_LOGIN, **client_tls)
    site.headers, site.tls = HEADERS, authority.client_context()
    site.guests.new_member = lambda folder: TlsBroker(folder, authority)
    guest = site.guests.add()
    guest.port = free_port()  # before the start, because its listeners name it
    with Link(lambda: site.pulsar.port) as to_pulsar, Link(guest.port) as to_guest:
        site.start_pulsar()
        guest.start(*site.guest_settings(kafkaServicePort="", **listeners(guest.port, to_guest)))
        namespace = site.new_namespace(**VERIFIABLE)
        site.must(site.pulsar, "POST", f"namespaces/{namespace}/permissions/app", ["produce", "consume"])
        # Pulsar gives simultaneous lookups of one bundle the same answer, whichever listener they name. So this
        # topic avoids the first two bundles, which have the load, and the bundle that the brokers themselves look up.
        quiet = set(site.bundles(namespace)[2:]) - {site.bundle(f"persistent://{namespace}/__change_events")}
        token, topic = secured.token("app"), site.topic_in(max(quiet), "outside")
        outsider = pulsar.Client(
            f"pulsar+ssl://localhost:{to_pulsar.port}",
            authentication=pulsar.AuthenticationToken(token),
            tls_trust_certs_file_path=str(authority.certificate),
            listener_name="outside",
            logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error),
        )
        login = (authority.certificate, token)
        with (
            contextlib.closing(outsider),
            verified_load(site, namespace, site.pulsar.url, ("java", "python"), *login) as load,
        ):
            producer = outsider.create_producer(topic, send_timeout_millis=SECONDS * 1000)
            producer.send(b"first")
            for move, link in ((site.take, to_guest), (site.give_back, to_pulsar)):
                move(namespace)
                before = link.reply_bytes
                load.advance()
                producer.send(b"next")
                for asked in (site.pulsar, guest):
                    answer = site.must(asked, "GET", f"/lookup/v2/topic/{topic_path(topic)}?listenerName=outside")
                    assert answer["brokerUrlTls"] == f"pulsar+ssl://localhost:{link.port}"
                assert link.reply_bytes > before
