"""The REST routes behind the web console, and its build."""

import base64
import contextlib
import os
import shutil
import subprocess
import sys
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import bulk
import pulsar
import pytest
from mirroring import Log, until
from oxbowd import SMALL, Broker
from records import write
from rest import request, topic_path
from secured import BROKER_LOGIN, Caller, settings, token
from toolchain import need

TOP = Path(__file__).resolve().parents[2]
PLAIN_TOPIC = topic_path("plain")


@pytest.fixture(scope="module")
def api(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("console")) as broker:
        caller = Caller(broker.start(*SMALL, "kafkaServicePort=0", "producerResendWindowSeconds=0"))
        caller.must("PUT", f"{PLAIN_TOPIC}/subscription/s")
        caller.must("PUT", f"{topic_path('split')}/partitions", 3)
        yield caller
        assert broker.stop() == 0 and broker.trouble() is None, broker.trouble()


def browse(api, topic, **query):
    """The values of all pages."""
    page = api.must("GET", f"{topic_path(topic)}/messages?{urllib.parse.urlencode(query)}").json()
    values = [base64.b64decode(message["value"]["base64"]).decode() for message in page["messages"]]
    return values + (browse(api, topic, **query | {"before": page["next"]}) if page["next"] else [])


def countdown(end, start=0):
    return [str(number) for number in reversed(range(start, end))]


def test_pages_cross_batches_ledgers_and_protocols_and_move_no_cursor(api):
    path = topic_path("both")
    api.must("PUT", f"{path}/subscription/s")
    client = pulsar.Client(api.server.url)
    producer = client.create_producer("both", batching_enabled=True, compression_type=pulsar.CompressionType.LZ4)
    for number in range(30):
        producer.send_async(b"%d" % number, lambda *_: None)
    producer.flush()
    client.close()
    api.must("PUT", f"{path}/unload")
    Log(api.server, "both").write(range(30, 300), compression_type="zstd")
    before = api.server.stats("both")["subscriptions"]["s"]["msgBacklog"]
    assert browse(api, "both", limit=7) == countdown(300)
    assert browse(api, "both", limit=2, filter="29") == [value for value in countdown(300) if "29" in value]
    assert {name: s["msgBacklog"] for name, s in api.server.stats("both")["subscriptions"].items()} == {"s": before}
    newest = api.must("GET", f"{path}/messages").json()["newest"]
    api.must("POST", f"{path}/messages", {"value": "new"})
    assert browse(api, "both", after=newest) == ["new"]


def test_a_long_search_continues_where_it_stopped(api):
    api.must("PUT", f"{topic_path('long')}/subscription/s")
    bulk.publish(api.server.port, "long", 1, b"needle")
    bulk.publish(api.server.port, "long", 2500)
    assert api.must("GET", f"{topic_path('long')}/messages?filter=needle").json()["entriesRead"] == 2000
    assert browse(api, "long", filter="needle") == ["needle"]


def test_entries_that_fail_to_decompress_count_against_the_limit(api):
    api.must("PUT", f"{topic_path('bomb')}/subscription/s")
    bulk.publish(api.server.port, "bomb", 10, compression=3, uncompressed_size=8 << 20)
    assert api.must("GET", f"{topic_path('bomb')}/messages").json()["entriesRead"] == 2


def test_deleted_records_are_hidden(api):
    assert Log(api.server, "cut").create().write(range(10)).trim(4) == 0
    assert browse(api, "cut-partition-0") == countdown(10, 4)


def test_a_compacted_log_is_read_across_its_gaps(api):
    configs = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0, "segment.ms": 100}
    Log(api.server, "table").create(1, configs)
    path = topic_path("table-partition-0")
    for keys in ("abbbcb", "bbdb"):
        write(api.server.bootstrap, "table", [{"key": key, "value": key} for key in keys], batch_num_messages=1)
        api.must("PUT", f"{path}/unload")

    def compacted():
        api.call("PUT", f"{path}/compaction")
        api.call("POST", f"{path}/trim")
        return browse(api, "table-partition-0", limit=3) == list("bdca")

    until(compacted, "only the last value of each key")


def test_preview_counts_acknowledgement_holes(api):
    path = f"{topic_path('holes')}/subscription/s"
    with bulk.subscribe(api.server.port, "holes") as consumer:
        bulk.publish(api.server.port, "holes", 10, publish_time=1000)
        ledger = bulk.publish(api.server.port, "holes", 10, publish_time=2000)
        bulk.acknowledge(consumer, ledger, range(0, 20, 3))
    assert api.must("GET", f"{path}/reset-preview/0").json() == {"skipped": 0, "replayed": 7, "backlogAfter": 20}
    assert api.must("GET", f"{path}/reset-preview/1500").json() == {"skipped": 6, "replayed": 3, "backlogAfter": 10}
    api.must("POST", f"{path}/resetcursor/1500")
    assert api.server.stats("holes")["subscriptions"]["s"]["msgBacklog"] == 10


def test_search_lists_a_partitioned_topic_once(api):
    search = "namespaces/public/default/topic-search?search=PL&limit=1"
    assert api.must("GET", search).json() == {"total": 2, "offset": 0, "topics": [{"name": "plain", "partitions": 0}]}
    assert api.must("GET", f"{search}&after=plain").json()["topics"] == [{"name": "split", "partitions": 3}]


def test_a_write_appears_in_exactly_one_sample(new_broker):
    api = Caller(new_broker.start(*SMALL))
    api.must("PUT", PLAIN_TOPIC)

    def samples():
        return api.must("GET", "broker-stats/traffic").json()["samples"]

    assert samples() == []
    api.must("POST", f"{PLAIN_TOPIC}/messages", {"value": "x"})
    assert api.must("GET", "broker-stats/load").json()["busiest"][0]["name"].endswith("/plain")
    count = len(samples())
    until(lambda: len(samples()) >= count + 2, "two more samples")
    assert [sample["messagesIn"] > 0 for sample in samples() if sample["latencyMs"]] == [True]


@pytest.mark.parametrize(
    ("path", "body", "status", "reason"),
    [
        (f"{PLAIN_TOPIC}/messages?limit=0", None, 400, "limit"),
        (f"{PLAIN_TOPIC}/messages?before=1:2", None, 400, "message id"),
        (f"{PLAIN_TOPIC}/messages?after=1:2:3:4", None, 400, "message id"),
        (f"{PLAIN_TOPIC}/messages", {"value": 1}, 400, "value"),
        (f"{PLAIN_TOPIC}/messages", {"value": "", "properties": {"a": 1}}, 400, "properties"),
        (f"{PLAIN_TOPIC}/subscription/none/reset-preview/0", None, 404, "Subscription none"),
        (f"{topic_path('split')}/messages", None, 405, "partitioned"),
        (f"{topic_path('none')}/messages", {"value": ""}, 404, "not found"),
        ("namespaces/public/none/topic-search", None, 404, "public/none"),
        ("broker-stats/topic-load?topic=t:20001", None, 400, "at most"),
        ("/console/..%2Fdata", None, 404, "no such file"),
    ],
)
def test_bad_requests_say_why(api, path, body, status, reason):
    answer = api.call("POST" if body else "GET", path, body)
    assert answer.status == status and reason in answer.reason(), answer.text


def test_a_relayed_request_needs_the_callers_permission(zookeeper, chroot, cluster_a, new_broker, tmp_path):
    stores = f"metadataStoreUrl=zk:{zookeeper.address}{chroot}", f"bookkeeperMetadataServiceUri={cluster_a.uri}"
    root = Caller(new_broker.start(*stores, *settings(**BROKER_LOGIN)), token("root"))
    root.must("PUT", f"{PLAIN_TOPIC}/subscription/s")
    root.must("POST", "namespaces/public/default/permissions/writer", ["produce"])
    with Broker(tmp_path / "other") as other:
        url = f"{other.start(*new_broker.settings).web_url}/admin/v2/{PLAIN_TOPIC}/messages"
        headers = Caller(other, token("writer")).headers
        assert request("POST", url, '{"value": "no"}', headers, follow=False).status == 307
        headers["Prefer"] = "no-redirect"
        assert request("POST", url, '{"value": "yes"}', headers, follow=False).status == 200
        assert request("GET", url, None, headers, follow=False).status == 403
    assert browse(root, "plain") == ["yes"]


def test_a_running_publish_keeps_its_producer_name(broker, cluster_a):
    api = Caller(broker)
    api.must("PUT", f"{PLAIN_TOPIC}/subscription/s")
    api.must("POST", f"{PLAIN_TOPIC}/messages", {"value": "0"})
    with ThreadPoolExecutor(1) as pool, api.connect() as rival:
        with contextlib.ExitStack() as frozen:
            for bookie in cluster_a.bookies:
                frozen.callback(bookie.freeze().thaw)
            publish = pool.submit(api.must, "POST", f"{PLAIN_TOPIC}/messages", {"value": "1"})
            name = until(lambda: broker.stats("plain")["publishers"], "its producer")[0]["producerName"]
            rival.send("producer", topic="plain", producer_name=name, producer_id=0, request_id=1)
            assert rival.expect("error").error() == "ProducerBusy"
        publish.result()
    assert browse(api, "plain") == countdown(2)


def test_the_page_is_small_and_has_a_strict_policy(api):
    need("npm")
    total = 0
    for name in ("", "console.js", "console.css", "icon.svg"):
        answer = api.server.http("GET", f"/console/{name}", headers={"Accept-Encoding": "gzip"}).ok()
        policy = answer.headers["Content-Security-Policy"]
        assert policy.startswith("default-src 'none'") and "unsafe" not in policy
        total += len(answer.body)
    assert total < 200_000
    assert api.server.events("oxbowd.console")[0].endswith(f":{api.server.web_port}/console/")
    assert '"resolved"' not in (TOP / "console/package-lock.json").read_text()


def test_without_node_the_page_says_what_is_missing(tmp_path):
    for folder in ("console", "tools"):
        shutil.copytree(TOP / folder, tmp_path / folder)
    command = [sys.executable, tmp_path / "tools/consolegen.py", "--embed", tmp_path]
    assert subprocess.run(command, env=os.environ | {"PATH": "", "CI": "true"}).returncode == 1
    subprocess.run(command, env=os.environ | {"PATH": "", "CI": ""}, check=True)
    embedded = (tmp_path / "console_files.c").read_text().replace("\n", "")
    assert ",".join(map(str, b"node is not installed")) in embedded
