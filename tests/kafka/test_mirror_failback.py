"""Mirroring between Oxbow clusters: failback, loops and chains. Also sources that change at a bad moment."""

import contextlib
import io
import select
import shutil
import socket
import struct
import time
from types import SimpleNamespace

import pytest
from confluent_kafka import Producer
from held_ready import ComparisonLink
from link import Link
from mirroring import Log, Mirror, converge, until
from oxbowd import checked_broker
from protocol import MESSAGES, Codec
from records import DEADLINE, client_config, read, write
from tiers import soak_except


@pytest.fixture
def sites(tmp_path):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(checked_broker(tmp_path / name)).start() for name in "abc"]


def values(log):
    return [int(message.value()) for message in read(log.bootstrap, log.name)]


def mirrored(sites):
    """A topic with 15 records on the first site, its copy on the second, and the mirrors of both directions."""
    a, b, _ = sites
    original = Log(a, "t").create().write(range(15), enable_idempotence=True)
    forward, back = Mirror(b, "forward").create(a), Mirror(a, "back").create(b)
    return original, forward.add(original), forward, back


def test_a_failback_sets_divergent_records_aside(sites):
    original, copy, forward, back = mirrored(sites)
    forward.fail_over()
    original.write(range(100, 105)).commit(20)
    copy.write(range(15, 25)).commit(17)
    converge(copy, back.add(copy))
    aside = back.wait(original, divergentRecords=5)["divergentTopic"]
    assert f"5 divergent records, offsets 15 to 19, were moved to topic {aside}" in back.ctl("describe")
    assert values(Log(sites[0], aside)) == [*range(100, 105)]
    until(lambda: original.committed() == 17, "the offset that refers to divergent records is replaced")
    sites[0].restart("kill")
    back.fail_over()
    assert values(original.write([25])) == [*range(26)]


def test_a_topic_moves_back_and_forth(sites):
    idle, active, stopping, starting = mirrored(sites)
    for n in range(15, 20):
        stopping.fail_over()
        converge(active.write([n], enable_idempotence=True), starting.add(active))
        assert starting.wait(idle, lag=0)["divergentRecords"] == 0
        idle, active, stopping, starting = active, idle, starting, stopping
    epochs = [message.leader_epoch() for message in read(idle.bootstrap, "t")][14:]
    assert values(idle) == [*range(20)] and epochs == sorted(set(epochs))


@pytest.mark.parametrize("restart", soak_except([False, True], True))
def test_a_new_producer_with_a_mirrored_id_is_no_duplicate(sites, restart):
    _, copy, forward, _ = mirrored(sites)
    forward.fail_over()
    if restart:
        sites[1].restart("kill")
    assert values(copy.write(range(15, 30), enable_idempotence=True)) == [*range(30)]
    assert len({batch[43:53] for batch in copy.batches()}) == 2, "the clusters draw different producer ids"


def test_a_failback_without_the_peers_mirror_needs_consent(sites):
    original, copy, forward, back = mirrored(sites)
    forward.fail_over()
    forward.ctl("delete")
    assert "truncate" in back.ctl("add", "--topics", "t", status=1)
    assert values(original.write([100])) == [*range(15), 100]
    converge(copy.write([15]), back.add(copy, "--truncate"))
    assert values(Log(sites[0], back.wait(original, divergentRecords=16)["divergentTopic"])) == [*range(15), 100]


def test_loops_are_refused_and_a_chain_survives_a_failover_in_its_middle(sites):
    a, b, c = sites
    original, copy, forward, back = mirrored(sites)
    third = Mirror(c).create(b).add(copy)
    assert "loop" in Mirror(a, "self").ctl("create", "--bootstrap-servers", a.bootstrap, status=1)
    assert "loop: the source's mirror 'forward'" in back.ctl("add", "--topics", "t", status=1)
    assert "loop" in Mirror(a, "round").create(c).ctl("add", "--topics", "t", "--truncate", status=1)
    converge(original.write([15]), third)
    forward.fail_over()
    converge(copy.write([16], enable_idempotence=True), third)
    converge(third, back.add(copy))


def test_another_cluster_at_the_sources_address_is_not_copied(sites):
    a, _, c = sites
    _, copy, forward, _ = mirrored(sites)
    Log(c, "t").create().write(range(100, 130), batch_num_messages=1)
    assert "cluster" in forward.ctl("update", "--bootstrap-servers", c.bootstrap, status=1)
    c.stop()
    a.data = c.data
    a.restart()
    assert "cluster" in forward.wait(copy, state="FAILED", retrying=False)["error"]
    assert values(copy) == [*range(15)]


def as_fields(value):
    """A decoded message in the form that a codec writes."""
    if isinstance(value, SimpleNamespace):
        return {name: as_fields(member) for name, member in vars(value).items()}
    return [as_fields(item) for item in value] if isinstance(value, list) else value


class MetadataEditor(Link):
    """Shows each Metadata response to `edit`, which may return fields to replace.

    The responses name the link as the broker. A mirror that changes to another address would otherwise bypass it.
    """

    framed = True

    def edit(self, body):
        return None

    def new_tap(self):
        requests = {}  # the API key and version of each correlation id

        def tap(frame, reply):
            if not reply:
                requests[frame[8:12]] = struct.unpack_from(">hh", frame, 4)
                return frame
            key, version = requests.pop(frame[4:8])
            if key != MESSAGES["MetadataRequest"].api_key:
                return frame
            codec = Codec("MetadataResponse", version)
            body = codec.read(io.BytesIO(frame[9:]))
            for broker in body.brokers:
                broker.port = self.port
            response = frame[4:9] + codec.write(as_fields(body) | (self.edit(body) or {}))
            return struct.pack(">i", len(response)) + response

        return tap


def test_verify_skips_what_the_source_deletes_meanwhile(sites):
    source, starts = Log(sites[0], "t").create().write(range(15), batch_num_messages=1), iter([0])
    with MetadataEditor(sites[0].kafka_port) as link:
        mirror = Mirror(sites[1]).create(link, refresh_ms=3600000)
        mirror.add(source)
        mirror.fail_over()
        link.edit = lambda body: body.topics and source.trim(next(starts, 5))  # after verify has read the log start
        (row,) = mirror.json("verify")["partitions"]
    assert (row["from"], row["identicalBatches"]) == (5, 10)


@pytest.mark.soak
def test_a_wait_ends_if_the_groups_cannot_be_listed(sites):
    source = Log(sites[0], "t").create().write(range(15))
    with socket.socket() as closed, MetadataEditor(sites[0].kafka_port) as link:
        closed.bind(("127.0.0.1", 0))
        node = {"node_id": 99, "host": "127.0.0.1", "port": closed.getsockname()[1]}
        link.edit = lambda body: not body.topics and {"brokers": [node, *map(vars, body.brokers)]}
        said = Mirror(sites[1]).create(link).ctl("add", "--topics", source.name, "--wait", "--timeout", 50, status=1)
    assert "the group offsets cannot be copied for topic t" in said and "the broker keeps trying" in said


@pytest.mark.soak
def test_a_wait_outlasts_the_slow_creation_of_a_topic(sites):
    source = Log(sites[0], "t").create().write(range(15))
    with MetadataEditor(sites[0].kafka_port) as link:
        mirror = Mirror(sites[1]).create(link)
        held_until = []

        def hide_while_adding(body):
            if not body.topics or not sites[1].rest("GET", "mirrors").json()[0]["topics"]:
                return None
            held_until.append(time.monotonic() + 12)
            return time.monotonic() < held_until[0] and {"topics": [], "brokers": [*map(vars, body.brokers)]}

        link.edit = hide_while_adding
        assert "so the wait goes on" in mirror.ctl("add", "--topics", source.name, "--wait")


@pytest.mark.soak
@pytest.mark.parametrize("syncing", [False, pytest.param(True, marks=pytest.mark.soak)], ids=["idle", "during a sync"])
def test_a_silent_source_broker_does_not_hold_up_the_groups_of_the_others(sites, syncing):
    source = Log(sites[0], "t").create().write(range(15))
    with socket.create_server(("127.0.0.1", 0)) as silent, MetadataEditor(sites[0].kafka_port) as link:
        node = {"node_id": 99, "host": "127.0.0.1", "port": silent.getsockname()[1]}
        mirror = Mirror(sites[1]).create(link, refresh_ms=200 if syncing else 3600000)
        copy = mirror.add(source)
        mirror.settle()
        source.commit(3)  # an interrupted sync that has read an offset leaves the mirror at the source's next address
        link.edit = lambda body: not body.topics and {"brokers": [node, *map(vars, body.brokers)]}
        assert not syncing or select.select([silent], [], [], DEADLINE)[0]
        source.commit(7)
        assert "their sync at the failover failed: listing the groups" in mirror.fail_over()
    assert copy.committed() == 7


def test_ready_does_not_count_records_that_a_failback_cuts_off_during_the_check(sites):
    a, b, _ = sites
    with ComparisonLink(b) as link:
        original, copy, forward, back = mirrored(sites)
        forward.fail_over()
        original.write(range(100, 110))
        copy.write(range(15, 20))
        limit = "namespaces/public/default/maxTopicsPerNamespace"
        a.must("POST", limit, "1")  # the cut waits for the topic that takes the divergent records
        back.ctl("add", "--topics", "t")
        back.ctl("pause", "--all-topics")
        with link.hold_ready(back) as answer:
            assert original.offset() == 25
            a.must("DELETE", limit)
            until(lambda: original.offset() == 15, "the cut")
        assert answer.result().json()["topics"][0]["missingRecords"] == 5


def test_a_failback_lowers_a_group_that_the_peer_never_knew(sites):
    original, copy, forward, back = mirrored(sites)
    forward.fail_over()
    original.write(range(100, 125)).commit(40, "only here")
    converge(copy.write(range(15, 50)), back.add(copy))
    assert original.committed("only here") == 15


def back_up(broker, backup):
    broker.stop()
    shutil.copytree(broker.data, backup)
    broker.start()


def restore(broker, backup):
    broker.stop()
    shutil.rmtree(broker.data)
    shutil.move(backup, broker.data)
    broker.start()


def recover(mirror):
    mirror.ctl("resume", "--all-topics")
    mirror.ctl("watch", "--until-caught-up", status=1)
    mirror.ctl("recover", "--all-topics", "--truncate")
    mirror.ctl("watch", "--until-caught-up")


@pytest.mark.parametrize("new_records", soak_except([5, 10, 20], 10), ids=["shorter", "as long", "longer"])
def test_a_source_that_was_restored_from_a_backup_fails_the_copy(sites, tmp_path, new_records):
    """The shorter source ends inside the copy's second batch, so the copy is cut in two steps."""
    a = sites[0]
    original, copy, forward, _ = mirrored(sites)
    back_up(a, tmp_path / "backup")
    converge(original.write([15]).write(range(16, 25)), copy)
    forward.ctl("pause", "--all-topics")
    restore(a, tmp_path / "backup")
    original.write(range(100, 100 + new_records))
    forward.ctl("resume", "--all-topics")
    forward.ctl("ready", status=1)
    assert "restored from a backup" in forward.ctl("watch", "--until-caught-up", status=1)
    forward.ctl("verify", status=1)
    assert values(copy) == [*range(25)]
    forward.ctl("recover", "--all-topics", "--truncate")
    forward.ctl("watch", "--until-caught-up")
    converge(original, copy)
    shown = forward.wait(original, lag=0)
    assert (shown["divergentFrom"], shown["divergentTo"], shown["divergentRecords"]) == (15, 25, 10)
    asides = shown["divergentTopic"].split(",")
    assert [value for name in asides for value in values(Log(sites[1], name))] == [*range(15, 25)]


def test_a_group_is_lowered_to_the_start_of_the_batch_that_is_cut(sites, tmp_path):
    a = sites[0]
    original, copy, forward, _ = mirrored(sites)
    back_up(a, tmp_path / "backup")
    converge(original.write(range(15, 25), linger_ms=60_000), copy)
    copy.commit(25, "only here")
    forward.ctl("pause", "--all-topics")
    restore(a, tmp_path / "backup")
    original.write(range(100, 105))
    recover(forward)
    assert copy.committed("only here") == 15


COMPACTED = {"cleanup.policy": "compact,delete", "min.cleanable.dirty.ratio": 1}  # compacted only on request
LOG = "persistent/public/default/t-partition-0"


def fill(broker, numbers, batch=1):
    records = ({"key": b"%d" % n, "value": b"%d" % n} for n in numbers)
    write(broker.bootstrap, "t", records, batch_num_messages=batch, linger_ms=60_000 if batch > 1 else 0)


def compact(broker, entries):
    def done():
        broker.rest("PUT", f"{LOG}/compaction")
        return broker.must("GET", f"{LOG}/internalStats").json()["compactedLedger"]["entries"] == entries

    until(done, "the compaction")


def test_all_records_of_a_compacted_copy_are_reported_when_they_are_moved_aside(sites, tmp_path):
    """The copy is cut to the start at the first difference, so an earlier one is never looked for."""
    a, b, _ = sites
    original = Log(a, "t").create(1, COMPACTED)
    fill(a, range(5))
    assert original.trim(2) == 0
    back_up(a, tmp_path / "backup")
    fill(a, range(5, 15))
    forward = Mirror(b).create(a)
    copy = forward.add(original)
    forward.ctl("pause", "--all-topics")
    b.restart()  # closes the ledger
    compact(b, 13)
    copy.commit(10, "only here")
    restore(a, tmp_path / "backup")
    fill(a, range(100, 107))
    recover(forward)
    assert values(copy) == values(original)
    shown = forward.wait(original, lag=0)
    assert (shown["divergentFrom"], shown["divergentTo"], shown["divergentRecords"]) == (2, 15, 13)
    assert values(Log(b, shown["divergentTopic"])) == [*range(2, 15)]
    assert copy.committed("only here") == 2


@pytest.mark.soak
def test_no_compaction_passes_a_pending_cut(sites, tmp_path):
    a, b, _ = sites
    original = Log(a, "t").create(1, COMPACTED)
    fill(a, range(5))
    back_up(a, tmp_path / "backup")
    fill(a, range(5, 15))
    forward = Mirror(b).create(a, refresh_ms=3_600_000)
    copy = forward.add(original)
    forward.ctl("pause", "--all-topics")
    b.restart()  # closes the ledger
    copy.commit(10, "only here")
    restore(a, tmp_path / "backup")
    fill(a, range(100, 107))
    limit = "namespaces/public/default/maxTopicsPerNamespace"
    b.must("POST", limit, "1")
    forward.ctl("resume", "--all-topics")
    forward.ctl("watch", "--until-caught-up", status=1)
    forward.ctl("recover", "--all-topics", "--truncate")
    until(lambda: "cannot move the divergent records aside" in forward.ctl("describe"), "a cut that has to wait")
    b.must("PUT", f"{LOG}/compaction")
    until(lambda: b.must("GET", f"{LOG}/compaction").json()["status"] != "RUNNING", "the end of the compaction")
    b.must("DELETE", limit)
    assert forward.wait(original, divergentFrom=5, lag=0)["divergentRecords"] == 10
    converge(original, copy)
    assert copy.committed("only here") == 5


@pytest.mark.parametrize("shared", soak_except([10, 5], 5), ids=["one cut", "two cuts"])
def test_a_cut_after_a_hole_continues_before_the_hole(sites, tmp_path, shared):
    """The copy has the offsets 0 to 9, and one batch with 15 to 24. The restored source ends at 20."""
    a, b, _ = sites
    original = Log(a, "t").create(1, COMPACTED)
    fill(a, range(shared))
    back_up(a, tmp_path / "backup")
    fill(a, range(shared, 15))
    fill(a, range(10, 20), batch=10)
    a.restart()  # closes the ledger
    compact(a, 11)
    forward = Mirror(b).create(a)
    copy = forward.add(original)
    copy.commit(25, "only here")
    forward.ctl("pause", "--all-topics")
    restore(a, tmp_path / "backup")
    fill(a, range(100, 120 - shared))
    recover(forward)
    assert values(copy) == values(original)
    shown = forward.wait(original, lag=0)
    asides = shown["divergentTopic"].split(",")
    assert [value for name in asides for value in values(Log(b, name))] == [*range(shared, 20)]
    assert (shown["divergentFrom"], shown["divergentTo"], shown["divergentRecords"]) == (shared, 25, 20 - shared)
    assert copy.committed("only here") == shared


def begin(log, name, numbers):
    producer = Producer(client_config(log.bootstrap, transactional_id=name, transaction_timeout_ms=600_000))
    producer.init_transactions(DEADLINE)
    producer.begin_transaction()
    for n in numbers:
        producer.produce(log.name, str(n), str(n))
    assert producer.flush(DEADLINE) == 0
    return producer


def test_a_failback_sets_a_transaction_aside_that_was_committed_after_the_failover(sites):
    """The failover has aborted it, so the failback aborts it here too, although only its marker is beyond the cut."""
    original, copy, forward, back = mirrored(sites)
    aborted, committed = begin(original, "aborted", [15]), begin(original, "committed", [16, 17])
    begin(original, "left open", [18])
    converge(original, copy)
    forward.fail_over()
    committed.commit_transaction(DEADLINE)
    aborted.abort_transaction(DEADLINE)
    until(lambda: values(original) == [*range(15), 16, 17], "both markers")
    original.write([100])
    assert "partition 0 of the local topic has an open transaction" in back.ctl("add", "--topics", "t", status=1)
    converge(copy, back.add(copy, "--truncate"))
    assert values(original) == [*range(15)]
    shown = back.wait(original, lag=0)
    assert (shown["divergentFrom"], shown["divergentRecords"]) == (15, 5)
    assert values(Log(sites[0], shown["divergentTopic"])) == [16, 17, 100]


def test_a_failback_restores_a_transaction_that_was_compacted_as_aborted(sites):
    """The failover aborts it on the copy. The source commits it later, and the copy then follows the source again."""
    a, b, _ = sites
    original = Log(a, "t").create(1, COMPACTED)
    fill(a, range(2))
    forward = Mirror(b, "forward").create(a)
    copy = forward.add(original)
    producer = begin(original, "late", [2])
    converge(original, copy)
    b.restart()  # closes the ledger
    forward.fail_over()
    compact(b, 2)
    producer.commit_transaction(DEADLINE)
    until(lambda: values(original) == [0, 1, 2], "the marker")
    forward.add(original)
    assert values(copy) == [0, 1, 2]


def test_a_failback_undoes_a_transaction_that_was_compacted_without_its_marker(sites):
    a, b, _ = sites
    original = Log(a, "t").create(1, COMPACTED)
    fill(a, range(2))
    forward, back = Mirror(b, "forward").create(a), Mirror(a, "back").create(b)
    copy = forward.add(original)
    producer = begin(original, "late", [2])
    converge(original, copy)
    forward.fail_over()
    a.restart()  # closes the ledger
    producer.commit_transaction(DEADLINE)
    until(lambda: values(original) == [0, 1, 2], "the marker")
    compact(a, 3)
    converge(copy, back.add(copy))
    assert values(original) == [0, 1]
    shown = back.wait(original, lag=0)
    assert shown["divergentRecords"] == 1 and values(Log(a, shown["divergentTopic"])) == [0, 1, 2]


def test_a_failback_keeps_a_compacted_log_if_no_cut_transaction_was_compacted(sites):
    a, b, _ = sites
    original = Log(a, "t").create(1, COMPACTED)
    fill(a, range(2))
    a.restart()  # closes the ledger
    compact(a, 2)
    forward, back = Mirror(b, "forward").create(a), Mirror(a, "back").create(b)
    copy = forward.add(original)
    producer = begin(original, "steady", [2])
    producer.commit_transaction(DEADLINE)
    until(lambda: values(copy) == [0, 1, 2], "the copy of the marker")
    forward.fail_over()
    producer.begin_transaction()
    producer.produce("t", "3", "3")
    producer.commit_transaction(DEADLINE)
    until(lambda: values(original) == [0, 1, 2, 3], "the second marker")
    back.add(copy)
    assert values(Log(a, back.wait(original, divergentRecords=1)["divergentTopic"])) == [3]
