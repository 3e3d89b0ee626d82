"""Each step of a migration, with the oldest release of Kafka that the manual allows for it."""

import pytest
from confluent_kafka import Producer
from cutover import Cutover
from kafka_variants import OldKafka, start
from mirroring import Log, converge, until
from peers import Peers
from records import CODECS, DEADLINE, client_config, create
from toolchain import need

pytestmark = pytest.mark.soak


@pytest.fixture
def source(release, tmp_path):
    need("java", "mvn")
    with Peers(tmp_path / "peers") as peers:
        kafka = start(peers, OldKafka(peers.directory / "kafka", f"kafka_release@{release}", peers.zookeeper().address))
        create(kafka.bootstrap, "t", 1)
        yield Log(kafka, "t")


@pytest.fixture
def mirror(broker, source):
    return Cutover(broker).create(source)


@pytest.mark.parametrize("release", ["2.1.1"])
def test_records_offsets_and_configs_are_copied(mirror, source):
    source.configure({"retention.ms": "86400000"})
    copy = mirror.add(source)
    for codec in CODECS:
        source.write([codec * 100] * 10, compression_type=codec)
    before = source.consume(20, auto_offset_reset="earliest")
    mirror.ctl("verify")
    assert "2.5" in mirror.refusal(412, "forward", copy)
    mirror.fail_over()
    assert [message.value() for message in before + copy.consume(30)] == source.values()
    assert copy.configs()["retention.ms"] == "86400000"


@pytest.mark.parametrize("release", ["2.5.1"])
def test_an_idempotent_producer_is_forwarded(mirror, source):
    copy = mirror.add_and_forward(source)
    producer = Producer(client_config(copy.bootstrap, enable_idempotence=True))
    producer.produce("t", b"forwarded")
    assert producer.flush(DEADLINE) == 0
    converge(source, copy)
    assert mirror.promote(copy)["promoted"]
    producer.produce("t", b"local")
    assert producer.flush(DEADLINE) == 0
    assert (source.values(), copy.values()) == ([b"forwarded"], [b"forwarded", b"local"])


@pytest.mark.parametrize("release", ["2.6.3"])
def test_quotas_are_copied(broker, source):
    entity, rate = [{"entity_type": "user", "entity_name": "ann"}], {"key": "producer_byte_rate", "value": 5000.0}
    assert not source.call("AlterClientQuotas", 0, entries=[{"entity": entity, "ops": [rate]}]).entries[0].error_code
    copy = Cutover(broker).create(source, "--copy-quotas").add(source)
    (entry,) = until(lambda: copy.call("DescribeClientQuotas", 0, components=[]).entries, "the quota")
    assert (entry.entity[0].entity_name, entry.values[0].value) == ("ann", 5000.0)


@pytest.mark.parametrize("release", ["3.0.2"])
def test_transactions_are_forwarded(mirror, source):
    def transact(value, end):
        producer.begin_transaction()
        producer.produce("t", value)
        assert producer.flush(DEADLINE) == 0
        end(DEADLINE)

    mirror.forward(copy := mirror.add(source), transactionalIds=["writer"])
    producer = Producer(client_config(copy.bootstrap, transactional_id="writer"))
    producer.init_transactions(DEADLINE)
    transact(b"forwarded", producer.commit_transaction)
    transact(b"aborted", producer.abort_transaction)
    assert mirror.promote(copy)["transactions"] == 1
    transact(b"local", producer.commit_transaction)
    transact(b"aborted", producer.abort_transaction)  # it can begin only when the commit's marker is written
    assert (source.values(), copy.values()) == ([b"forwarded"], [b"forwarded", b"local"])
