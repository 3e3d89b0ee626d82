"""A broker that requires tokens, and callers with a role."""

import json
from typing import Protocol

from rawpulsar import Connection
from rest import JSON, Answer, request
from security import LOGINS as SETTINGS
from security import SECRET, encode, token  # noqa: F401 - tests import them from here


class Server(Protocol):
    port: int
    web_port: int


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
