"""Brokers in zones. tests/bench/zones.py counts the bytes of stock clients, and tests/sim/cluster has the timing."""

import collections
import contextlib
import re

import pytest
import records
from brokers import Member
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic
from deviations import BY_NUMBER, Needed, fixed_owners
from load import KafkaLoad
from protocol import Connection
from release_build import release_build
from stores import DEADLINE
from waiting import wait_for

QUICK = (
    Needed("loadBalancerCPUResourceWeight=0", "a bundle that is shed for its load stays there for half an hour"),
    "statsUpdateFrequencyInSecs=1",
    "loadBalancerReportUpdateMinIntervalMillis=200",
    "loadBalancerSheddingIntervalMinutes=0.01",
    "kafkaGroupConsumerHeartbeatIntervalMs=200",
)
TOPICS, PARTITIONS = ["orders", "payments"], 6


def start(brokers, zones, *settings):
    return [brokers.start(1, f"brokerZone={zone}", *settings)[0] for zone in zones]


def replica_zones(broker, topic):
    """For each partition; its leader's comes first."""
    with Connection(broker.bootstrap) as connection:
        answer = connection.call("Metadata", 9, topics=[{"name": topic}])
    racks = {each.node_id: each.rack for each in answer.brokers}
    return [[racks.get(node) for node in each.replica_nodes] for each in answer.topics[0].partitions]


def is_at_home(broker, topic):
    return all(zones[:1] == ["abc"[number % 3]] for number, zones in enumerate(replica_zones(broker, topic)))


def write_until(broker, condition, what):
    producer = Producer(records.client_config(broker.bootstrap))

    def step():
        for topic in TOPICS:
            for partition in range(PARTITIONS):
                producer.produce(topic, bytes(4000), partition=partition)
        assert producer.flush(DEADLINE) == 0
        return condition()

    wait_for(step, what, DEADLINE, 0.1)


def read_all(broker, rack):
    write_until(broker, lambda: True, "a record in each partition")
    for topic in TOPICS:
        assert records.read(broker.bootstrap, topic, PARTITIONS, client_rack=rack)


def create_topics(broker):
    admin = AdminClient(records.client_config(broker.bootstrap))
    for created in admin.create_topics([NewTopic(topic, PARTITIONS, 3) for topic in TOPICS]).values():
        created.result(DEADLINE)
    return admin


class Group(contextlib.ExitStack):
    def __init__(self, broker, racks, **options):
        super().__init__()
        options |= {"group_id": f"{racks} {options}"}
        configs = (
            records.client_config(broker.bootstrap, **options) | ({"client.rack": rack} if rack else {})
            for rack in racks
        )
        self.members = [self.enter_context(contextlib.closing(Consumer(config))) for config in configs]
        for member in self.members:
            member.subscribe(TOPICS)

    def numbers(self):
        """Of each member's partitions."""
        for member in self.members:
            member.consume(1000, 0)
        return [sorted(each.partition for each in member.assignment()) for member in self.members]

    def is_at_home(self):
        return self.numbers() == [[0, 0, 3, 3], [1, 1, 4, 4], [2, 2, 5, 5]]


def test_clients_and_operators_see_the_zones(brokers):
    first, *_ = start(brokers, ["a", "b", "a", ""])
    admin = create_topics(first)
    nodes = admin.describe_cluster().result(DEADLINE).nodes
    assert [node.rack for node in sorted(nodes, key=lambda node: node.id)] == ["a", "b", "a", None]
    (configs,) = admin.describe_configs([ConfigResource("broker", str(nodes[0].id))]).values()
    assert configs.result(DEADLINE)["broker.rack"].value == nodes[0].rack
    for owner, zone in reversed(list(zip(brokers.members, ["a", "b", "a", None], strict=True))):
        brokers.move("orders-partition-0", owner)
        assert replica_zones(first, "orders")[0] == [zone] * 3

    records.write(first.bootstrap, "orders", [{"value": bytes(10_000)}])
    for label, rack in {"same": "a", "other": "b", "unknown": ""}.items():
        name = f'oxbow_kafka_fetched_bytes_total{{client_zone="{label}"}}'
        assert first.metrics()[name] == 0
        records.read(first.bootstrap, "orders", client_rack=rack)
        assert 10_000 < first.metrics()[name] < 11_000
    status = first.ctl("status").stdout
    assert re.search(rf"ZONE\n(.*\n)*{first.id} .* a\n", status)
    assert re.findall(r"broker (\S+): it has no zone", status) == [brokers.members[-1].id]


@pytest.mark.parametrize("zone", ["eu west", "z" * 64])
def test_a_bad_name_is_refused(new_broker, zone):
    new_broker.launch(f"brokerZone={zone}")
    assert not new_broker.wait_ready() and "is not a zone's name" in new_broker.log()


def test_groups_follow_busy_partitions_into_their_zones(brokers):
    first, *_ = start(brokers, "abc", *QUICK)
    create_topics(first)
    new = {"group_protocol": "consumer"}
    with Group(first, "abc", **new) as uniform, Group(first, "abc", **new, group_remote_assignor="range") as ranges:
        wait_for(lambda: all(uniform.numbers() + ranges.numbers()), "assignments", DEADLINE, 0.1)
        write_until(first, lambda: all(is_at_home(first, topic) for topic in TOPICS), "the placement")
        wait_for(lambda: uniform.is_at_home() & ranges.is_at_home(), "new assignments", DEADLINE, 0.1)
    with Group(first, "abc", heartbeat_interval_ms=200) as classic:
        wait_for(classic.is_at_home, "a classic assignment", DEADLINE, 0.1)
    with Group(first, "aaa", **new) as together, Group(first, [""] * 3, **new) as plain:
        wait_for(lambda: set(map(len, together.numbers() + plain.numbers())) == {4}, "balance", DEADLINE, 0.1)
    with KafkaLoad(first.bootstrap, "steady", client_rack="elsewhere"):
        wait_for(lambda: "iB/s across zones" in first.ctl("status").stdout, "crossing bytes", DEADLINE, 0.1)


def test_nothing_is_placed_until_a_consumer_states_a_brokers_zone(brokers):
    def plan():
        return first.must("GET", "ownership/balance").json()

    def reports(member):
        return [each.get(member) for each in first.must("GET", "ownership/brokers").json().values()]

    first, *_ = start(brokers, "ab", *QUICK, fixed_owners("the test reads plans that must not be carried out"))
    create_topics(first)
    read_all(first, "")
    write_until(first, lambda: sum(each["bytesPerSecond"] for each in plan()["brokers"]) > 10_000, "load reports")
    assert not plan().get("boundaries")
    with KafkaLoad(first.bootstrap, "steady", client_rack="use2-az3\x1b[2J%s"):
        write_until(first, lambda: any(each["otherZone"] for each in reports("fetchedBytesPerSecond")), "its bytes")
    assert not plan().get("boundaries")
    status = first.ctl("status").stdout
    assert re.search(r"client.rack use2-az3\S+\[2J%s: .*%s', which is no broker's zone \(a, b\)", status)
    assert "\x1b" not in status
    read_all(first, "a")
    write_until(first, lambda: plan().get("boundaries"), "a plan to split")


def test_status_says_that_no_broker_has_a_zone(brokers):
    first, _ = start(brokers, ["", ""], *QUICK)
    create_topics(first)
    assert "zone" not in first.ctl("status").stdout.lower()
    read_all(first, "a")
    wanted = "client.rack a: consumers state it, but no broker has a zone"
    wait_for(lambda: wanted in first.ctl("status").stdout, "the rack in the status", DEADLINE, 0.1)


def test_the_limit_on_bundles_leaves_a_topic_out(brokers):
    first, *_ = start(brokers, "abc", *QUICK, "loadBalancerZoneMaximumBundles=5")
    create_topics(first)
    read_all(first, "a")
    write_until(first, lambda: re.search("loadBalancerZoneMaximumBundles.*topics=[12]", first.log()), "the warning")
    assert "HomeZone" not in first.must("GET", "ownership/moves").text
    first.must("POST", "brokers/configuration/loadBalancerZoneMaximumBundles/100")
    write_until(first, lambda: all(is_at_home(first, topic) for topic in TOPICS), "the placement")


@pytest.mark.soak
def test_a_zone_dies_and_returns_under_load(brokers):
    members = start(brokers, "abcabc", *QUICK)
    witness, victims = members[1], members[::3]  # the leader is among them
    with KafkaLoad(witness.bootstrap, "orders", client_rack="a") as load:
        wait_for(lambda: is_at_home(witness, "orders"), "the placement", DEADLINE, 0.2)
        for victim in victims:
            victim.kill()
        load.advance()
        assert replica_zones(witness, "orders")[1:] == [["b"], ["c"]]
        for victim in victims:
            victim.start()
        wait_for(lambda: is_at_home(witness, "orders"), "the return", DEADLINE, 0.2)
        load.advance()


@pytest.mark.soak
def test_a_broker_of_the_previous_release_without_a_zone_works_beside_zones(brokers):
    first, *_ = start(brokers, "abc", *QUICK)
    with KafkaLoad(first.bootstrap, "orders", client_rack="a") as load:
        wait_for(lambda: is_at_home(first, "orders"), "the placement", DEADLINE, 0.2)
        brokers.new_member = type("Released", (Member,), {"build": release_build()})
        (old,) = brokers.start(1)
        brokers.move("orders-partition-1", old)
        assert replica_zones(first, "orders")[1] == [None]
        load.advance()
        assert old.stop() == 0
        wait_for(lambda: is_at_home(first, "orders"), "the return", DEADLINE, 0.2)
        load.advance()


@pytest.mark.soak
def test_without_zones_shares_are_even_from_two_to_twelve_brokers(brokers):
    def is_even():
        first.rest("POST", "ownership/balance")
        with Connection(first.bootstrap) as connection:
            shares = collections.Counter(each.leader_id for each in connection.metadata("wide").partitions)
        count = len(brokers.members)
        return -1 not in shares and len(shares) == count and all(0.8 <= n * count / 144 <= 1.2 for n in shares.values())

    (first,) = brokers.start(1, BY_NUMBER)
    records.create(first.bootstrap, "wide", 144)
    while len(brokers.members) < 12:
        brokers.start(1, BY_NUMBER)
        wait_for(is_even, f"even shares of {len(brokers.members)} brokers", DEADLINE, 0.3)
