"""HTTP requests to Oxbow, Pulsar and other servers of a test. They never go through a proxy."""

import contextlib
import dataclasses
import http.client
import json
import ssl
import urllib.parse
from collections.abc import Mapping
from typing import Any, Self

JSON = {"Content-Type": "application/json"}
REDIRECTS = (301, 302, 307)
REDIRECTS_MAX = 10


@dataclasses.dataclass
class Answer:
    """A response of any status."""

    asked: str  # the method and URL
    status: int
    headers: http.client.HTTPMessage
    body: bytes = dataclasses.field(repr=False)

    @property
    def text(self) -> str:
        return self.body.decode()

    def json(self) -> Any:
        return json.loads(self.text)

    def reason(self) -> str:
        return self.json()["reason"]

    def ok(self) -> Self:
        """Asserts a status of 2xx."""
        assert self.status // 100 == 2, f"{self.asked}: {self.status} {self.text}"
        return self


def connect(url: str, timeout: float, tls: ssl.SSLContext | None = None) -> http.client.HTTPConnection:
    """A connection to the URL's server. The URL must be HTTPS if `tls` is given, and HTTP otherwise."""
    parts = urllib.parse.urlsplit(url)
    assert parts.scheme == ("https" if tls else "http"), url
    if tls:
        return http.client.HTTPSConnection(parts.netloc, timeout=timeout, context=tls)
    return http.client.HTTPConnection(parts.netloc, timeout=timeout)


def request(
    method: str,
    url: str,
    body: str | bytes | None = None,
    headers: Mapping[str, str] | None = None,
    *,
    follow: bool = True,
    timeout: float = 120,
    tls: ssl.SSLContext | None = None,
) -> Answer:
    """Sends a request on a new connection. A redirect is followed with the same method, body and headers."""
    data = body.encode() if isinstance(body, str) else body
    for _ in range(REDIRECTS_MAX):
        with contextlib.closing(connect(url, timeout, tls)) as connection:
            connection.request(method, "/" + url.split("/", 3)[3], data, headers or {})
            response = connection.getresponse()
            answer = Answer(f"{method} {url}", response.status, response.headers, response.read())
        if not follow or answer.status not in REDIRECTS:
            return answer
        location = answer.headers["Location"]
        url = location if "://" in location else urllib.parse.urljoin(url, location)
    raise http.client.HTTPException(f"too many redirects, the last to {url}")


def topic_path(topic: str) -> str:
    """The REST path of a topic. A short name is in persistent://public/default."""
    domain, _, rest = topic.partition("://") if "://" in topic else ("persistent", "", f"public/default/{topic}")
    tenant, namespace, local = rest.split("/", 2)
    return "/".join((domain, tenant, namespace, urllib.parse.quote(local, safe="")))
