"""A share group as stored from 0.4.0 on, with a config and with records in every delivery state."""

from mirroring import until
from release_kafka import CONFIGS
from release_pulsar import call
from share_requests import ACCEPT, ExistingQueue, Queue, make_holes

NAME = "tasks"  # of the topic and of the group
UNFINISHED = [(1, 1, 1), (3, 3, 2), (6, 9, 1)]


def fill(broker):
    with Queue(broker, NAME, topic_configs=CONFIGS, delivery_count_limit=7) as queue:
        assert make_holes(queue, queue.member()) == UNFINISHED
        call(broker, "PUT", f"persistent/public/default/{NAME}-partition-0/unload")  # ends the locks


def assert_whole(broker, resumed):
    with ExistingQueue(broker, NAME) as queue:
        assert until(queue.progress, "the state of the share group") == [(10, 0) if resumed else (1, 6)]
        resource = {"resource_type": 32, "resource_name": NAME, "configuration_keys": ["share.delivery.count.limit"]}
        assert queue.admin.call("DescribeConfigs", 2, resources=[resource]).results[0].configs[0].value == "7"


def resume(broker):
    with ExistingQueue(broker, NAME) as queue:
        queue.join(None)
        member = queue.member()
        assert member.take_up_to(9) == UNFINISHED
        assert not member.acknowledge(*((first, last, ACCEPT) for first, last, _ in UNFINISHED))
