"""Several oxbowd processes that form one cluster. cluster.py builds on it, and adds the stores."""

import contextlib
import signal
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from oxbowd import Broker
from rest import Answer, topic_path
from waiting import wait_for

RACES = "came first", "already owns", "Invalid bundle range"  # the balancer has just moved or split the bundle


class Member(Broker):
    """A broker of a cluster. Its REST calls may have to wait for a takeover."""

    http_seconds = 120

    @property
    def id(self) -> str:
        return f"{self.host}:{self.web_port}"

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

    def add(self) -> Member:
        """Adds a broker that is not started yet."""
        self.members.append(self.enter_context(self.new_member(self.folder / f"broker-{len(self.members)}")))
        return self.members[-1]

    def start(self, count: int, *settings: str, **options: Any) -> list[Member]:
        """Adds brokers, and waits until all running brokers know each other."""
        for _ in range(count):
            self.add().start(*self.settings, *settings, **options)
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

    def kill(self) -> None:
        for member in self.running():
            member.kill()

    def lookup(self, topic: str, suffix: str = "") -> Answer:
        answer = self.running()[0].http("GET", f"/lookup/v2/topic/{topic_path(topic)}{suffix}")
        assert answer.status == 200, answer.text
        return answer

    def owner(self, topic: str) -> Member:
        """The topic's owner. If it has none, one is assigned."""
        found = self.lookup(topic).json()
        return next(
            member for member in self.members if member.web_url in (found.get("httpUrl"), found.get("httpUrlTls"))
        )

    def bundle(self, topic: str) -> str:
        """The topic's bundle as TENANT/NAMESPACE/RANGE."""
        return "/".join([*topic_path(topic).split("/")[1:3], self.lookup(topic, "/bundle").text])

    def move(self, topic: str, destination: Member) -> None:
        """Transfers the topic's bundle, unless the destination owns it already."""

        def has_moved() -> bool:
            if self.owner(topic) is destination:
                return True
            path = f"namespaces/{self.bundle(topic)}/unload?destinationBroker={destination.id}"
            answer = self.running()[0].rest("PUT", path)
            return not any(text in answer.text for text in RACES) and bool(answer.ok())

        wait_for(has_moved, f"the transfer of {topic}", 60, 0.1)
