"""Share groups with the stock clients and Kafka's tools. A client has its default settings, except those named."""

import contextlib
import functools
import time

import pulsar
import pytest
import records
from group_requests import describe_configs, set_configs
from protocol import Connection
from records import DEADLINE
from share_clients import Java, Librdkafka, java_program
from waiting import wait_for

from oxbowd import Broker, checked_broker

EXPLICIT = {"share.acknowledgement.mode": "explicit"}
only_java = pytest.mark.parametrize("client", ["java"], indirect=True)


@pytest.fixture(scope="module")
def shared_broker(tmp_path_factory):
    """Members get their assignments sooner."""
    with checked_broker(tmp_path_factory.mktemp("broker")) as broker:
        yield broker.start("kafkaGroupConsumerHeartbeatIntervalMs=500")


@pytest.fixture(scope="module")
def java():
    with java_program() as program:
        yield program


@pytest.fixture(params=["java", "librdkafka"])
def client(request):
    return functools.partial(Java, request.getfixturevalue("java")) if request.param == "java" else Librdkafka


class Queue(contextlib.ExitStack):
    """A topic with one partition, and a share group of the same name that starts at its first record."""

    def __init__(self, server, name):
        super().__init__()
        self.server, self.name, self.written = server, name, 0
        self.members, self.deliveries = [], []
        self.workers = set()  # the members that have had records
        records.create(server.bootstrap, name, 1)
        self.configure({"share.auto.offset.reset": "earliest", "share.assignment.interval.ms": "0"})

    def configure(self, configs):
        with Connection(self.server.bootstrap) as connection:
            set_configs(connection, self.name, configs)

    def next_values(self, count):
        self.written += count
        return [b"%d" % value for value in range(self.written - count, self.written)]

    def write(self, count, partition=0, **options):
        """Writes one batch."""
        batch = [{"value": value, "partition": partition} for value in self.next_values(count)]
        records.write(self.server.bootstrap, self.name, batch, **options)

    def join(self, client, settings=()):
        member = client({"bootstrap.servers": self.server.bootstrap, "group.id": self.name} | dict(settings))
        self.members.append(self.enter_context(contextlib.closing(member)))
        return member

    def take(self, member):
        return wait_for(member.poll, "records", DEADLINE, 0)

    def work(self, count, verdict=None):
        """The members take turns until they have had this many deliveries in all. Returns those, sorted."""

        def is_done():
            for member in self.members:
                self.deliveries += (polled := member.poll())
                if polled:
                    self.workers.add(member)
                for value, deliveries in polled if verdict else ():
                    member.acknowledge(value, verdict(value, deliveries))
                assert member.commit() == []
            return len(self.deliveries) >= count

        wait_for(is_done, f"{count} deliveries", DEADLINE, 0)
        return sorted(self.deliveries)

    def leave(self):
        self.close()
        self.members, self.deliveries = [], []

    def check_finished(self, client):
        """What the members still held would come before a new record."""
        self.leave()
        self.write(1)
        assert self.take(self.join(client)) == [(self.written - 1, 1)]


@pytest.fixture
def queue(server, topic):
    with Queue(server, topic) as created:
        yield created


def once(values):
    return [(value, 1) for value in values]


def test_three_members_accept_each_record_of_one_partition_once(client, queue):
    members = {queue.join(client) for _ in range(3)}

    def all_have_worked():
        queue.write(10)
        queue.work(queue.written)
        queue.members.append(queue.members.pop(0))
        return queue.workers == members

    wait_for(all_have_worked, "records for each member", DEADLINE, 0)
    for codec in records.CODECS:
        queue.write(700, compression_type=codec)
    if isinstance(queue.server, Broker):
        with contextlib.closing(pulsar.Client(queue.server.url)) as other:
            other.create_producer(queue.name).send(*queue.next_values(1))
    assert queue.work(queue.written) == once(range(queue.written))
    queue.check_finished(client)


@pytest.mark.soak
def test_explicit_acknowledgements(client, queue):
    def verdict(value, deliveries):
        return {2: "REJECT", 4: "RELEASE", 6: "RELEASE" if deliveries == 1 else "ACCEPT"}.get(value, "ACCEPT")

    queue.write(10)
    queue.join(client, EXPLICIT)
    expected = [*once(range(10)), (6, 2), *((4, deliveries) for deliveries in range(2, 6))]
    assert queue.work(len(expected), verdict) == sorted(expected)
    queue.check_finished(client)


@pytest.mark.soak
@only_java
def test_a_renewed_lock_outlasts_its_duration(client, queue):
    queue.configure({"share.record.lock.duration.ms": "15000"})
    queue.write(1)
    assert queue.take(holder := queue.join(client, EXPLICIT)) == [(0, 1)]
    rival, end = queue.join(client), time.monotonic() + 18
    while time.monotonic() < end:
        holder.acknowledge(0, "RENEW")
        assert (holder.commit(), rival.poll(), queue.take(holder)) == ([], [], [(0, 1)])
    holder.acknowledge(0, "ACCEPT")
    assert holder.commit() == []
    queue.check_finished(client)


@pytest.mark.soak
@only_java
def test_a_record_limit_divides_a_batch(client, queue):
    queue.write(10)
    limited = queue.join(client, {"share.acquire.mode": "record_limit", "max.poll.records": 3})
    assert [queue.take(limited) for _ in range(4)] == [once(range(10))[i : i + 3] for i in (0, 3, 6, 9)]


@pytest.fixture(params=["oxbow", "real_kafka"])
def killable(request):
    """A server of the test's own."""
    if request.param == "oxbow":
        yield request.getfixturevalue("broker")
    else:
        yield (kafka := request.getfixturevalue("peers").kafka())
        kafka.kill()


@pytest.mark.soak
def test_members_continue_after_a_kill(client, killable, topic):
    with Queue(killable, topic) as queue:
        queue.write(10)
        assert queue.take(member := queue.join(client, EXPLICIT)) == once(range(10))
        for value in range(10):
            member.acknowledge(value, {2: "RELEASE", 5: "REJECT", 7: "RELEASE"}.get(value, "ACCEPT"))
        assert member.commit() == []
        killable.kill()
        killable.start()
        queue.write(2)
        waiting = {(2, 2), (7, 2), (10, 1), (11, 1)}
        while waiting:
            assert (polled := set(queue.take(member))) <= waiting
            for value, _ in polled:
                member.acknowledge(value, "ACCEPT")
            if not member.commit():  # it fails for records that the client had fetched before the kill
                waiting -= polled
        queue.check_finished(client)


class Tools:
    def __init__(self, tool, queue):
        self.tool, self.bootstrap, self.name = tool, queue.server.bootstrap, queue.name

    def run(self, line):
        """The words of each line of output. NAME stands for the topic and the group, there and in the command."""
        name, *words = line.replace("NAME", self.name).split()
        output = self.tool(name, "--bootstrap-server", self.bootstrap, *words)
        return [row.split() for row in output.replace(self.name, "NAME").splitlines() if row.strip()]

    def groups(self, options):
        return self.run(f"share-groups --group NAME {options}")

    def consume(self, count):
        options = f"--topic NAME --group NAME --max-messages {count} --timeout-ms {DEADLINE * 1000}"
        return sorted(int(value) for (value,) in self.run(f"console-share-consumer {options}"))

    def offsets(self):
        """The partition, the start offset and the lag."""
        return [row[2:] for row in self.groups("--describe") if row[0] == "NAME"]


@pytest.fixture
def tools(tool, queue):
    return Tools(tool, queue)


@pytest.mark.soak
def test_the_tools_describe_reset_and_delete_a_group(queue, tools):
    queue.write(10)
    assert tools.consume(10) == list(range(10))
    assert ["NAME", "Share", "share"] in tools.run("groups --list")
    assert ["NAME", "Empty"] in tools.run("share-groups --list --state")
    assert ["NAME"] not in tools.run("consumer-groups --list")
    queue.write(2)
    ((_, start, lag),) = tools.offsets()
    assert lag == "2" and (start == "10" or not isinstance(queue.server, Broker))  # Kafka stores its start later
    tools.groups("--reset-offsets --all-topics --to-earliest --execute")
    assert tools.offsets() == [["0", "0", "12"]]

    queue.join(Librdkafka)
    assert queue.work(12) == once(range(12))
    assert tools.groups("--describe --state")[1][-2:] == ["Stable", "1"]
    assert tools.groups("--describe --members")[1][-3:] == ["rdkafka", "1", "NAME:0"]
    queue.leave()

    tools.groups("--delete-offsets --topic NAME")
    assert tools.offsets() == []
    tools.groups("--reset-offsets --topic NAME --to-latest --execute")
    assert tools.offsets() == [["0", "12", "0"]]
    tools.groups("--delete")
    assert ["NAME"] not in tools.run("share-groups --list")
    assert tools.consume(12) == list(range(12))


@pytest.mark.soak
def test_a_member_follows_a_topic_that_grows_and_is_created_again(client, queue, tools):
    queue.write(5)
    queue.join(client)
    queue.work(5)
    tools.run("topics --alter --topic NAME --partitions 2")
    queue.write(5, partition=1)
    assert queue.work(10) == once(range(10))
    tools.run("topics --delete --topic NAME")
    tools.run("topics --create --topic NAME")
    queue.write(3)
    assert [value for value, _ in queue.work(13)] == list(range(13))  # Java may miss the first delivery, on Kafka too


@pytest.mark.soak
def test_kafka_configs_changes_a_group(queue, tools, connection):
    def described(options):
        return [row[0] for row in tools.run(f"configs --entity-type groups --describe {options}")]

    changes = "--add-config share.delivery.count.limit=2 --delete-config share.auto.offset.reset"
    tools.run(f"configs --group NAME --alter {changes}")
    wait_for(lambda: "share.delivery.count.limit" in describe_configs(connection, queue.name), "the change", DEADLINE)
    assert sorted(described("--entity-name NAME")[1:]) == [
        "share.assignment.interval.ms=0",
        "share.delivery.count.limit=2",
    ]
    assert "share.auto.offset.reset=latest" in described("--entity-name NAME --all")
    assert "share.delivery.count.limit=2" in described("")
