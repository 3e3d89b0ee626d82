"""Setting and reading client quotas with raw requests. An entity is a dict of names by type; None is the default."""

import contextlib
import functools
import struct
from collections.abc import Iterator
from typing import Any

from protocol import Connection, Error, varint
from transactor import crc32c
from waiting import wait_for

PRODUCE, FETCH = "producer_byte_rate", "consumer_byte_rate"
TIME, MUTATION = "request_percentage", "controller_mutation_rate"
Entity = dict[str, str | None]


def entry(entity: Entity, **values: float | None) -> dict[str, Any]:
    """A value of None removes its key."""
    return {
        "entity": [{"entity_type": kind, "entity_name": name} for kind, name in entity.items()],
        "ops": [{"key": key, "value": value or 0, "remove": value is None} for key, value in values.items()],
    }


def alter(connection: Connection, *entries: dict[str, Any], **fields: Any) -> list[Any]:
    return connection.call("AlterClientQuotas", 1, entries=entries, **fields).entries


def describe(connection: Connection, *components: tuple[str, int, str | None], strict: bool = False) -> Any:
    filters = [{"entity_type": kind, "match_type": how, "match": name} for kind, how, name in components]
    return connection.call("DescribeClientQuotas", 1, components=filters, strict=strict)


def listed(response: Any) -> list[tuple[Entity, dict[str, float]]]:
    assert response.error_code == Error.NONE, response
    return [
        ({part.entity_type: part.entity_name for part in found.entity}, {v.key: v.value for v in found.values})
        for found in response.entries
    ]


def values_of(connection: Connection, entity: Entity) -> dict[str, float]:
    return next((values for found, values in listed(describe(connection)) if found == entity), {})


def set_quota(connection: Connection, entity: Entity, **values: float | None) -> None:
    """Returns when the broker shows the values: Kafka answers earlier."""
    (result,) = alter(connection, entry(entity, **values))
    assert result.error_code == Error.NONE, result
    wait_for(lambda: all(values_of(connection, entity).get(k) == v for k, v in values.items()), "the quota", 60)


@contextlib.contextmanager
def quota(connection: Connection, entity: Entity, **values: float) -> Iterator[None]:
    set_quota(connection, entity, **values)
    try:
        yield
    finally:
        set_quota(connection, entity, **dict.fromkeys(values))


@functools.cache
def batch_of(size: int) -> bytes:
    """A batch with one value of this size."""
    record = bytes([0, 0, 0, 1]) + varint(2 * size) + bytes(size + 1)
    body = struct.pack(">hiqqqhii", 0, 0, -1, -1, -1, -1, -1, 1) + varint(2 * len(record)) + record
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, crc32c(body)) + body


def produce(connection: Connection, topic: str, size: int = 50, version: int = 9) -> Any:
    data = [{"name": topic, "partition_data": [{"records": batch_of(size)}]}]
    return connection.call("Produce", version, acks=-1, timeout_ms=60000, topic_data=data)


def produce_is_throttled(connection, topic):
    return produce(connection, topic).throttle_time_ms > 0


def fetch_is_throttled(connection, topic):
    topics = [{"topic": topic, "partitions": [{"partition_max_bytes": 1000}]}]
    return any(connection.call("Fetch", 12, topics=topics).throttle_time_ms > 0 for _ in range(2))


def metadata_is_throttled(connection, topic):
    return connection.call("Metadata", 12, topics=[{"name": topic}]).throttle_time_ms > 0


def growth_is_throttled(connection, topic):
    request = {"topics": [{"name": topic, "count": 20, "assignments": None}], "validate_only": True}
    return connection.call("CreatePartitions", 2, **request).throttle_time_ms > 0
