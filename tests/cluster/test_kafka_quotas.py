"""Client quotas on two brokers and ZooKeeper."""

from concurrent.futures import ThreadPoolExecutor

from bundle_moves import PARTITIONS, spread
from client_quotas import FETCH, PRODUCE, describe, listed, produce, set_quota, values_of
from confluent_kafka import Producer
from protocol import Connection
from records import DEADLINE, client_config, read
from waiting import wait_for


def test_all_brokers_follow_the_quotas_and_do_not_throttle_each_other(brokers):
    first, second = brokers.start(2)
    with Connection(first.bootstrap) as a, Connection(second.bootstrap) as b, ThreadPoolExecutor() as pool:

        def set_many(connection, key):
            for number in range(20):
                set_quota(connection, {"user": f"u{number}"}, **{key: 1})

        list(pool.map(set_many, (a, b), (PRODUCE, FETCH)))
        both = [{PRODUCE: 1, FETCH: 1}] * 20
        wait_for(lambda: all([v for _, v in listed(describe(c))] == both for c in (a, b)), "both brokers' changes", 60)

        a.create_topic("t", PARTITIONS)
        spread(brokers, "t", [first, second])
        set_quota(a, {"client-id": "free"}, **{PRODUCE: 1e9, FETCH: 1e9})
        set_quota(a, {"client-id": None}, **{PRODUCE: 1, FETCH: 1})
        wait_for(lambda: values_of(b, {"client-id": None}), "the default on the other broker", 60)
        assert produce(b, "t").throttle_time_ms > 0

    producer = Producer(client_config(first.bootstrap, transactional_id="id", client_id="free"))
    producer.init_transactions(DEADLINE)
    for _ in range(3):
        producer.begin_transaction()
        for partition in range(PARTITIONS):
            producer.produce("t", "v", partition=partition)
        producer.commit_transaction(DEADLINE)
    producer.begin_transaction()
    producer.produce("t", "aborted")
    assert producer.flush(DEADLINE) == 0  # the markers of the last commit have been written
    producer.abort_transaction(DEADLINE)
    assert len(read(first.bootstrap, "t", PARTITIONS, client_id="free")) == 3 * PARTITIONS
    counts = [v for m in (first, second) for k, v in m.metrics().items() if k.startswith("oxbow_kafka_throttled_req")]
    assert counts == [1]
