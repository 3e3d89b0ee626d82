"""An application with Avro records moves from real Kafka and its registry, as in docs/move/kafka-migration.md."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import records
from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from cutover import Cutover
from mirroring import Log, until
from old_registry import OldRegistry
from peers import Peers
from registry import avro_record, checked_registry
from toolchain import need

TOPIC, SUBJECT = "orders", "orders-value"
CONTEXT = SerializationContext(TOPIC, MessageField.VALUE)


def fields(release):
    return [f"field{n}" for n in range(release)]


def schema(release):
    return avro_record("Order", *fields(release))


def deserializer(broker):
    return AvroDeserializer(SchemaRegistryClient({"url": broker.registry_url}))


def decode(broker, messages):
    decoder = deserializer(broker)
    return [decoder(message.value(), CONTEXT) for message in messages]


class Application(contextlib.ExitStack):
    """Writes all the time. Its serializer restarts every few records, and so registers its schema again."""

    def __init__(self):
        super().__init__()
        self.pool, self.stop = self.enter_context(ThreadPoolExecutor()), threading.Event()
        self.callback(self.stop.set)
        self.tasks, self.sent, self.received, self.settings = [], [], [], None

    def deploy(self, server, registry_url, release):
        producer = Producer(records.client_config(server.bootstrap, enable_idempotence=True))
        producer.list_topics(TOPIC, records.DEADLINE)
        self.settings = producer, registry_url, release
        self.tasks = self.tasks or [self.pool.submit(self.produce)]
        self.advance()

    def produce(self):
        errors = []
        while settings := not self.stop.is_set() and self.settings:
            producer, url, release = settings
            with SchemaRegistryClient({"url": url}) as client:
                serializer = AvroSerializer(client, schema(release))
                orders = [dict.fromkeys(fields(release), str(len(self.sent) + n)) for n in range(50)]
                for order in orders:
                    producer.produce(TOPIC, serializer(order, CONTEXT), on_delivery=lambda e, _: errors.append(e))
            assert producer.flush(records.DEADLINE) == 0 and not any(errors)
            self.sent += orders

    def start_consumer(self, broker):
        self.tasks.append(self.pool.submit(self.consume, broker))

    def consume(self, broker):
        decoder = deserializer(broker)
        with records.assigned(broker.bootstrap, TOPIC, 1) as consumer:
            while not self.stop.is_set():
                self.received += [decoder(message.value(), CONTEXT) for message in consumer.consume(500, 0.05)]

    def wait(self, condition, what):
        """A task that has failed raises its error here."""
        until(lambda: any(task.result() for task in self.tasks if task.done()) or condition(), what)

    def advance(self):
        count = len(self.sent)
        self.wait(lambda: len(self.sent) >= count + 100, "records of a serializer that has started since")

    def finish(self):
        self.settings = None
        self.tasks[0].result()
        self.wait(lambda: len(self.received) >= len(self.sent), "the consumer")


def assert_same_answers(broker, old):
    for row in old.rows:
        found = broker.registry("GET", f"/subjects/{row['subject']}/versions/{row['version']}").ok().json()
        assert (found["id"], found["schema"]) == (row["id"], row["schema"])
        assert broker.registry("GET", f"/schemas/ids/{row['id']}").ok().json()["schema"] == row["schema"]
        assert broker.register(row["subject"], row["schema"]) == row["id"]


def refusal(broker, release):
    answer = broker.registry("POST", f"/subjects/{SUBJECT}/versions", {"schema": schema(release)}).json()
    assert answer["error_code"] == 42205
    return answer["message"]


@pytest.fixture
def kafka(tmp_path_factory):
    need("java", "mvn")
    with Peers(tmp_path_factory.mktemp("peers")) as peers:
        yield peers.kafka()


def test_application_moves_with_its_registry_under_load(kafka, broker, tmp_path_factory):
    orders = Log(kafka, TOPIC).create()
    with OldRegistry(kafka) as old:
        with Application() as application:
            for release in (1, 2, 3):
                application.deploy(kafka, old.url, release)
            mirror = Cutover(broker).create(kafka)
            mirror.ctl("add", "--all-topics", "--wait")
            application.start_consumer(broker)
            application.deploy(kafka, old.url, 4)
            assert_same_answers(broker, old)
            assert "mirrors promote" in refusal(broker, 6)

            mirror.ctl("forward", "--all-topics", "--wait")
            application.deploy(broker, old.url, 5)
            application.deploy(broker, broker.registry_url, 5)
            assert_same_answers(broker, old)
            assert "mirrors promote" in refusal(broker, 6)

            mirror.promote(orders)
            old.make_read_only()
            until(lambda: broker.registry("GET", "/mode").json()["mode"] == "READONLY", "the copy of the mode")
            mirror.promote(old.log)
            mirror.wait(old.log, state="STOPPED")
            application.advance()
            assert "READWRITE" in refusal(broker, 6)
            assert "set-mode READWRITE" in broker.ctl("registry", "status").output
            broker.ctl("registry", "set-mode", "READWRITE")
            application.deploy(broker, broker.registry_url, 6)
            application.finish()
        assert application.received == application.sent
        assert len(old.rows) == 5 and old.log.offset() == old.offset
        assert broker.register(SUBJECT, schema(6)) > old.max_id + 1

        broker.restart("kill")
        messages = records.read(broker.bootstrap, TOPIC)
        assert decode(broker, messages) == application.sent
        assert_same_answers(broker, old)

        with checked_registry(tmp_path_factory.mktemp("imported")) as imported:
            imported.start().ctl("registry", "import", old.url, "--finish")
            assert_same_answers(imported, old)
            earlier = [order for order in application.sent if len(order) < 6]
            assert decode(imported, messages[: len(earlier)]) == earlier
            assert imported.register(SUBJECT, schema(6)) > old.max_id
