"""Pulsar clients that outlive their topic must not bring its partitions back."""

import pulsar
import pytest
from admin_requests import delete
from protocol import Connection, Error
from records import DEADLINE, read
from rest import topic_path
from waiting import wait_for


@pytest.fixture
def connection(shared_broker):
    with Connection(shared_broker.bootstrap) as opened:
        yield opened


def stored(broker, topic):
    return [name for name in broker.rest("GET", "persistent/public/default").json() if f"/{topic}-partition-" in name]


@pytest.mark.parametrize(("api", "kind"), [("Kafka", "producer"), ("REST", "consumer"), ("REST", "reader")])
def test_a_client_does_not_bring_back_a_deleted_partition(shared_broker, connection, client, topic, api, kind):
    def has_reconnected():
        refused = f"topic.load.failed topic=persistent://public/default/{topic}-partition-0 step=load_opened"
        return refused in shared_broker.log() or stored(shared_broker, topic)

    connection.create_topic(topic)
    attached = {
        "producer": lambda: client.create_producer(topic, send_timeout_millis=500),
        "consumer": lambda: client.subscribe(topic, "s"),
        "reader": lambda: client.create_reader(f"{topic}-partition-0", pulsar.MessageId.earliest),
    }[kind]()
    if api == "Kafka":
        assert delete(connection, name=topic).error_code == Error.NONE
    else:
        assert shared_broker.rest("DELETE", topic_path(topic) + "/partitions?force=true").status == 204
    wait_for(has_reconnected, "the client's next attempt", DEADLINE)
    assert stored(shared_broker, topic) == []
    if kind == "producer":
        with pytest.raises(pulsar.PulsarException):
            attached.send(b"for the deleted topic")
    connection.create_topic(topic)
    assert read(shared_broker.bootstrap, topic) == []
