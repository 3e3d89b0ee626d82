"""A broker that has only TLS ports and requires tokens."""

import contextlib
import http.client
import subprocess
import urllib.parse
from pathlib import Path

import pulsar
import secured
from certificates import Authority
from oxbowd import BUILD, Answer, Broker

ROOT_TOKEN = secured.token("root")


def run(program: str, *words: object, stdin: str = "") -> subprocess.CompletedProcess[str]:
    command = [str(word) for word in (BUILD / program, *words)]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=120)


class TlsBroker(Broker):
    """Its port attributes are those of the TLS ports. Its methods act as the superuser."""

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
        return [str(BUILD / "oxbowd"), "--data", str(self.data), *(f"--set={pair}" for pair in (*own, *settings))]

    def http(self, method: str, path: str, body: str | None = None, headers: dict[str, str] | None = None) -> Answer:
        """Follows redirects, which must stay on HTTPS."""
        headers = {"Authorization": f"Bearer {ROOT_TOKEN}"} | (headers or {})
        url = self.web_url + path
        for _ in range(10):
            assert url.startswith("https://"), url
            host = urllib.parse.urlsplit(url).netloc
            connection = http.client.HTTPSConnection(host, timeout=120, context=self.authority.client_context())
            with contextlib.closing(connection):
                connection.request(method, url.removeprefix(f"https://{host}"), body, headers)
                response = connection.getresponse()
                if response.status != 307:
                    return Answer(response.status, response.headers, response.read())
                url = response.headers["Location"]
        raise AssertionError(f"too many redirects, the last to {url}")

    def ctl(self, *words: object, stdin: str = "") -> subprocess.CompletedProcess[str]:
        return run("oxbowctl", "--url", self.web_url, *self.login, *words, stdin=stdin)

    def client(self, url: str | None = None) -> contextlib.closing[pulsar.Client]:
        client = pulsar.Client(
            url or self.url,
            authentication=pulsar.AuthenticationToken(ROOT_TOKEN),
            tls_trust_certs_file_path=str(self.authority.certificate),
            tls_validate_hostname=True,
            logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error),
        )
        return contextlib.closing(client)
