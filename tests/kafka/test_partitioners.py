"""`oxbowctl produce --key` puts a key where Kafka's clients put it."""

import pytest
from confluent_kafka import Producer
from records import DEADLINE, client_config, create, read

PARTITIONS = 6
# Every length of murmur2's tail, and bytes above 127, which are negative in Java.
KEYS = ["alice", "a", "ab", "bob", "four", "customer-1234567", "é", "ÿ☃😀"]


@pytest.fixture
def keyed(shared_broker, topic):
    create(shared_broker.bootstrap, topic, PARTITIONS)
    return topic


def write_old(broker, topic, keys, **options):
    producer = Producer(client_config(broker.bootstrap, **options))
    producer.list_topics(topic, DEADLINE)
    for key in keys:
        producer.produce(topic, b"old", key)
    assert producer.flush(DEADLINE) == 0


def assert_oxbowctl_corrects_each_key(broker, topic, *options):
    for key in KEYS:
        broker.ctl("produce", topic, "-k", key, "-m", "new", *options, direct=True)
    found = {}
    for record in read(broker.bootstrap, topic, PARTITIONS):
        found.setdefault((record.key().decode(), record.partition()), []).append(record.value())
    assert list(found.values()) == [[b"old", b"new"]] * len(KEYS), found


def test_the_default_is_the_partitioner_of_the_java_client(shared_broker, keyed, tool):
    options = ["--reader-property", "parse.key=true", "--topic", keyed, "--bootstrap-server", shared_broker.bootstrap]
    tool("console-producer", *options, stdin="".join(f"{key}\told\n" for key in KEYS if key.isascii()))
    # The tool reads its input in the locale's encoding, so librdkafka's imitation of Java writes the other keys.
    write_old(shared_broker, keyed, [key for key in KEYS if not key.isascii()], partitioner="murmur2_random")
    assert_oxbowctl_corrects_each_key(shared_broker, keyed)


def test_the_default_of_librdkafka_can_be_chosen(shared_broker, keyed):
    write_old(shared_broker, keyed, KEYS)
    assert_oxbowctl_corrects_each_key(shared_broker, keyed, "--partitioner", "librdkafka")


def test_a_key_on_which_the_clients_disagree_gets_a_warning(shared_broker, keyed):
    def said(*options, status=0):
        return shared_broker.ctl("produce", keyed, "-m", "x", *options, status=status).stderr

    assert "partition 3; Kafka's Java client chooses 3, and librdkafka 5" in said("-k", "alice")
    assert "warning" not in said("-k", "alice", "--partitioner", "kafka") + said()
    assert "--partitioner needs --key" in said("--partitioner", "kafka", status=2)


def test_a_topic_from_pulsar_gets_a_warning_once_kafka_clients_use_it(shared_broker, topic):
    def said():
        return shared_broker.ctl("produce", topic, "-k", "alice", "-m", "x").stderr

    shared_broker.ctl("topics", "create-partitioned-topic", topic, "-p", str(PARTITIONS))
    assert "warning" not in said()
    write_old(shared_broker, topic, ["alice"])
    assert "goes to partition 0; Kafka's Java client chooses 3" in said()
