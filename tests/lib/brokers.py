"""A broker that runs beside others. cluster.py starts them."""

import contextlib
import signal
from collections.abc import Iterator

from oxbowd import Broker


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
