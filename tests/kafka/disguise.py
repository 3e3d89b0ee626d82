"""A proxy in front of one Kafka broker that records the requests, and edits the answers to imitate another product."""

import io
import struct
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

from link import Link, Tap
from ports import HOST
from protocol import MESSAGES, Codec

APIS = {m.api_key: name.removesuffix("Request") for name, m in MESSAGES.items() if name.endswith("Request")}
TOPIC, BROKER = 2, 4


def plain(value: Any) -> Any:
    if isinstance(value, SimpleNamespace):
        return {key: plain(member) for key, member in vars(value).items()}
    return [plain(item) for item in value] if isinstance(value, list) else value


class Disguise(Link):
    framed = True

    def __init__(self, address: str) -> None:
        self.real_port = int(address.rpartition(":")[2])
        self.requests: list[tuple[str, int, bytes]] = []  # the API, its version, and the frame
        self.edits: dict[str, Callable[[Any], object]] = {}  # by API: changes a response in place
        super().__init__(self.real_port)

    def offer(self, **highest: int | None) -> None:
        """Lowers the highest versions of APIs. None takes an API away."""

        def edit(response: Any) -> None:
            for api in response.api_keys:
                api.max_version = highest.get(APIS.get(api.api_key, ""), api.max_version)
            response.api_keys = [api for api in response.api_keys if api.max_version is not None]

        self.edits["ApiVersions"] = edit

    def report(self, resource: int, configs: dict[str, str | None]) -> None:
        """Replaces the values of configs of all topics or brokers."""

        def edit(response: Any) -> None:
            for config in (
                c for result in response.results if result.resource_type == resource for c in result.configs
            ):
                config.value = configs.get(config.name, config.value)

        self.edits["DescribeConfigs"] = edit

    def as_redpanda(self) -> Disguise:
        """What Redpanda's source code shows: older APIs, no markers, and tombstones that stay for ever."""
        self.offer(
            WriteTxnMarkers=None, DescribeCluster=None, ConsumerGroupDescribe=None, Fetch=11, Metadata=8, ListGroups=4
        )
        self.report(TOPIC, {"delete.retention.ms": "-1"})
        self.edits["Metadata"] = lambda response: setattr(response, "cluster_id", f"redpanda.{response.cluster_id}")
        return self

    def bodies(self, api: str) -> list[Any]:
        """The requests of an API so far."""
        found = []
        for _, version, frame in (request for request in self.requests if request[0] == api):
            codec = Codec(f"{api}Request", version)
            found.append(codec.read(io.BytesIO(frame[14 + int.from_bytes(frame[12:14]) + codec.flexible :])))
        return found

    def edited(self, frame: bytes, api: str, version: int) -> bytes:
        frame = frame.replace(*(HOST.encode() + port.to_bytes(4) for port in (self.real_port, self.port)))
        if not (edit := self.edits.get(api)):
            return frame
        codec = Codec(f"{api}Response", version)
        start = 8 + (codec.flexible and api != "ApiVersions")
        edit(response := codec.read(io.BytesIO(frame[start:])))
        body = frame[4:start] + codec.write(plain(response))
        return len(body).to_bytes(4) + body

    def new_tap(self) -> Tap:
        pending = {}  # by correlation id

        def tap(frame: bytes, reply: bool) -> bytes:
            if reply:
                return self.edited(frame, *pending.pop(frame[4:8]))
            key, version = struct.unpack_from(">hh", frame, 4)
            pending[frame[8:12]] = APIS[key], version
            self.requests.append((APIS[key], version, frame))
            return frame

        return tap
