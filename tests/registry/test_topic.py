"""The topic `_schemas` keeps every schema and every used id, whatever clients and operators do to it."""

import json
import shutil

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic
from registry import avro_record, checked_registry
from waiting import wait_for

TOPIC = "persistent/public/default/_schemas"
LEAP = 1_000_000

pytestmark = pytest.mark.filterwarnings("ignore:alter_configs")


def add(broker, name):
    return broker.register(name, avro_record(name))


def refusal(broker, name):
    answer = broker.registry("POST", f"/subjects/{name}/versions", {"schema": avro_record(name)}).json()
    assert answer["error_code"] == 42205, answer
    return answer["message"]


def status(broker):
    return broker.registry("GET", "/oxbow/status").ok().json()


def admin(broker, verb, argument):
    client = AdminClient({"bootstrap.servers": broker.bootstrap})
    return [future.result(60) for future in getattr(client, verb)([argument]).values()]


def configure(broker, configs):
    admin(broker, "alter_configs", ConfigResource("topic", "_schemas", set_config=configs))


def write_foreign(broker, name, number):
    """Writes a schema as another registry does, and returns the producer's error or None."""
    errors = []
    producer = Producer({"bootstrap.servers": broker.bootstrap, "compression.type": "gzip"})
    key = {"keytype": "SCHEMA", "subject": name, "version": 1, "magic": 1}
    value = {"subject": name, "version": 1, "id": number, "schema": avro_record(name), "deleted": False}
    producer.list_topics("_schemas", 60)
    producer.produce("_schemas", json.dumps(value), json.dumps(key), on_delivery=lambda e, _: errors.append(e))
    producer.flush(60)
    return errors[0]


def stored_ids(broker):
    settings = {"group.id": "g", "enable.partition.eof": True, "enable.auto.commit": False, "fetch.wait.max.ms": 10}
    consumer = Consumer({"bootstrap.servers": broker.bootstrap, **settings})
    consumer.assign([TopicPartition("_schemas", 0, OFFSET_BEGINNING)])
    ids = set()
    while not (record := consumer.poll(60)).error():
        ids.add(json.loads(record.value() or "{}").get("id"))
    consumer.close()
    return ids - {None}


def test_a_deleted_id_is_not_used_again_after_compaction(broker):
    assert [add(broker, "kept"), add(broker, "gone")] == [1, 2]
    broker.registry("DELETE", "/subjects/gone").ok()
    assert add(broker, "gone") == 2
    broker.registry("DELETE", "/subjects/gone").ok()
    broker.registry("DELETE", "/subjects/gone?permanent=true").ok()
    broker.restart()
    wait_for(lambda: stored_ids(broker) == {1}, "the compaction", 60, 0.2)
    broker.restart("kill")
    assert add(broker, "new") == 3
    assert broker.registry("POST", "/oxbow/reserve", {"id": 500}).ok().json()["highestId"] == 500
    assert broker.registry("POST", "/oxbow/reserve", {"id": 2**31}).status == 422
    broker.restart()
    assert add(broker, "newer") == 501


@pytest.mark.parametrize("backup_has", ["schemas", "no topic", "never had the port on"])
def test_one_backup_of_everything_is_restored_twice(new_broker, tmp_path, backup_has):
    new_broker.registry_on = backup_has != "never had the port on"
    broker = new_broker.start()
    ids = [add(broker, "old")] if backup_has == "schemas" else []
    broker.stop()
    broker.registry_on = True
    backup = shutil.copytree(broker.data, tmp_path / "backup")
    for life in range(3):
        ids.append(add(broker.start(), f"first{life}"))
        broker.restart()
        ids.append(add(broker, f"second{life}"))
        assert ids[-1] == ids[-2] + 1 and (ids[-1] > LEAP) == (life > 0)
        broker.stop()
        shutil.rmtree(broker.data)
        shutil.copytree(backup, broker.data)
    assert len(set(ids)) == len(ids)


def test_files_that_are_rolled_back_in_place_repeat_no_id(broker, tmp_path):
    add(broker, "old")
    broker.stop()
    snapshot = shutil.copytree(broker.data, tmp_path / "snapshot")
    assert add(broker.start(), "lost") == 2
    broker.stop()
    shutil.rmtree(broker.data / "store")
    shutil.copytree(snapshot, broker.data, dirs_exist_ok=True)  # the metadata keeps its inode
    broker.start().registry("GET", "/subjects").ok()
    broker.restart()
    first = add(broker, "first")
    broker.restart()
    assert 1000 < first < LEAP and add(broker, "second") == first + 1


def test_restored_metadata_finds_the_newer_schemas(broker, tmp_path):
    add(broker, "old")
    broker.stop()
    backup = shutil.copytree(broker.data / "metadata", tmp_path / "backup")
    add(broker.start(), "newer")
    broker.stop()
    shutil.copytree(backup, broker.data / "metadata", dirs_exist_ok=True)
    broker.restore_in_place().start()
    assert add(broker, "newer") == 2 and add(broker, "newest") > LEAP


def test_another_registry_writes_until_the_take_over(broker):
    admin(broker, "create_topics", NewTopic("_schemas", 1, config={"cleanup.policy": "compact"}))
    for number in (7, 8):
        assert write_foreign(broker, f"theirs{number}", number) is None
        assert add(broker, f"theirs{number}") == number
    assert "take-over" in refusal(broker, "ours") and status(broker)["state"] == "follower"
    assert broker.registry("POST", "/oxbow/reserve", {"id": 500}).status == 422
    first, again = (broker.registry("POST", "/oxbow/take-over", {}).ok().json() for _ in range(2))
    assert first == again and first["writable"]
    assert add(broker, "ours") == first["highestId"] + 1 > LEAP
    assert write_foreign(broker, "late", 9).name() == "POLICY_VIOLATION"


def test_an_unsuitable_topic_is_refused_with_its_remedy(broker):
    broker.must("PUT", TOPIC)
    assert "exactly one partition" in refusal(broker, "a")
    broker.must("DELETE", TOPIC)
    admin(broker, "create_topics", NewTopic("_schemas", 2, config={"cleanup.policy": "compact"}))
    assert "exactly one partition" in refusal(broker, "a") and status(broker)["state"] == "unusable"
    admin(broker, "delete_topics", "_schemas")
    admin(broker, "create_topics", NewTopic("_schemas", 1))
    assert "cleanup.policy=compact" in refusal(broker, "a")
    configure(broker, {"cleanup.policy": "compact"})
    wait_for(lambda: status(broker)["writable"], "the new policy")
    assert add(broker, "a") > LEAP  # the deleted topic may have had ids


def test_nothing_deletes_or_forks_the_schemas_while_the_port_is_on(broker):
    add(broker, "kept")
    broker.restart("kill")
    for method, path, body in [
        ("DELETE", "/partitions?force=true", None),
        ("DELETE", "-partition-0?force=true", None),
        ("POST", "/partitions", "2"),
        ("POST", "/terminate/partitions", None),
    ]:
        answer = broker.rest(method, TOPIC + path, body)
        assert answer.status >= 400 and "schemaRegistryPort" in answer.text, (path, answer.text)
    assert "schema registry" in broker.ctl("produce", "_schemas", "--key", "k", stdin="x\n", status=1).stderr
    for verb, argument in [
        ("create_partitions", NewPartitions("_schemas", 2)),
        ("alter_configs", ConfigResource("topic", "_schemas", set_config={"cleanup.policy": "compact,delete"})),
        ("alter_configs", ConfigResource("topic", "_schemas", set_config={"retention.ms": "1"})),
    ]:
        with pytest.raises(KafkaException, match="schemaRegistryPort"):
            admin(broker, verb, argument)
    for verb, argument in [("delete_topics", "_schemas"), ("delete_records", TopicPartition("_schemas", 0, 1))]:
        with pytest.raises(KafkaException, match="POLICY_VIOLATION"):
            admin(broker, verb, argument)
    broker.registry_on = False
    broker.restart()
    assert write_foreign(broker, "theirs", 2) is None and stored_ids(broker) == {1, 2}
    admin(broker, "delete_topics", "_schemas")


@pytest.mark.soak
def test_pulsars_ways_of_deleting_messages_leave_the_schemas(broker):
    add(broker, "compacted")
    add(broker, "gone")
    broker.registry("DELETE", "/subjects/gone").ok()
    broker.registry("DELETE", "/subjects/gone?permanent=true").ok()
    broker.restart()
    wait_for(lambda: stored_ids(broker) == {1}, "the compaction", 60, 0.2)
    add(broker, "recent")
    broker.stop()
    broker.start(
        "brokerDeleteInactiveTopicsFrequencySeconds=1",
        "brokerDeleteInactiveTopicsMaxInactiveDurationSeconds=1",
        "brokerDeleteInactivePartitionedTopicMetadataEnabled=true",
        "ttlDurationDefaultInSeconds=1",
    )
    configure(broker, {"cleanup.policy": "compact", "retention.ms": "1", "retention.bytes": "1"})
    broker.must("POST", "namespaces/public/default/retention", '{"retentionTimeInMinutes":0,"retentionSizeInMB":0}')
    broker.must("POST", "namespaces/public/default/clearBacklog")
    for method, path in [("DELETE", "truncate"), ("POST", "trim"), ("DELETE", "subscription/__compaction?force=true")]:
        assert broker.rest(method, f"{TOPIC}/{path}").status < 500
    broker.must("PUT", "persistent/public/default/idle")
    wait_for(
        lambda: "idle" not in broker.must("GET", "persistent/public/default").text, "an inactive topic's end", 60, 0.2
    )
    broker.restart()
    assert stored_ids(broker) == {1, 3} and add(broker, "new") == 4


@pytest.mark.soak
def test_a_replicated_copy_follows_until_it_takes_over(new_broker, tmp_path):
    with checked_registry(tmp_path / "west") as west:
        east = new_broker.start("clusterName=east")
        west.start("clusterName=west")
        east.ctl("clusters", "create", "west", "--url", west.web_url, "--broker-url", west.url)
        east.ctl("tenants", "update", "public", "--allowed-clusters", "east,west")
        east.ctl("namespaces", "set-clusters", "public/default", "--clusters", "east,west")
        for number in (1, 2):
            assert add(east, f"east{number}") == number
            wait_for(lambda n=number: status(west)["versions"] == n, "the copy", 60)
        wait_for(lambda: status(west)["state"] == "follower", "the copy's configs", 60)
        assert "take-over" in refusal(west, "west")
        west.registry("POST", "/oxbow/take-over", {}).ok()
        own = add(west, "west")
        assert add(east, "late") == 3 and own > LEAP
        wait_for(lambda: "schema registry writes this topic" in east.log(), "the replicator's refusal", 60)
        assert stored_ids(west) == {1, 2, own}


def test_ids_do_not_start_over_when_the_topic_was_deleted(broker):
    assert add(broker, "first") == 1
    broker.registry_on = False
    admin(broker.restart(), "delete_topics", "_schemas")
    broker.registry_on = True
    second = add(broker.restart(), "second")
    assert second > LEAP
    assert add(broker.restart(), "third") == second + 1
