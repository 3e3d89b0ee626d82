"""Kafka clients on BookKeeper, while partitions change their owner and their bookie cluster and a broker is killed."""

from deviations import fixed_owners
from load import KafkaLoad
from protocol import Connection, Error
from share_requests import ACCEPT, Queue, make_holes
from storage_moves import move, register

PARTITION = "load-partition-0"


def test_load_survives_transfers_a_switch_and_a_kill(brokers, cluster_b):
    first, second = brokers.start(2, "metadataStoreSessionTimeoutMillis=6000")
    with KafkaLoad(f"{first.bootstrap},{second.bootstrap}", "load") as load:
        for destination in (first, second, first):
            load.advance()
            brokers.move(PARTITION, destination)
        load.advance()
        with Connection(second.bootstrap) as connection:
            response = connection.call("Produce", 10, acks=1, topic_data=[{"name": "load", "partition_data": [{}]}])
        result, (leader,) = response.responses[0].partition_responses[0], response.node_endpoints
        assert (result.error_code, f"{leader.host}:{leader.port}") == (Error.NOT_LEADER_OR_FOLLOWER, first.bootstrap)
        register(first, "b", cluster_b.uri)
        move(first, "b")
        load.advance()
        first.kill()
        load.advance()
    epochs = [m.leader_epoch() for m in load.consumed if m.partition() == 0]
    assert epochs == sorted(epochs) and len(set(epochs)) >= 4


def test_transfers_use_up_no_delivery_and_pass_acknowledgements_on(brokers):
    first, second = brokers.start(2, fixed_owners("raw requests go to the owner"))
    with Queue(first, "load") as queue:
        brokers.move(PARTITION, first)
        member = queue.member()
        left = make_holes(queue, member)[:2]
        for accepted, owner in ((6, second), (7, first), (8, second)):
            brokers.move(PARTITION, owner)
            (answer,) = member.poll((accepted, accepted, ACCEPT))
            assert (answer.acknowledge_error_code, answer.error_code) == (Error.NONE, Error.NOT_LEADER_OR_FOLLOWER)
            assert answer.current_leader.leader_id >= 0
            member.connection.close()
            member = queue.member(owner)
            assert member.take_up_to(9) == [*left, (accepted + 1, 9, 1)]
