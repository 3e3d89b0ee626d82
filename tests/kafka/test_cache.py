"""The entry cache uses free memory, gives it back to the kernel, and is no evidence that data is stored."""

import contextlib
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random

import pytest
import rawpulsar
import records
from binaries import is_sanitized
from mirroring import Log, Mirror
from protocol import Connection
from waiting import wait_for

from oxbowd import Broker, checked_broker, end

MIB = 1 << 20
BLOCK = Random(1).randbytes(MIB // 4)
unsanitized = pytest.mark.skipif(is_sanitized(), reason="sanitizers need memory of their own")


def value(number):
    return number.to_bytes(8) + BLOCK[8:]


def write(broker, topic, mib):
    records.create(broker.bootstrap, topic, 1)
    records.write(broker.bootstrap, topic, ({"value": value(i)} for i in range(4 * mib)))


def check(broker, topic, mib):
    with records.assigned(broker.bootstrap, topic, 1, fetch_queue_backoff_ms=10) as consumer:
        for i in range(4 * mib):
            message = consumer.poll(records.DEADLINE)
            assert message is not None and not message.error() and message.value() == value(i), f"record {i}"


def misses(broker):
    groups = broker.must("GET", "broker-stats/metrics").json()
    return sum(group["metrics"].get("brk_ml_cache_misses_total", 0) for group in groups)


def mib_of(broker, metric):
    return broker.metrics()[metric] / MIB


def kernel_mib(broker, field):
    return int(re.findall(rf"{field}:\s*(\d+)", Path(f"/proc/{broker.process.pid}/smaps_rollup").read_text())[0]) / 1024


def test_a_backlog_is_served_from_memory_that_the_kernel_may_take(broker):
    assert kernel_mib(broker, "LazyFree") == 0
    write(broker, "t", 64)
    before = misses(broker)
    check(broker, "t", 64)
    assert misses(broker) == before
    reclaimable = mib_of(broker, "oxbow_cache_reclaimable_bytes")
    assert 56 <= reclaimable <= 64 and abs(reclaimable - kernel_mib(broker, "LazyFree")) < 4
    assert mib_of(broker, "oxbow_memory_needed_bytes") < mib_of(broker, "process_resident_memory_bytes") - 40


def test_a_consumer_that_keeps_up_costs_no_new_memory(broker):
    records.create(broker.bootstrap, "t", 1)
    with records.assigned(broker.bootstrap, "t", 1, fetch_queue_backoff_ms=10) as consumer:
        for first in range(0, 4 * 72, 48):
            records.write(broker.bootstrap, "t", ({"value": value(first + i)} for i in range(48)))
            assert all(consumer.poll(records.DEADLINE).value() == value(first + i) for i in range(48))
    assert mib_of(broker, "pulsar_ml_cache_used_size") < 48


def test_a_configured_size_bounds_the_cache_and_a_scan_evicts_nothing(new_broker):
    broker = new_broker.start("managedLedgerCacheSizeMB=16")
    write(broker, "old", 32)
    write(broker, "recent", 8)
    check(broker, "old", 1)  # a scan is cached only if another reader is behind it
    check(broker, "old", 32)
    assert (before := misses(broker)) > 0
    check(broker, "recent", 8)
    assert misses(broker) == before
    assert 12 < mib_of(broker, "pulsar_ml_cache_used_size") <= mib_of(broker, "oxbow_cache_limit_bytes") == 16
    broker.must("POST", "brokers/configuration/managedLedgerCacheSizeMB/0")
    wait_for(lambda: mib_of(broker, "pulsar_ml_cache_used_size") == 0, "an empty cache")
    check(broker, "recent", 8)
    broker.must("DELETE", "brokers/configuration/managedLedgerCacheSizeMB")
    wait_for(lambda: mib_of(broker, "oxbow_cache_limit_bytes") == 16, "the size of the start")


def test_verify_of_a_mirror_sees_damage_that_the_cache_hides(broker, tmp_path):
    with checked_broker(tmp_path / "source") as source:
        write(source.start(), "t", 1)
        mirror = Mirror(broker).create(source)
        mirror.add(Log(source, "t"))
        mirror.ctl("verify")
        for path in (path for path in broker.data.rglob("*") if path.is_file()):
            if (at := path.read_bytes().find(value(1)[:100])) >= 0:
                with path.open("r+b") as file:
                    file.seek(at)
                    file.write(b"damage")
        check(broker, "t", 1)
        mirror.ctl("verify", status=1)


class Cgroup:
    """A child of this process's own memory cgroup."""

    def __init__(self, name, mib):
        lines = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
        groups = {controllers: group for _, controllers, group in lines}
        old = "memory" in groups
        self.path = Path("/sys/fs/cgroup" + (f"/memory{groups['memory']}" if old else groups.get("", "/"))) / name
        self.limit, self.mib = self.path / ("memory.limit_in_bytes" if old else "memory.max"), mib

    def __enter__(self):
        try:
            self.path.mkdir()
            with self.limit.open("r+") as file:
                file.write(str(self.mib * MIB))
        except OSError as error:
            with contextlib.suppress(OSError):
                self.path.rmdir()
            pytest.skip(f"this machine lets the test make no memory cgroup: {error}")
        return self

    def __exit__(self, *_):
        self.path.rmdir()

    def command(self, *words):
        return ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(self.path / "cgroup.procs"), *words]


class Confined(Broker):
    def __init__(self, folder, cgroup):
        super().__init__(folder)
        self.cgroup = cgroup

    def command(self, *settings):
        return self.cgroup.command(*super().command(*settings))


@pytest.fixture
def cgroup():
    with Cgroup(f"oxbow-test-{Random().getrandbits(32):x}", 256) as made:
        yield made


def write_and_check(broker, topic, mib):
    write(broker, topic, mib)
    check(broker, topic, mib)


@unsanitized
@pytest.mark.soak
@pytest.mark.parametrize(("count", "topics"), [(1, 4), (3, 1)])
def test_brokers_under_full_load_fit_into_256_mib(cgroup, tmp_path, count, topics):
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(count * topics) as pool:
        brokers = [stack.enter_context(Confined(tmp_path / str(i), cgroup)).start() for i in range(count)]
        loads = [pool.submit(write_and_check, broker, f"t{i}", 200) for broker in brokers for i in range(topics)]
        for load in loads:
            load.result()
        for broker in brokers:
            assert broker.alive() and mib_of(broker, "oxbow_cache_limit_bytes") == 192
            end(broker)


@unsanitized
def test_a_herd_of_consumers_fits_into_256_mib(cgroup, tmp_path):
    def fetch(connection, number):
        parts = [{"partition": i, "fetch_offset": (number + i) % 30, "partition_max_bytes": MIB} for i in range(16)]
        connection.request("Fetch", 11, max_bytes=50 * MIB, topics=[{"topic": "t", "partitions": parts}])

    def consume(number):
        with Connection(broker.bootstrap) as connection:
            for turn in range(3):
                fetch(connection, number + 7 * turn)
                assert len(connection.receive(int.from_bytes(connection.receive(4)))) > len(BLOCK)

    with Confined(tmp_path, cgroup) as broker, contextlib.ExitStack() as deaf, ThreadPoolExecutor(100) as pool:
        records.create(broker.start().bootstrap, "t", 16)
        records.write(broker.bootstrap, "t", ({"value": value(i), "partition": i % 16} for i in range(16 * 40)))
        broker.restart()
        for number in range(20):
            fetch(deaf.enter_context(Connection(broker.bootstrap)), number)
        list(pool.map(consume, range(100)))
        assert "limit=kafkaUnsentBytes" in broker.log()
        end(broker)


@pytest.mark.soak
@unsanitized
def test_a_herd_of_pulsar_consumers_fits_into_256_mib(cgroup, tmp_path):
    def subscribe(number):
        connection = stack.enter_context(rawpulsar.Connection("127.0.0.1", broker.port, timeout=records.DEADLINE))
        connection.connect()
        ids = {"consumer_id": 1, "request_id": 1, "subscription": f"s{number}", "sub_type": number % 2}
        connection.send("subscribe", topic=topic, durable=0, initial_position=1, **ids)
        connection.expect("success")
        return connection

    topic, count = "persistent://public/default/t", 200
    with Confined(tmp_path, cgroup) as broker, contextlib.ExitStack() as stack:
        broker.start()
        herd, reader = [subscribe(number) for number in range(300)], subscribe(300)
        rawpulsar.publish(broker, topic, *((value(i)[: 32 << 10], {}) for i in range(count)))
        for connection in [*herd, reader]:
            connection.send("flow", consumer_id=1, message_permits=count)
        assert [reader.expect("message").payload[:8] for _ in range(count)] == [i.to_bytes(8) for i in range(count)]
        wait_for(lambda: "limit=unsentBytes" in broker.log(), "the limit")
        end(broker)


@pytest.mark.soak
@unsanitized
def test_another_process_can_take_the_memory_of_the_cache(cgroup, tmp_path):
    with Confined(tmp_path, cgroup) as broker:
        broker.start()
        for topic in ("a", "b", "c"):  # the kernel may take pages early, for reasons outside the cgroup
            write(broker, topic, 140)
            if (cached := mib_of(broker, "oxbow_cache_reclaimable_bytes")) > 100:
                break
            broker.restart()  # or else the cache would not grow for a while
        assert cached > 100
        subprocess.run(cgroup.command(sys.executable, "-c", f"b'x' * {170 * MIB}"), check=True)
        assert mib_of(broker, "oxbow_cache_reclaimable_bytes") < 80
        check(broker, topic, 140)
        assert misses(broker) > 0
        end(broker)
