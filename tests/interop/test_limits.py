"""Behaviour at and beyond the limits of docs/reference/limits.md."""

import gzip
import time

import bulk
import pytest
from metrics_format import check_lines
from oxbowd import SMALL
from rest import request
from waiting import wait_for

TOPIC = "persistent://public/default/t"
LABELS = f'namespace="public/default",topic="{TOPIC}",subscription="s"'
CONSUMER_METRICS = (*SMALL, "exposeConsumerLevelMetricsInPrometheus=true")


def reached(broker):
    return [line.split(" limit=")[1].split()[0] for line in broker.events("limit.reached")]


def test_every_second_ack_of_400_000_survives_restarts(broker):
    with bulk.subscribe(broker.port, TOPIC) as consumer:
        bulk.acknowledge(consumer, bulk.publish(broker.port, TOPIC, 400_000), range(1, 400_000, 2))
    for how in ("kill", "stop"):
        broker.restart(how)
        assert broker.stats(TOPIC)["subscriptions"]["s"]["msgBacklog"] == 200_000
    with bulk.subscribe(broker.port, TOPIC, permits=12_000) as consumer:
        assert [consumer.expect("message")["message_id"]["entry_id"] for _ in range(12_000)] == [*range(0, 24_000, 2)]


def test_a_message_passes_more_delayed_ones_than_the_index_holds(broker):
    with bulk.subscribe(broker.port, TOPIC, permits=2) as consumer:
        bulk.publish(broker.port, TOPIC, 1_100_000, deliver_at_time=int(time.time() + 3600) * 1000)
        bulk.publish(broker.port, TOPIC, 1, b"now")
        bulk.publish(broker.port, TOPIC, 1, b"soon", deliver_at_time=int(time.time() * 1000) + 300)
        assert [consumer.expect("message").payload for _ in range(2)] == [b"now", b"soon"]
        metrics = broker.metrics()
    assert metrics[f"pulsar_subscription_delayed{{{LABELS}}}"] == 1_100_000
    assert metrics[f"pulsar_subscription_delayed_message_index_size_bytes{{{LABELS}}}"] < 35e6
    assert "delayedIndexEntries" in reached(broker)


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_an_idle_topic_reports_its_backlog_after_a_restart(broker, how):
    bulk.subscribe(broker.port, TOPIC).close()
    bulk.publish(broker.port, TOPIC, 5)
    broker.restart(how)
    assert wait_for(lambda: broker.metrics().get(f"pulsar_subscription_back_log{{{LABELS}}}"), "the series", 60) == 5


def test_consumers_with_the_same_name_and_id_share_a_series(new_broker):
    broker = new_broker.start(*CONSUMER_METRICS)
    with bulk.subscribe(broker.port, TOPIC, 3) as first, bulk.subscribe(broker.port, TOPIC, 4) as second:
        assert first.ask("ping").name == second.ask("ping").name == "pong"
        check_lines(broker.http("GET", "/metrics").text)
        assert broker.metrics()[f'pulsar_consumer_available_permits{{{LABELS},consumer_name="c",consumer_id="0"}}'] == 7


def scrape(broker, accept):
    answer = request("GET", broker.web_url + "/metrics", headers={"Accept-Encoding": accept}).ok()
    assert answer.headers["Vary"] == "Accept-Encoding"
    return answer.headers["Content-Encoding"], answer.body


@pytest.mark.parametrize("accept", ["gzip", "br, GZIP ; q=0.5", "deflate;q=0,gzip;q=1"])
def test_metrics_are_compressed_when_asked(shared_broker, accept):
    encoding, body = scrape(shared_broker, accept)
    assert encoding == "gzip"
    check_lines(gzip.decompress(body).decode())


@pytest.mark.parametrize("accept", ["", "identity", "gzip;q=0.0, br;q=1", "gzipped"])
def test_metrics_are_plain_otherwise(shared_broker, accept):
    encoding, body = scrape(shared_broker, accept)
    assert encoding is None
    check_lines(body.decode())


def reader(connection, number, **names):
    values = {"topic": TOPIC, "subscription": "r", "sub_type": 0, "durable": 0} | names
    return connection.ask("subscribe", consumer_id=number, request_id=number, **values)


def test_a_large_metrics_page_comes_whole_with_a_hint(broker):
    with bulk.connect(broker.port) as connection:
        for number in range(100):
            assert reader(connection, number, subscription=f"{number:016000}").name == "success"
        body = scrape(broker, "gzip")[1]
    page = gzip.decompress(body)
    assert page.count(b"\npulsar_subscription_back_log{") == 100
    assert len(body) * 10 < len(page)
    assert reached(broker) == ["metricsPageBytes"]
    assert "exposeTopicLevelMetricsInPrometheus=false" in broker.log()


def test_a_series_that_is_too_long_is_left_out(new_broker):
    broker = new_broker.start(*CONSUMER_METRICS)
    with bulk.connect(broker.port) as connection:
        assert reader(connection, 1, subscription='"' * 16_000, consumer_name='"' * 16_000).name == "success"
        page = broker.http("GET", "/metrics").text
    assert "pulsar_subscription_back_log{" in page and "consumer_name" not in page
    assert "pulsar_ml_StoredMessagesSize{" in page  # printed after the consumers
    assert reached(broker) == ["metricLabelBytes"]


def test_long_names_are_refused_with_the_reason(new_broker):
    broker, name = new_broker.start(*CONSUMER_METRICS), "n" * 20_000
    with bulk.connect(broker.port) as connection:
        answers = [
            reader(connection, 1, subscription=name),
            reader(connection, 2, consumer_name=name),
            reader(connection, 3, subscription="/" * 1400, durable=1),
            connection.ask("producer", topic=TOPIC, producer_id=1, request_id=4, producer_name=name),
            connection.ask("producer", topic=TOPIC, producer_id=2, request_id=5, initial_subscription_name=name),
        ]
        for answer in answers:
            assert answer.error() == "NotAllowedError" and "name is longer than" in answer["message"]
        check_lines(broker.http("GET", "/metrics").text)
    assert reached(broker) == ["clientNameBytes", "durableNameBytes"]


def test_each_limit_is_logged_once(new_broker):
    keys = [
        "maxUnackedMessagesPerConsumer",
        "maxSubscriptionsPerTopic",
        "maxConsumersPerSubscription",
        "maxTopicsPerNamespace",
    ]
    broker = new_broker.start(*SMALL, *(f"{key}=1" for key in keys))
    with bulk.subscribe(broker.port, TOPIC, permits=5) as connection:
        bulk.publish(broker.port, TOPIC, 2)
        connection.expect("message")
        for _ in range(2):
            assert reader(connection, 1).error()
            assert reader(connection, 2, subscription="s", sub_type=bulk.SHARED, durable=1).error()
            assert reader(connection, 3, topic="another").error()
            assert broker.http("GET", "/" + "x" * 9000).status == 414
        connection.send_bytes((6 << 20).to_bytes(4, "big") + bytes(4))
        assert connection.closed()
    assert reached(broker) == [*keys, "httpMaxRequestHeaderSize", "frameBytes"]
