"""The metrics that warn before trouble: disk space, latencies, error codes, and groups that retention will overtake."""

import os
import shutil
import time

import pytest
from confluent_kafka import Producer
from mirroring import EARLIEST, Log, until
from prometheus_client.parser import text_string_to_metric_families
from protocol import Connection, Error
from records import client_config, write

DURATION = "oxbow_kafka_request_duration_seconds"


def at_risk(broker, group):
    metrics = broker.metrics()
    return [metrics.get(f'oxbow_kafka_group_{state}_records{{group="{group}"}}') for state in ("expiring", "expired")]


def expect(broker, group, expiring, expired):
    until(lambda: at_risk(broker, group) == [expiring, expired], f"{expiring} expiring and {expired} expired records")


def errors(broker, api):
    families = text_string_to_metric_families(broker.http("GET", "/metrics").text)
    samples = (sample for family in families if family.name == "oxbow_kafka_errors" for sample in family.samples)
    return {sample.labels["error"]: sample.value for sample in samples if sample.labels["api"] == api}


def test_each_store_and_the_metadata_report_their_disk(shared_broker, tmp_path):
    broker, second = shared_broker, '{kind="store",place="second"}'
    broker.ctl("storage", "register", "second", "--metadata-service-uri", f"embedded:{tmp_path}/second")
    metrics, usage = broker.metrics(), shutil.disk_usage(tmp_path)
    for labels in '{kind="metadata",place=""}', '{kind="store",place="default"}', second:
        assert metrics[f"oxbow_disk_size_bytes{labels}"] == pytest.approx(usage.total, rel=0.05)
        assert metrics[f"oxbow_disk_free_bytes{labels}"] == pytest.approx(usage.free, abs=usage.total / 10)
        assert metrics[f"oxbow_disk_reserve_bytes{labels}"] == ((256 + 16) << 20 if "store" in labels else 0)
    brief = broker.http("GET", "/metrics?topics=false").ok().text
    assert brief.count("\noxbow_disk_free_bytes") == 3 and "namespace=" not in brief
    broker.ctl("storage", "unregister", "second")
    assert f"oxbow_disk_free_bytes{second}" not in broker.metrics()


def test_errors_count_for_responses_and_for_partitions(shared_broker, topic):
    Log(shared_broker, topic).create().write(["accepted"])
    with Connection(shared_broker.bootstrap) as connection:
        for acks in 1, 0:
            data = [{"name": topic, "partition_data": [{"index": index, "records": b""} for index in (7, 8, 9)]}]
            connection.request("Produce", 8, acks=acks, timeout_ms=60000, topic_data=data)
        until(lambda: errors(shared_broker, "Produce") == {"UNKNOWN_TOPIC_OR_PARTITION": 6}, "six errors")
    code = Log(shared_broker, topic).call("Heartbeat", 3, group_id="").error_code
    assert errors(shared_broker, "Heartbeat") == {Error(code).name: 1}
    assert errors(shared_broker, "CreateTopics") == {}  # its replication factor is a 16-bit number too


def test_the_latency_includes_a_long_poll(shared_broker, topic):
    log = Log(shared_broker, topic).create()
    began = time.monotonic()
    log.call("Fetch", 5, max_wait_ms=150, min_bytes=1, topics=[{"topic": topic, "partitions": [{}]}])
    metrics = shared_broker.metrics()
    seconds = metrics[f'{DURATION}_sum{{api="Fetch"}}']
    assert 0.14 < seconds < time.monotonic() - began
    assert metrics[f'{DURATION}_count{{api="Fetch"}}'] == 1
    for bound in "0.001", "0.1", "0.25", "30", "+Inf":
        assert metrics[f'{DURATION}_bucket{{api="Fetch",le="{bound}"}}'] == (seconds <= float(bound))


def test_a_group_without_members_is_warned_before_its_records_are_too_old(broker):
    log, hour_ms = Log(broker, "t").create(), 3600_000
    write(log.bootstrap, "t", [{"value": "v", "timestamp": int(time.time() * 1000) - 8 * hour_ms}] * 10)
    log.consume(3, auto_offset_reset="earliest", group_protocol="consumer")
    log.commit(10, "current")
    for configs, expiring in [
        ({"retention.ms": str(11 * hour_ms)}, 0),
        ({"retention.ms": str(10 * hour_ms)}, 7),
        ({"retention.ms": str(10 * hour_ms), "cleanup.policy": "compact"}, 0),
        ({"retention.ms": "-1"}, 0),
        ({"retention.ms": str(9 * hour_ms)}, 7),
    ]:
        log.configure(configs)
        expect(broker, "t", expiring, 0)
    broker.restart("kill")
    expect(broker, "t", 7, 0)
    expect(broker, "current", 0, 0)
    assert log.trim(5) == Error.NONE
    expect(broker, "t", 5, 2)


def test_a_trailing_marker_is_not_an_unread_record(broker):
    log = Log(broker, "t").create()
    producer = Producer(client_config(log.bootstrap, transactional_id="t"))
    producer.init_transactions()
    producer.begin_transaction()
    for value in "abc":
        producer.produce("t", value)
    producer.commit_transaction()
    until(lambda: log.offset() == 4, "the marker")
    log.commit(3, "current")
    log.commit(2, "behind")
    assert log.trim(4) == Error.NONE
    broker.restart("kill")
    expect(broker, "current", 0, 0)
    expect(broker, "behind", 0, 1)
    log.write(["d"])
    assert log.trim(5) == Error.NONE
    expect(broker, "current", 0, 2)


def test_a_group_is_warned_before_the_partition_is_too_large(shared_broker, topic):
    def grow(records):
        log.write(os.urandom(5000).hex() for _ in range(records))

    log = Log(shared_broker, topic).create(configs={"retention.bytes": 100_000})
    grow(3)
    log.commit(1)
    shared_broker.must("PUT", f"persistent/public/default/{topic}-partition-0/unload")  # ends the ledger
    grow(7)
    expect(shared_broker, topic, 0, 0)
    grow(1)
    expect(shared_broker, topic, 2, 0)
    assert log.offset(EARLIEST) == 0
    grow(2)
    expect(shared_broker, topic, 0, 2)
