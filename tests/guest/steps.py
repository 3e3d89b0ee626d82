"""A relay between a guest and ZooKeeper, with which a test acts at an exact step of a move."""

from collections.abc import Callable
from concurrent.futures import Future

from link import Link, Tap
from sites import SECONDS, PulsarCluster

# What the guest's request contains at each step.
MARKS = {
    "Assigning": b'"Assigning"',  # modular manager: the bundle has passed its check, and Pulsar still serves it
    "lock": b'"nativeUrl"',  # modular manager: Pulsar has unloaded it
    "Owned": b'"Owned"',
    "Releasing": b'"Releasing"',  # a give-back begins; with the extensible manager, so does a take
    "Free": b'"Free"',
}


class Steps(Link):
    framed = True

    def __init__(self, port: int) -> None:
        self.planned: list[tuple[bytes, bytes, Callable[[], object], Future]] = []
        super().__init__(port)

    def settings(self, site: PulsarCluster, session_seconds: int = 60) -> dict[str, object]:
        """Sends a guest's requests through the relay. Its session must outlast the actions."""
        return {
            "metadataStoreUrl": f"zk:{self.address}{site.chroot}",
            "metadataStoreSessionTimeoutMillis": session_seconds * 1000,
        }

    def at(self, step: str, subject: str, action: Callable[[], object]) -> Callable[[], object]:
        """Holds back the next write of a step for a namespace or bundle until `action` has run.

        Steps are awaited in the order of these calls. The returned function waits for the action's result.
        """
        done = Future()
        self.planned.append((MARKS[step], f"/{subject}".encode(), action, done))
        return lambda: done.result(SECONDS)

    def new_tap(self) -> Tap:
        def tap(frame: bytes, reply: bool) -> bytes:
            if not reply and self.planned and all(text in frame for text in self.planned[0][:2]):
                *_, action, done = self.planned.pop(0)
                try:
                    done.set_result(action())
                except Exception as error:
                    done.set_exception(error)
            return frame

        return tap
