"""A broker that has only TLS ports and requires tokens."""

import contextlib
from pathlib import Path

import pulsar
import secured
from certificates import Authority
from oxbowd import Broker
from rest import Answer, request

ROOT_TOKEN = secured.token("root")


class TlsBroker(Broker):
    """Its port attributes are those of the TLS ports. Its methods act as the superuser."""

    http_seconds = 120

    def __init__(self, folder: Path, authority: Authority) -> None:
        super().__init__(folder)
        self.authority = authority
        self.certificates = authority.broker_settings(folder.name)
        self.login = ("--tls-trust-cert-path", authority.certificate, "--token", ROOT_TOKEN)
        self.kafka_options = {
            "security_protocol": "SASL_SSL",
            "ssl_ca_location": str(authority.certificate),
            "sasl_mechanism": "PLAIN",
            "sasl_username": "root",
            "sasl_password": f"token:{ROOT_TOKEN}",
        }

    @property
    def url(self) -> str:
        return f"pulsar+ssl://localhost:{self.port}"

    @property
    def web_url(self) -> str:
        return f"https://localhost:{self.web_port}"

    def command(self, *settings: str) -> list[str]:
        own = secured.settings(
            advertisedAddress="localhost",
            brokerServicePort="",
            webServicePort="",
            brokerServicePortTls=self.port,
            webServicePortTls=self.web_port,
            kafkaServicePortTls=self.kafka_port,
            **self.certificates,
            **secured.BROKER_LOGIN,
        )
        options = [f"--set={pair}" for pair in (*own, *settings)]
        return [str(self.build / "oxbowd"), "--data", str(self.data), *options]

    def http(self, method: str, path: str, body: str | None = None, headers: dict[str, str] | None = None) -> Answer:
        """Follows redirects, which must stay on HTTPS."""
        headers = {"Authorization": f"Bearer {ROOT_TOKEN}"} | (headers or {})
        tls = self.authority.client_context()
        return request(method, self.web_url + path, body, headers, timeout=self.http_seconds, tls=tls)

    def client(self, url: str | None = None) -> contextlib.closing[pulsar.Client]:
        client = pulsar.Client(
            url or self.url,
            authentication=pulsar.AuthenticationToken(ROOT_TOKEN),
            tls_trust_certs_file_path=str(self.authority.certificate),
            tls_validate_hostname=True,
            logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error),
        )
        return contextlib.closing(client)
