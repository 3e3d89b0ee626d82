"""Pulsar's routes and commands after a take: they go on working, or `check` has named them."""

import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatch
from pathlib import Path

import jvm
import pytest
from rest import topic_path
from rest_producer import ITEM, expect_encodings, ids, produce, schema, stored
from sites import SECONDS
from waiting import wait_for

SPEC = Path(__file__).parents[2] / "spec"
TABLE = json.loads((SPEC / "pulsar_routes.json").read_text())


@pytest.mark.soak
def test_the_tables_have_every_route_and_command_of_pulsar(peers):
    command = [*jvm.command("pulsar"), Path(__file__).with_name("PulsarRoutes.java")]
    found = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    listed = {f"{method} {path}" for path, methods in TABLE["routes"].items() for method in methods.split()}
    assert set(re.findall(r"ROUTE (.*)", found)) == listed
    lacking = [path for group in TABLE["unsupported"] for path in group["paths"]]
    queries = re.findall(r"QUERY (\S+) \w+ (.*)", found)
    parameters = {name for name, path in queries if not any(fnmatch(path, pattern) for pattern in lacking)}
    assert parameters == set(json.loads((SPEC.parent / "tests/structure/fields.json").read_text())["parameters"])
    found = found.replace("LookupTopic", "Lookup").replace("TopicMetadata", "Metadata")
    handled = {re.sub(r"\B([A-Z])", r"_\1", name).upper() for name in re.findall(r"HANDLER Command(.*)", found)}
    known = set(json.loads((SPEC / "pulsar_commands.json").read_text())["commands"])
    assert handled == known - {"PING", "PONG", "OXBOW_TRANSFER"}


def test_check_names_the_routes_that_a_guest_lacks(site, namespace, guest):
    groups = site.must(guest, "GET", f"pulsar/check?namespace={namespace}")["unsupported"]
    named = {route for group in groups for route in group["routes"]}
    for path, methods in TABLE["routes"].items():
        sample = re.sub(r"\{[^}]*\}", "x", path.replace("{topic-domain}", "persistent"))
        allowed = site.rest(guest, "OPTIONS", sample).headers.get("Allow", "").split(",")
        for method in methods.split():
            assert (method in allowed) != (f"{method} {path}" in named), (method, path)
    said = guest.ctl("pulsar", "check", namespace).stdout
    assert all(word in said for group in groups for word in (group["name"], *group["paths"], *group["commands"]))


def transcript(site, server, topic):
    """What a series of requests answers and stores, without what differs from run to run."""
    site.must(server, "PUT", f"{topic_path(topic)}/partitions", 2)
    site.must(server, "PUT", f"{topic_path(topic)}/subscription/s")
    plain = {"payload": json.dumps(ITEM)}
    full = plain | {"key": "7", "properties": {"a": "b"}, "eventTime": 1000, "sequenceId": 9, "deliverAfterMs": 5000}
    schemas = {"keySchema": schema("INT32"), "valueSchema": schema("AVRO")}
    for members in (schemas, {"schemaVersion": 0, "producerName": "me"}):
        answer = produce(server, topic, full, plain, suffix="/partitions/1", **members)
        yield json.loads(re.sub(r'"\d+:', '"', answer.text))
        for message in (stored(server, topic, message_id) for message_id in ids(answer)):
            names = ("PROPERTY", "partition-key", "producer-name", "sequence-id", "event-time", "deliver-at-time")
            yield message.body, [message.headers[f"X-Pulsar-{name}"] for name in names]
    registered = site.must(server, "GET", f"schemas/{topic.split('//')[1]}/schema")
    yield registered["type"], registered["properties"], json.loads(registered["data"])
    site.must(server, "POST", f"{topic_path(topic)}/terminate/partitions")
    [failed] = produce(server, topic, plain, suffix="/partitions/1", **schemas).ok().json()["messagePublishResults"]
    yield failed | {"errorMsg": "terminated" in failed["errorMsg"]}


@pytest.mark.soak
def test_the_rest_producer_answers_and_stores_what_pulsars_does(site, namespace, guest):
    expect_encodings(site.pulsar, f"persistent://{namespace}/t")
    expected = list(transcript(site, site.pulsar, f"persistent://{namespace}/before"))
    site.take(namespace)
    assert list(transcript(site, guest, f"persistent://{namespace}/after")) == expected
    answer = produce(guest, f"persistent://{namespace}/before", keySchema=schema("INT32"), valueSchema=schema("AVRO"))
    assert answer.ok().json()["schemaVersion"] == 0


def test_the_rest_producer_works_through_either_side(site, namespace, guest):
    """Pulsar would never answer for `used` after the take, because it remembers having owned that topic."""
    used, fresh = (f"persistent://{namespace}/{name}" for name in ("used", "fresh"))
    for topic in (used, fresh):
        site.must(site.pulsar, "PUT", f"{topic_path(topic)}/subscription/s")
    assert produce(guest, used, "a", follow=False).status == 307
    sent = ids(produce(guest, used, "a"))
    site.take(namespace)
    sent += ids(produce(guest, used, "b", follow=False))
    assert stored(guest, fresh, *ids(produce(site.pulsar, fresh, "c"))).text == "c"
    site.give_back(namespace)
    assert [stored(site.pulsar, used, message_id).text for message_id in sent] == ["a", "b"]


@pytest.mark.soak
def test_the_rest_producer_stores_nothing_twice_while_its_topic_moves(site, namespace, guest):
    topic, other = f"persistent://{namespace}/t", site.start_guest()
    site.must(site.pulsar, "PUT", f"{topic_path(topic)}/subscription/s")
    site.take(namespace)
    results = []
    order = (guest, other) if site.owner(topic) is other else (other, guest)
    with ThreadPoolExecutor(1) as pool:
        for to in order * 5:
            move = pool.submit(site.guests.move, topic, to)
            while not move.done():
                results += produce(guest, topic, *"abc").ok().json()["messagePublishResults"]
            move.result()
    confirmed = sum(result["errorCode"] == 0 for result in results)
    unknown = sum("not confirmed" in result.get("errorMsg", "") for result in results)
    backlog = site.must(guest, "GET", f"{topic_path(topic)}/stats")["subscriptions"]["s"]["msgBacklog"]
    assert 0 < confirmed <= backlog <= confirmed + unknown


def test_statistics_list_the_compaction_subscription_as_pulsars_do(site, namespace, guest):
    topic = f"persistent://{namespace}/t"
    path = topic_path(topic)
    site.must(site.pulsar, "PUT", f"{path}/subscription/s")
    ids(produce(site.pulsar, topic, {"key": "k", "payload": "a"}))
    site.must(site.pulsar, "PUT", f"{path}/compaction")
    wait_for(lambda: site.must(site.pulsar, "GET", f"{path}/compaction")["status"] == "SUCCESS", "compacted", SECONDS)
    ids(produce(site.pulsar, topic, "b", "c"))
    site.must(site.pulsar, "POST", f"{path}/subscription/s/skip_all")
    site.must(site.pulsar, "PUT", f"{path}/unload")
    theirs = site.must(site.pulsar, "GET", f"{path}/stats")
    site.take(namespace)
    ours = site.must(guest, "GET", f"{path}/stats")
    assert ours["backlogSize"] == 0
    theirs, ours = (stats["subscriptions"]["__compaction"] for stats in (theirs, ours))
    assert set(theirs) <= set(ours) and ours["msgBacklog"] == 2
    assert all(ours[name] == theirs[name] for name in ("msgBacklog", "type", "isDurable", "consumers"))
