"""A running broker or peer, and the clients with which cases call it. Every call checks that it has succeeded."""

import contextlib
import functools
import itertools
import json
import re
import shlex
import string
import subprocess
import time
import urllib.parse
from collections.abc import Callable, Iterable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import rawpulsar
from protocol import Connection, Error
from rest import JSON, Answer, request
from transactor import RETRIABLE
from waiting import wait_for

from . import entries

PATIENCE = 600  # seconds
WINDOW = 200  # requests in flight
NOT_YET = RETRIABLE | {Error.LEADER_NOT_AVAILABLE, Error.UNKNOWN_TOPIC_OR_PARTITION, Error.OFFSET_NOT_AVAILABLE}
# The scenes name their objects as the examples in spec/commands do.
NAMES = {
    "domain": "persistent",
    "tenant": "public",
    "namespace": "default",
    "topic": "orders",
    "subscription": "audit",
    "subName": "audit",
    "cluster": "standalone",
    "group": "billing",
    "mirror": "old",
    "name": "default",
}


def until[T](condition: Callable[[], T], what: str) -> T:
    return wait_for(condition, what, PATIENCE, 0.1)


def errors(value: object) -> set[int]:
    """The error codes at all depths of a Kafka response."""
    if isinstance(value, list):
        return set().union(*map(errors, value))
    if not isinstance(value, SimpleNamespace):
        return set()
    own = {code for name, code in vars(value).items() if name.endswith("error_code") and code}
    return own.union(*(errors(member) for member in vars(value).values() if isinstance(member, list)))


class Session(contextlib.ExitStack):
    """`n` is the scene's size, and `i` the round of the running case. Cases leave what others need in `values`.

    Kafka's and Pulsar's clients use the first of the `brokers`, which is `server`. REST, oxbowctl and the console use
    the last, which is `front`.
    """

    def __init__(self, brokers: list[Any], n: int, folder: Path, show: Callable[..., object]) -> None:
        super().__init__()
        self.brokers, self.server, self.front = brokers, brokers[0], brokers[-1]
        self.n, self.i, self.folder, self.show = n, 0, folder, show
        self.headers = getattr(self.server, "headers", {})
        self.token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        self.values: dict[str, Any] = NAMES | {"n": n, "half": n // 2, "folder": folder}
        if hasattr(self.server, "web_url"):
            self.values["broker"] = self.server.web_url.removeprefix("http://")
            self.values["front"] = self.front.web_url.removeprefix("http://")
        self.ids = itertools.count(1)

    def fill(self, text: str) -> str:
        return string.Template(text).substitute(self.values, i=self.i, now=int(time.time() * 1000))

    def names(self, prefix: str) -> list[str]:
        return [f"{prefix}-{number:06}" for number in range(self.n)]

    def rest(self, method: str, path: str, body: object = "") -> Answer:
        """A body that is no string is sent as JSON."""
        url = self.front.web_url + self.fill(re.sub(r"\{(\w+)\}", r"${\1}", entries.whole(path)))
        text = self.fill(body) if isinstance(body, str) else json.dumps(body)
        return request(method, url, text or None, self.headers | (JSON if text else {}), timeout=PATIENCE).ok()

    def internal(self, name: str, **args: object) -> None:
        """Sends a request as another broker would. Its status is 200 even if it fails."""
        answer = self.rest("POST", f"brokers/internal/{name}", args).json()
        assert answer["error"] == "OK", answer

    def hand_over(self, *bundles: str) -> None:
        """Transfers bundles of public/default, by default every second, to the front of a pair."""
        boundaries = self.rest("GET", "{namespace}/bundles").json()["boundaries"]
        self.rest("DELETE", "ownership/brokers/$front/drain")
        for bundle in bundles or list(map("_".join, itertools.pairwise(boundaries)))[::2]:
            self.rest("PUT", f"{{namespace}}/{bundle}/unload?destinationBroker=$front")

    def local_group(self, prefix: str) -> str:
        """The name of a group whose coordinator is `server`."""
        found = self.kafka("FindCoordinator", 4, coordinator_keys=[f"{prefix}-{i}" for i in range(20)]).coordinators
        return next(each.key for each in found if self.server.bootstrap.endswith(f":{each.port}"))

    def ctl(self, command: str, **options: Any) -> str:
        words = shlex.split(self.fill(command.replace("127.0.0.1:8080", "$broker")))[1:]
        return self.front.ctl(*words, **{"cwd": self.folder, "timeout": PATIENCE} | options).stdout

    def kcat(self, words: str, stdin: bytes = b"") -> bytes:
        command = ["kcat", "-q", "-b", self.server.bootstrap, *shlex.split(self.fill(words))]
        return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, check=True, timeout=PATIENCE).stdout

    def console(self, target: str, text: str) -> None:
        view, _, query = self.fill(target).partition("?")
        self.show(self, view, dict(urllib.parse.parse_qsl(query)), self.fill(text))

    def connect_kafka(self, user: str = "", password: str = "") -> Connection:
        """With logins, it is the superuser by default."""
        connection = Connection(self.server.bootstrap)
        connection.settimeout(PATIENCE)
        if self.token:
            login = f"\0{user or 'root'}\0{password or f'token:{self.token}'}"
            assert not connection.call("SaslHandshake", 1, mechanism="PLAIN").error_code
            assert not connection.call("SaslAuthenticate", 1, auth_bytes=login.encode()).error_code
        return connection

    @functools.cached_property
    def kafka_connection(self) -> Connection:
        return self.enter_context(self.connect_kafka())

    def kafka(self, api: str, version: int, /, **fields: Any) -> Any:
        return self.kafka_all(api, version, [fields])[0]

    def kafka_all(self, api: str, version: int, requests: Iterable[dict[str, Any]]) -> list[Any]:
        """Pipelines the requests. Like a client, it repeats those whose partition or coordinator is not loaded yet."""
        connection, responses = self.kafka_connection, []
        for window in itertools.batched(requests, WINDOW, strict=False):
            tickets = [connection.request(api, version, **fields) for fields in window]
            for fields, response in zip(window, [connection.response(ticket) for ticket in tickets], strict=True):
                deadline = time.monotonic() + PATIENCE / 10
                while found := errors(response):
                    why = f"{api}: {[Error(code) for code in found]} {getattr(response, 'error_message', '') or ''}"
                    assert found <= NOT_YET and time.monotonic() < deadline, why
                    time.sleep(0.05)
                    response = connection.call(api, version, **fields)
                responses.append(response)
        return responses

    def connect_pulsar(self, broker: Any = None) -> rawpulsar.Connection:
        connection = rawpulsar.Connection("127.0.0.1", (broker or self.server).port, PATIENCE)
        login = {"auth_method_name": "token", "auth_data": self.token.encode()} if self.token else {}
        assert connection.connect(**login).name == "connected"
        return connection

    @functools.cached_property
    def pulsar_connection(self) -> rawpulsar.Connection:
        return self.enter_context(self.connect_pulsar())

    def pulsar(self, command: str, /, **values: Any) -> rawpulsar.Frame:
        return self.pulsar_all(command, [values])[0]

    def pulsar_all(self, command: str, requests: Iterable[dict[str, Any]]) -> list[rawpulsar.Frame]:
        """Pipelines the commands. It skips the frames that answer none, such as messages."""
        connection, answers = self.pulsar_connection, []
        for window in itertools.batched(requests, WINDOW, strict=False):
            waiting = {next(self.ids): values for values in window}
            frames = (rawpulsar.command(command, request_id=id, **values) for id, values in waiting.items())
            connection.send_bytes(b"".join(map(rawpulsar.frame, frames)))
            found = dict.fromkeys(waiting)
            while waiting:
                answer = connection.receive()
                if waiting.pop(answer.get("request_id"), None) is not None:
                    assert not answer.error(), answer
                    found[answer["request_id"]] = answer
            answers += found.values()
        return answers
