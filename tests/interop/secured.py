"""A broker that requires tokens, and callers with a role. The tokens are made here, independently of the product."""

import base64
import hmac
import json
from typing import Protocol

from rawpulsar import Connection
from rest import JSON, Answer, request

SECRET = b"a secret that only the tests use"
SETTINGS = {
    "authenticationEnabled": "true",
    "authenticationProviders": "org.apache.pulsar.broker.authentication.AuthenticationProviderToken",
    "tokenSecretKey": "data:;base64," + base64.b64encode(SECRET).decode(),
    "authorizationEnabled": "true",
    "superUserRoles": "root",
}


class Server(Protocol):
    port: int
    web_port: int


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def token(role: object, key: bytes = SECRET, algorithm: str = "HS256", **claims: object) -> str:
    """A token whose signature is HMAC-SHA256, whichever algorithm it names."""
    signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": algorithm}, {"sub": role, **claims}))
    return f"{signed}.{encode(hmac.digest(key, signed.encode(), 'sha256'))}"


BROKER_LOGIN = {
    "brokerClientAuthenticationPlugin": "org.apache.pulsar.client.impl.auth.AuthenticationToken",
    "brokerClientAuthenticationParameters": "token:" + token("root"),
}


def settings(**more: object) -> list[str]:
    return [f"{name}={value}" for name, value in (SETTINGS | more).items()]


class Caller:
    """Uses the HTTP and Pulsar ports of Oxbow or Pulsar with a token, or without credentials."""

    def __init__(self, server: Server, jwt: str | None = None) -> None:
        self.server = server
        self.headers = JSON | ({"Authorization": f"Bearer {jwt}"} if jwt else {})
        self.credentials = {"auth_method_name": "token", "auth_data": jwt.encode()} if jwt else {}

    def call(self, method: str, path: str, body: object = None) -> Answer:
        """Follows redirects. A relative path is below /admin/v2."""
        path = path if path.startswith("/") else f"/admin/v2/{path}"
        url = f"http://127.0.0.1:{self.server.web_port}{path}"
        return request(method, url, None if body is None else json.dumps(body), self.headers, timeout=60)

    def must(self, method: str, path: str, body: object = None) -> Answer:
        return self.call(method, path, body).ok()

    def open(self) -> Connection:
        return Connection("127.0.0.1", self.server.port, timeout=30)

    def connect(self, **fields: object) -> Connection:
        connection = self.open()
        answer = connection.connect(**self.credentials, **fields)
        assert answer.name == "connected", answer
        return connection

    def refusal(self, **fields: object) -> str:
        """Why the Pulsar port refuses the login."""
        with self.open() as connection:
            answer = connection.connect(**self.credentials, **fields)
            assert answer.error() == "AuthenticationError", answer
            assert connection.closed(30)
            return answer["message"]
