"""Holds a mirror's `ready` in the middle of its check, so that a test can change the mirror meanwhile."""

import contextlib
import io
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor

from cutover import GatedLink
from link import Tap
from mirroring import Mirror
from oxbowd import Broker
from protocol import MESSAGES, Codec
from rest import Answer


def is_comparison(request: bytes) -> bool:
    """True for a Fetch without a session. A copy of an Oxbow source always asks for one."""
    key, version, client_id_size = (int.from_bytes(request[at : at + 2]) for at in (4, 6, 12))
    if key != MESSAGES["FetchRequest"].api_key:
        return False
    codec = Codec("FetchRequest", version)
    return codec.read(io.BytesIO(request[14 + client_id_size + codec.flexible :])).session_epoch == -1


class ComparisonLink(GatedLink):
    """Restarts an Oxbow broker behind itself. Only comparisons stop at its gates, so copying continues."""

    def __init__(self, source: Broker) -> None:
        super().__init__(source.kafka_port)
        source.stop()
        source.start(*source.settings, f"kafkaAdvertisedAddress={self.bootstrap}")

    def new_tap(self) -> Tap:
        gated = super().new_tap()
        return lambda frame, reply: gated(frame, reply) if not reply and is_comparison(frame) else frame

    @contextlib.contextmanager
    def hold_ready(self, mirror: Mirror) -> Iterator[Future[Answer]]:
        """Starts `ready`, and holds it while it compares the last batches. It has then read both ends once."""
        with ThreadPoolExecutor() as pool, self.hold("Fetch") as gate:
            answer = pool.submit(mirror.rest, "GET", "/ready?watchSeconds=0")
            gate.wait()
            yield answer
            assert not answer.done(), "the check was not held"
