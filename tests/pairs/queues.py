"""A share group on one copy of a topic. It uses raw requests, because a client would fetch released records again."""

import contextlib

import records
from group_requests import set_configs
from protocol import Connection, Error
from share_requests import Queue
from topics import until


class ExistingQueue(Queue):
    """The group has the name of the topic, which exists already."""

    def __init__(self, copy):
        contextlib.ExitStack.__init__(self)
        self.server, self.name, self.partitions = copy.cluster, copy.name, 1
        self.admin = self.enter_context(Connection(self.server.bootstrap))
        self.topic_id = self.admin.metadata(self.name).topic_id

    def configure(self):
        configs = {"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed"}
        set_configs(self.admin, self.name, configs)

    def progress(self):
        """The start offset and the lag, in a list that is empty if the group has no state."""
        self.admin.call("FindCoordinator", 3, key=self.name)
        response = self.admin.call("DescribeShareGroupOffsets", 1, groups=[{"group_id": self.name, "topics": None}])
        partitions = (partition for topic in response.groups[0].topics for partition in topic.partitions)
        return [(partition.start_offset, partition.lag) for partition in partitions if not partition.error_code]

    def take_all(self, member, finished):
        """Takes what a consumer can read, except the finished offsets. Returns the delivery counts and the batches."""
        counts, batches = {}, bytearray()

        def has_all():
            while partitions := [partition for partition in member.poll() if partition.acquired_records]:
                batches.extend(partitions[0].records)
                for run in partitions[0].acquired_records:
                    offsets = range(run.first_offset, run.last_offset + 1)
                    assert counts.keys().isdisjoint(offsets) and partitions[0].error_code == Error.NONE
                    counts.update(dict.fromkeys(offsets, run.delivery_count))
            readable = records.read(self.server.bootstrap, self.name, auto_offset_reset="earliest")
            wanted = [each for each in readable if each.offset() not in finished]
            return all(each.offset() in counts and (each.value() or b"") in batches for each in wanted)

        until(has_all, f"the deliveries of {self.name} in {self.server.name}")
        return counts, batches
