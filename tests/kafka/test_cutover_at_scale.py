"""Long cut-overs from real Kafka: hundreds of topics, a crash at each step of a promotion, and the way back."""

import itertools
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from cutover import Cutover
from kafka_security import PASSWORD
from kafka_variants import MirrorMaker, start
from members import PARTITIONS, Applications, feeding
from mirroring import Log, until
from peers import Peers
from producers import stream
from protocol import Connection, Error
from records import DEADLINE, client_config, read, write
from transactor import Transactor
from waiting import wait_for

from oxbowd import CRASH_STATUS

pytestmark = pytest.mark.soak

ROOT = Path(__file__).resolve().parents[2]
STEPS = sorted(
    step
    for path in (ROOT / "src/kafka/mirror/promote").glob("*.c")
    for step in re.findall(r'OX_CRASHPOINT\(.*"mirror\.promotion\.(\w+)"', path.read_text())
)
COMMITTED_STEPS = {"after_commit", "after_transactions", "after_marks"}
ADMIN_PROPERTIES = f"""security.protocol=SASL_PLAINTEXT
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \\
    username="admin" password="{PASSWORD}";
"""


@pytest.fixture
def broker(new_broker):
    return new_broker.start(*new_broker.settings, "kafkaGroupInitialRebalanceDelayMs=0")


def values(log):
    messages = sorted(read(log.bootstrap, log.name, log.partitions()), key=lambda message: message.partition())
    return [message.value().decode() for message in messages]


def test_300_topics_move_at_once_under_load(broker, kafka, topic, record_property):
    def produce():
        def delivered(error, message):
            errors.extend([error] if error else [])
            acked.append((message.topic(), int(message.value()), message.latency()))

        producer = Producer(client_config(broker.bootstrap, enable_idempotence=True, on_delivery=delivered))
        for n in itertools.takewhile(lambda _: not done.wait(0.002), itertools.count()):
            producer.produce(names[n % len(names)], str(n))
            producer.poll(0)
        assert producer.flush(DEADLINE) == 0

    def advance():
        seen = len(acked)
        until(lambda: errors or len({name for name, *_ in acked[seen:]}) == len(names), "a record in each topic")
        assert not errors

    names, acked, errors, done = [f"{topic}.{n}" for n in range(300)], [], [], threading.Event()
    mirror, wanted = Cutover(broker).create(kafka, refresh_ms=3000), {"num_partitions": 1, "replication_factor": 1}
    created = Log(kafka, topic).call("CreateTopics", 4, topics=[{"name": name} | wanted for name in names])
    assert not any(result.error_code for result in created.topics)
    for name in names:
        Log(kafka, name).offset()
    mirror.ctl("add", "--topics", ",".join(names), "--wait")
    mirror.ctl("forward", "--all-topics", "--wait")
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(produce)
        try:
            advance()
            advance()
            before = len(acked)
            promoted = mirror.promote()
            advance()
            advance()
        finally:
            done.set()
    writer.result()
    assert sorted(promoted["topics"]) == sorted(names) and not errors
    record_property("pause_ms", promoted["pauseMs"])
    record_property("longest_wait_ms", round(1000 * max(wait for *_, wait in acked[before:])))

    consumer, stored = Consumer(client_config(broker.bootstrap, group_id="unused", enable_auto_commit=False)), []
    consumer.assign([TopicPartition(name, 0, OFFSET_BEGINNING) for name in names])
    assert sum(Log(broker, name).offset() for name in names) == len(acked)
    until(lambda: stored.extend(consumer.consume(10000, 0.1)) or len(stored) >= len(acked), "all records")
    consumer.close()
    by_topic = sorted(((m.topic(), int(m.value())) for m in stored), key=lambda pair: pair[0])
    assert by_topic == sorted((name, n) for name, n, _ in acked)
    until(lambda: all(t["state"] == "STOPPED" for t in mirror.describe()["topics"]), "the end of the copies")
    mirror.ctl("verify")
    Log(kafka, topic).call("DeleteTopics", 4, topic_names=names, timeout_ms=60000)


@pytest.mark.parametrize("step", STEPS)
def test_a_crash_during_a_promotion_loses_and_repeats_nothing(peers, broker, kafka, mirror, topic, step):
    """A group copies its input in transactions, a producer streams, and one transaction stays open throughout."""
    broker.restart(crash_point=f"mirror.promotion.{step}")
    source, log, streamed, held = Log(kafka, topic), Log(broker, topic), f"{topic}.streamed", f"{topic}.held"
    with Applications(peers, topic, "copier", ["librdkafka"]) as applications:
        (group,) = applications.groups
        for name, partitions in {topic: len(PARTITIONS), group: len(PARTITIONS), streamed: 3, held: 1}.items():
            mirror.add(Log(kafka, name).create(partitions))
        mirror.forward(transactionalIds=[f"{topic}.*"])
        with feeding(log), stream(Log(broker, streamed)) as producer:
            applications.start(applications.members, broker)
            applications.wait_for_commits(source)
            with Connection(broker.bootstrap) as connection:
                transactor = Transactor(connection, held, 2)
                assert transactor.init(timeout_ms=900000) == transactor.write(b"before") == Error.NONE
            mirror.ctl("promote", "--all-topics", "--quiet-time", 0, "--fence", status=1)
            assert broker.process.wait(DEADLINE) == CRASH_STATUS
            broker.start()
            mirror.wait_for_topic(log, promoting=False, promoted=step in COMMITTED_STEPS)
            producer.advance()
            if step not in COMMITTED_STEPS:
                applications.wait_for_commits(source)
                until(lambda: "before a restart" in mirror.refusal(409, "promote", quietMs=0), "the refusal")
                mirror.promote(force=True)
            with Connection(broker.bootstrap) as transactor.connection:
                assert transactor.write(b"after") == transactor.end(True) == Error.NONE
            applications.wait_for_commits(log)
        applications.finish(log)
    until(lambda: values(Log(broker, group)) == values(log), "each input once in the output")
    assert values(Log(broker, held)) == ["before", "after"]


def guide_block(language, names):
    """The lines of a block in the guide's section, with other names for those in its example."""
    guide = (ROOT / "docs/move/kafka-disaster-recovery.md").read_text()
    block = re.search(rf"### To Kafka\n.*?```{language}\n(.*?)```", guide, re.DOTALL)[1]
    return re.sub("|".join(map(re.escape, names)), lambda name: str(names[name[0]]), block).splitlines()


def test_the_guide_leads_back_to_kafka(broker, kafka, mirror, tool, topic, tmp_path):
    """The fence does not stop a superuser, who stands for a forgotten producer."""
    source = Log(kafka, topic).create().write(range(100))
    copy = mirror.add_and_forward(source)
    mirror.ctl("promote", "--topics", topic, "--quiet-time", 0, "--fence", "--wait")
    copy.write(range(100, 1000)).commit(900)
    login = {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN", "sasl_username": "admin"}
    write(kafka.sasl, topic, [{"value": "1000"}], sasl_password=PASSWORD, **login)
    mirror.ctl("delete", status=1)

    (admin := tmp_path / "login").write_text(ADMIN_PROPERTIES)
    for line in guide_block("sh", {"orders": topic, "kafka1:9092": kafka.sasl, "admin.properties": admin}):
        program, *words = line.split()
        if program == "oxbowctl":
            broker.ctl(*words)
        else:
            tool(program.removeprefix("kafka-").removesuffix(".sh"), *words)
    until(lambda: source.metadata().topics[0].error_code == Error.UNKNOWN_TOPIC_OR_PARTITION, "the deletion")
    names = {"orders": topic, "oxbow:9092": broker.bootstrap, "kafka1:9092": kafka.bootstrap}
    with Peers(tmp_path / "peers") as servers:
        maker = MirrorMaker(servers.directory / "maker", broker.bootstrap, kafka.bootstrap, topic)
        factors = {name: value for name, value in maker.settings.items() if name.endswith("replication.factor")}
        maker.settings = dict(line.split("=", 1) for line in guide_block("properties", names))
        maker.settings |= factors | {"plugin.discovery": "service_load"}
        start(servers, maker)
        wait_for(lambda: source.metadata().topics[0].partitions, "the new topic", 3 * DEADLINE, 1)
        until(lambda: source.offset() == 1001, "the records")
        wait_for(lambda: source.committed() >= 0, "the group's offset", 3 * DEADLINE, 1)
    assert values(source) == [str(n) for n in range(1001)] and source.committed() <= 900
