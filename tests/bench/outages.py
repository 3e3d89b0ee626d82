"""How long clients wait when packets are dropped, on the cluster of tests/outages and on three Kafka brokers.

Each event gets a new cluster with default settings, and a default Java producer of 1,000 records a second. The
figures are the time until a fresh client can write to every partition, and the running producer's longest wait.
`full_load` runs only if it is named. It needs root. The exit status is 1 if a target is missed.
"""

import argparse
import contextlib
import subprocess
import sys
import tempfile
import time
from pathlib import Path

FOLDERS = "lib", "interop", "peers", "kafka", "soak", "outages"
sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in FOLDERS]
import jvm  # noqa: E402
from cloud import PARTITIONS, TOPIC, Cloud, Datacenter, await_writes  # noqa: E402
from confluent_kafka.admin import AdminClient, NewTopic  # noqa: E402
from kafka_server import Kafka, tool_command  # noqa: E402
from kafka_variants import KafkaBroker  # noqa: E402
from ports import HOST  # noqa: E402
from receipts import producing  # noqa: E402
from records import client_config  # noqa: E402
from report import Report  # noqa: E402

RATE, WARM_SECONDS, AFTERMATH_SECONDS = 1000, 5, 5


class KafkaCloud(Datacenter):
    """Three copies, of which two must be in sync. The first broker is also the controller, and no fault strikes it."""

    def open(self):
        super().open()
        first = self.place(Kafka(self.folder / "kafka-0", benchmark=True), "kafka-0")
        first.settings["controller.quorum.voters"] = first.settings["controller.quorum.voters"].replace(
            HOST, first.host
        )
        self.brokers = [
            first,
            *(self.place(KafkaBroker(self.folder / f"kafka-{n}", first, n), f"kafka-{n}") for n in (1, 2)),
        ]
        for broker in self.brokers:
            broker.settings["listeners"] = broker.settings["listeners"].replace(HOST, broker.host)
        self.bootstrap = ",".join(broker.address for broker in self.brokers)
        return self

    def start(self):
        for broker in self.brokers:
            broker.start()
        create_topic(self, NewTopic(TOPIC, PARTITIONS, 3, config={"min.insync.replicas": "2"}))
        await_writes(self.bootstrap)

    def busiest(self):
        return self.brokers[-1]


def create_topic(cloud, topic):
    admin = AdminClient(client_config(cloud.bootstrap))
    admin.create_topics([topic])[topic.topic].result()


# ---- The events. The clock starts when the context has been entered.


@contextlib.contextmanager
def zone(cloud, victim):
    with cloud.vanished(victim, cloud.primary):
        time.sleep(10)
        cloud.promote()
        yield


@contextlib.contextmanager
def database_away(cloud, _):
    """The standby stays connected. Otherwise commits would also wait for it to find its primary again."""
    with cloud.cut_off(cloud.primary, *cloud.brokers):
        time.sleep(60)
    yield


@contextlib.contextmanager
def slow_bucket(cloud, _):
    cloud.bucket.delays = dict.fromkeys(("PUT", "GET", "LIST", "DELETE"), 2)
    yield


@contextlib.contextmanager
def no_standby(cloud, victim):
    victim.must("POST", "brokers/configuration/fastWritesWithoutStandby/true")
    with cloud.vanished(cloud.standby):
        time.sleep(5)
        cloud.primary.configure(synchronous_standby_names="")
        yield


# Events that move partitions or stop them, with the target in seconds.
STOPS = {
    "no_bucket": (lambda cloud, victim: cloud.cut_off(victim, cloud.bucket), 20),
    "no_peers": (lambda cloud, victim: cloud.cut_off(victim, *cloud.brokers), 20),
    "no_database": (lambda cloud, victim: cloud.cut_off(victim, cloud.primary, cloud.standby), 12),
    "machine": (lambda cloud, victim: cloud.vanished(victim), 12),
    "zone": (zone, 12),
    "database_away": (database_away, 3),
}
# Events during which the producer should keep its pace, with their length in seconds.
SLOWDOWNS = {
    "slow_bucket": (slow_bucket, 30),
    "bucket_503": (lambda cloud, _: cloud.bucket.faults(1, "503"), 60),
    "connections": (lambda cloud, _: cloud.primary.crowded(), 15),
    "no_standby": (no_standby, 30),
}
ON_KAFKA = "no_peers", "machine"


def measure_stop(report, cloud, name):
    (event, target), victim, is_oxbow = STOPS[name], cloud.busiest(), isinstance(cloud, Cloud)
    with contextlib.ExitStack() as lasting, producing(cloud.bootstrap, TOPIC, RATE) as receipts:
        time.sleep(WARM_SECONDS)
        lasting.enter_context(event(cloud, victim))  # until the producer has ended
        began = time.monotonic()
        # Such a broker can go on acknowledging for a while, which is not yet the cure.
        while is_oxbow and name in ("no_bucket", "no_peers") and victim in cloud.leaders(asked=cloud.others(victim)[0]):
            assert time.monotonic() < began + 120, "the broker has kept its partitions"
            time.sleep(0.2)
        fresh = await_writes(cloud.bootstrap) - began
        time.sleep(AFTERMATH_SECONDS)
    running = max(acked - max(due, began) for due, acked in receipts.times)
    side, target = ("Oxbow", target) if is_oxbow else ("Kafka", None)
    report.line(f"{name}, {side}: until a fresh client writes", fresh, "s", target, f"running Java: {running:.1f} s")


def measure_slowdown(report, cloud, name):
    event, seconds = SLOWDOWNS[name]
    with producing(cloud.bootstrap, TOPIC, RATE) as receipts:
        time.sleep(WARM_SECONDS)
        with event(cloud, cloud.busiest()):
            began = time.monotonic()
            time.sleep(seconds)
    times = [(due, acked) for due, acked in receipts.times if began <= due < began + seconds]
    rate = sum(acked < began + seconds for _, acked in times) / seconds
    remark = f"{rate:.0f} records/s; longest wait {max(acked - due for due, acked in times):.2f} s"
    report.line(f"{name}: pace lost", 100 * max(0, 1 - rate / RATE), "%", 1, remark)


def measure_full_load(report, cloud, minutes):
    create_topic(cloud, NewTopic("full", 96, 1, config={"retention.ms": "1000", "segment.ms": "60000"}))
    options = (
        f"--topic full --num-records {10**12} --record-size 20 --throughput -1 --bootstrap-server {cloud.bootstrap}"
    )
    sessions = "SELECT id FROM oxbow.oxbow_sessions"
    before = set(cloud.primary.sql(sessions).split())
    with contextlib.suppress(subprocess.TimeoutExpired):
        subprocess.run(tool_command("producer-perf-test", *options.split()), timeout=60 * minutes, check=True)
    lost = before - set(cloud.primary.sql(sessions).split())
    report.line(f"full load for {minutes:g} minutes: sessions lost, of {len(before)}", len(lost), "", 1)


@contextlib.contextmanager
def started(kind):
    with tempfile.TemporaryDirectory() as folder, kind(Path(folder)) as cloud:
        cloud.open().start()
        yield cloud


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--events", nargs="+", choices=[*STOPS, *SLOWDOWNS, "full_load"], default=[*STOPS, *SLOWDOWNS])
    parser.add_argument("--minutes", type=float, default=20, help="of full_load (default: 20)")
    args, report = parser.parse_args(), Report()
    jvm.command("kafka")  # the private network allows no download
    for name in args.events:
        for kind in (Cloud, KafkaCloud) if name in ON_KAFKA else (Cloud,):
            with started(kind) as cloud:
                if name == "full_load":
                    measure_full_load(report, cloud, args.minutes)
                else:
                    (measure_stop if name in STOPS else measure_slowdown)(report, cloud, name)
    sys.exit(bool(report.missed))


if __name__ == "__main__":
    main()
