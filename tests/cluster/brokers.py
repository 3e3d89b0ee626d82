"""Several oxbowd processes that form one cluster."""

import contextlib
import http.client
import signal
import subprocess
import urllib.parse
from collections.abc import Callable, Iterator
from pathlib import Path

from oxbowd import BUILD, Answer, Broker, topic_path, wait_for


def request(method: str, url: str, body: str | None = None, headers: dict[str, str] | None = None) -> Answer:
    """Sends one request, without following a redirect."""
    host = urllib.parse.urlsplit(url).netloc
    with contextlib.closing(http.client.HTTPConnection(host, timeout=120)) as connection:
        connection.request(method, url.removeprefix(f"http://{host}"), body, headers or {})
        response = connection.getresponse()
        return Answer(response.status, response.headers, response.read())


class Member(Broker):
    """A broker of a cluster. Its REST calls follow redirects, with any method."""

    @property
    def id(self) -> str:
        return f"127.0.0.1:{self.web_port}"

    def http(self, method: str, path: str, body: str | None = None, headers: dict[str, str] | None = None) -> Answer:
        url = self.web_url + path
        for _ in range(10):
            answer = request(method, url, body, headers)
            if answer.status != 307:
                return answer
            url = answer.headers["Location"]
        raise AssertionError(f"too many redirects, the last to {url}")

    def must(self, method: str, path: str, body: str | None = None) -> Answer:
        """Like `rest`, for a call that must succeed."""
        answer = self.rest(method, path, body)
        assert answer.status // 100 == 2, f"{method} {path}: {answer.status} {answer.text}"
        return answer

    def ctl(self, *words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Runs oxbowctl against this broker."""
        command = [str(BUILD / "oxbowctl"), "--url", self.web_url, *words]
        return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=120)

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)


class Brokers(contextlib.ExitStack):
    """The brokers of one cluster. Leaving the context kills those that still run."""

    def __init__(self, folder: Path, *settings: str) -> None:
        super().__init__()
        self.folder, self.settings = folder, settings
        self.members: list[Member] = []
        self.new_member: Callable[[Path], Member] = Member

    def start(self, count: int, *settings: str) -> list[Member]:
        """Adds brokers, and waits until all running brokers know each other."""
        for _ in range(count):
            self.members.append(self.enter_context(self.new_member(self.folder / f"broker-{len(self.members)}")))
            self.members[-1].start(*self.settings, *settings)
        ids = {member.id for member in self.running()}
        wait_for(
            lambda: all(ids <= set(m.must("GET", "brokers").json()) for m in self.running()), "all have joined", 60
        )
        return self.members[-count:]

    def running(self) -> list[Member]:
        return [member for member in self.members if member.alive()]

    def stop(self) -> None:
        """Stops the running brokers, which must end cleanly. No broker may have failed a sanitizer or an assertion."""
        failed = [member for member in self.running() if member.stop() != 0]
        for member in self.members:
            assert member.trouble() is None, member.trouble()
        assert not failed, failed[0].log()[-4000:]

    def lookup(self, topic: str, suffix: str = "") -> Answer:
        answer = self.running()[0].http("GET", f"/lookup/v2/topic/{topic_path(topic)}{suffix}")
        assert answer.status == 200, answer.text
        return answer

    def owner(self, topic: str) -> Member:
        """The topic's owner. If it has none, one is assigned."""
        url = self.lookup(topic).json()["httpUrl"]
        return next(member for member in self.members if member.web_url == url)

    def bundle(self, topic: str) -> str:
        """The topic's bundle as TENANT/NAMESPACE/RANGE."""
        return "/".join([*topic_path(topic).split("/")[1:3], self.lookup(topic, "/bundle").text])

    def move(self, topic: str, destination: Member) -> None:
        """Transfers the topic's bundle, unless the destination owns it already."""
        if self.owner(topic) is not destination:
            self.running()[0].must("PUT", f"namespaces/{self.bundle(topic)}/unload?destinationBroker={destination.id}")
