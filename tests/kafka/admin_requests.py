"""Raw requests that create, grow and delete topics, and that read and change configs."""

TOPIC, BROKER = 2, 4
SET, DELETE, APPEND, SUBTRACT = range(4)
COMPACTED = {"cleanup.policy": "compact", "segment.ms": 100, "min.cleanable.dirty.ratio": 0, "delete.retention.ms": 100}


def new(name, **fields):
    return {"name": name, "num_partitions": 1, "replication_factor": 1} | fields


def with_config(name, value):
    return {"configs": [{"name": name, "value": value}]}


def assigned(*replicas, first=0):
    assignments = [{"partition_index": i, "broker_ids": ids} for i, ids in enumerate(replicas, first)]
    return {"num_partitions": -1, "replication_factor": -1, "assignments": assignments}


def describe(connection, name, kind=TOPIC, keys=None, **options):
    resource = {"resource_type": kind, "resource_name": name, "configuration_keys": keys}
    return connection.call("DescribeConfigs", 4, resources=[resource], **options).results[0]


def overrides(connection, name):
    return {config.name: config.value for config in describe(connection, name).configs if config.config_source == 1}


def alter(connection, name, *edits, kind=TOPIC, **options):
    configs = [{"config_operation": operation, "name": key, "value": value} for operation, key, value in edits]
    resource = {"resource_type": kind, "resource_name": name, "configs": configs}
    return connection.call("IncrementalAlterConfigs", 1, resources=[resource], **options).responses[0]


def delete(connection, **topic):
    return connection.call("DeleteTopics", 6, topics=[topic], timeout_ms=60000).responses[0]


def grow(connection, name, count, assignments=None, **options):
    wanted = {"name": name, "count": count, "assignments": assignments}
    return connection.call("CreatePartitions", 3, topics=[wanted], timeout_ms=60000, **options).results[0].error_code
