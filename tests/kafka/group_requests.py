"""Raw group requests. Each member has a connection of its own, because a waiting JoinGroup blocks its connection."""

import contextlib
import uuid

from protocol import Codec, Connection, Error
from waiting import wait_for

GROUP = 32  # the type of resource


def alter_configs(connection, group, configs, operation=0, api="IncrementalAlterConfigs", **fields):
    edit = {} if api == "AlterConfigs" else {"config_operation": operation}
    configs = [{"name": name, "value": value} | edit for name, value in configs.items()]
    resources = [{"resource_type": GROUP, "resource_name": group, "configs": configs}]
    return connection.call(api, 1, resources=resources, **fields).responses[0].error_code


def describe_configs(connection, group, own=True):
    resources = [{"resource_type": GROUP, "resource_name": group, "configuration_keys": None}]
    (result,) = connection.call("DescribeConfigs", 4, resources=resources).results
    assert result.error_code == Error.NONE
    return {config.name: config.value for config in result.configs if config.config_source == 8 or not own}


def set_configs(connection, group, configs):
    assert alter_configs(connection, group, configs) == Error.NONE
    wait_for(lambda: configs.items() <= describe_configs(connection, group).items(), "the configs", 60)


def payload(name, **fields):
    return b"\0\1" + Codec(name, 1).write(fields)


class Group(contextlib.ExitStack):
    """A group, and a topic of the same name with four partitions."""

    def __init__(self, server, name):
        super().__init__()
        self.server, self.name = server, name
        self.admin = self.connect()
        self.topic_id = self.admin.create_topic(name, 4)
        wait_for(lambda: not self.admin.call("FindCoordinator", 3, key=name).error_code, "a coordinator", 60)
        wait_for(lambda: not self.admin.call("OffsetFetch", 7, group_id=name).error_code, "its log is loaded", 60)

    def connect(self):
        return self.enter_context(Connection(self.server.bootstrap))

    def describe(self):
        return self.admin.call("DescribeGroups", 5, groups=[self.name]).groups[0]

    def await_state(self, state, members):
        wait_for(lambda: ((g := self.describe()).group_state, len(g.members)) == (state, members), state, 60)

    def commit(self, offset, partition=0, version=9, generation=-1, metadata="", **fields):
        partitions = [{"partition_index": partition, "committed_offset": offset, "committed_metadata": metadata}]
        topics = [{"name": self.name, "topic_id": self.topic_id, "partitions": partitions}]
        fields |= {"group_id": self.name, "generation_id_or_member_epoch": generation, "topics": topics}
        return self.admin.call("OffsetCommit", version, **fields).topics[0].partitions[0].error_code

    def offsets(self):
        response = self.admin.call("OffsetFetch", 7, group_id=self.name, topics=None)
        assert response.error_code == Error.NONE
        return {p.partition_index: p.committed_offset for topic in response.topics for p in topic.partitions}


class Classic:
    def __init__(self, group, instance=None, protocols=("range",)):
        self.group, self.connection = group, group.connect()
        self.instance, self.protocols = instance, protocols
        self.id, self.generation, self.ticket = "", -1, None

    def identity(self):
        return {"group_id": self.group.name, "member_id": self.id, "group_instance_id": self.instance}

    def start_join(self, version=None, owned=(), **fields):
        """By default, a dynamic member uses a version that needs no second request for its id."""
        owned = [{"topic": self.group.name, "partitions": list(owned)}]
        metadata = payload("ConsumerProtocolSubscription", topics=[self.group.name], owned_partitions=owned)
        usual = {"session_timeout_ms": 120000, "rebalance_timeout_ms": 120000, "protocol_type": "consumer"}
        usual["protocols"] = [{"name": name, "metadata": metadata} for name in self.protocols]
        version = (9 if self.instance else 3) if version is None else version
        self.ticket = self.connection.request("JoinGroup", version, **self.identity() | usual | fields)
        return self

    def joined(self):
        response = self.connection.response(self.ticket)
        if response.error_code in (Error.NONE, Error.MEMBER_ID_REQUIRED):
            self.id, self.generation = response.member_id, response.generation_id
        return response

    def join(self, version=None, **fields):
        return self.start_join(version, **fields).joined()

    def sync(self, shares=None, version=4, **fields):
        fields["assignments"] = [{"member_id": m.id, "assignment": share} for m, share in (shares or {}).items()]
        return self.connection.call(
            "SyncGroup", version, **self.identity() | {"generation_id": self.generation} | fields
        )

    def settle(self, share=b"all"):
        """Becomes the only member of a stable group."""
        assert self.join().error_code == Error.NONE
        assert self.sync({self: share}).assignment == share
        return self

    def heartbeat(self, **fields):
        fields = self.identity() | {"generation_id": self.generation} | fields
        return self.connection.call("Heartbeat", 4, **fields).error_code

    def commit(self, offset):
        return self.group.commit(offset, generation=self.generation, **self.identity())

    def leave(self):
        return self.connection.call("LeaveGroup", 1, group_id=self.group.name, member_id=self.id).error_code


class Modern:
    """A member of a consumer group (KIP-848). `assigned` has the partitions of each topic id."""

    def __init__(self, group, **fields):
        self.group, self.id, self.epoch, self.assigned = group, uuid.uuid4().hex, 0, {}
        self.fields = {"rebalance_timeout_ms": 120000, "subscribed_topic_names": [group.name]} | fields

    @property
    def partitions(self):
        return self.assigned.get(self.group.topic_id, set())

    def heartbeat(self, **fields):
        """Reports the last assignment as owned."""
        owned = [{"topic_id": topic, "partitions": list(indexes)} for topic, indexes in self.assigned.items()]
        usual = {"group_id": self.group.name, "member_id": self.id, "member_epoch": self.epoch}
        fields = usual | {"topic_partitions": owned} | self.fields | fields
        response = self.group.admin.call("ConsumerGroupHeartbeat", 1, **fields)
        if not response.error_code:
            self.epoch = response.member_epoch
        if response.assignment:
            self.assigned = {t.topic_id: set(t.partitions) for t in response.assignment.topic_partitions}
        return response.error_code

    def await_count(self, count):
        def has_them():
            assert self.heartbeat() == Error.NONE
            return sum(map(len, self.assigned.values())) == count

        wait_for(has_them, f"{count} partitions", 60, 0.05)
        return self
