"""TLS and logins: the settings of a broker, and those of each client. Tokens are made independently of the product."""

import base64
import contextlib
import dataclasses
import hmac
import json
from typing import Any

import pulsar
from certificates import Authority

SECRET, SUPERUSER = b"a secret that only the tests use", "root"
LOGINS = {
    "authenticationEnabled": "true",
    "authenticationProviders": "org.apache.pulsar.broker.authentication.AuthenticationProviderToken",
    "tokenSecretKey": "data:;base64," + base64.b64encode(SECRET).decode(),
    "authorizationEnabled": "true",
    "superUserRoles": SUPERUSER,
}


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def token(role: object, key: bytes = SECRET, algorithm: str = "HS256", **claims: object) -> str:
    """A token whose signature is HMAC-SHA256, whichever algorithm it names."""
    signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": algorithm}, {"sub": role, **claims}))
    return f"{signed}.{encode(hmac.digest(key, signed.encode(), 'sha256'))}"


@dataclasses.dataclass(frozen=True)
class Access:
    """How a client connects: with TLS if it has an authority, and with a token if it has a user."""

    authority: Authority | None = None
    user: str | None = None
    bootstrap: str = ""
    url: str = ""
    listener: str | None = None  # Pulsar's

    @property
    def protocol(self) -> str:
        return ("SASL_" if self.user else "") + ("SSL" if self.authority else "PLAINTEXT")

    @property
    def kafka_options(self) -> dict[str, str]:
        """For the functions of records.py, and for KafkaLoad."""
        trust = {"ssl_ca_location": str(self.authority.certificate)} if self.authority else {}
        login = {"sasl_mechanism": "PLAIN", "sasl_username": self.user, "sasl_password": f"token:{token(self.user)}"}
        return {"security_protocol": self.protocol} | trust | (login if self.user else {})

    @property
    def java_properties(self) -> dict[str, str]:
        """For Kafka's Java clients, and for a mirror of this cluster."""
        found = {"security.protocol": self.protocol}
        if self.authority:
            found |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(self.authority.certificate)}
        if self.user:
            module = "org.apache.kafka.common.security.plain.PlainLoginModule"
            login = f'{module} required username="{self.user}" password="token:{token(self.user)}";'
            found |= {"sasl.mechanism": "PLAIN", "sasl.jaas.config": login}
        return found

    @property
    def ctl_options(self) -> tuple[object, ...]:
        trust = ("--tls-trust-cert-path", self.authority.certificate) if self.authority else ()
        return *trust, *(("--token", token(self.user)) if self.user else ())

    def new_pulsar(self, url: str | None = None, **options: Any) -> pulsar.Client:
        if self.authority:
            options |= {"tls_trust_certs_file_path": str(self.authority.certificate), "tls_validate_hostname": True}
        if self.user:
            options["authentication"] = pulsar.AuthenticationToken(token(self.user))
        logger = pulsar.ConsoleLogger(pulsar.LoggerLevel.Error)
        return pulsar.Client(url or self.url, logger=logger, listener_name=self.listener, **options)

    def pulsar(self, url: str | None = None, **options: Any) -> contextlib.closing[pulsar.Client]:
        return contextlib.closing(self.new_pulsar(url, **options))


def connect(server: Any) -> contextlib.closing[pulsar.Client]:
    """A Pulsar client without TLS or a login."""
    return Access().pulsar(server.url)
