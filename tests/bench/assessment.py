"""How long `oxbowctl mirrors assess` takes for a large Kafka at a distance.

One Kafka broker has the partitions, all empty. Each group has offsets in all partitions of ten topics. A link delays
every answer. With TMPDIR=/dev/shm, Kafka creates the partitions much sooner. The exit status is 1 if the target is
missed.
"""

import argparse
import json
import statistics
import sys
import time
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "interop", "peers", "kafka", "../tools")]
from beside_pulsar import Bench, cpu_seconds  # noqa: E402
from kafka_server import Kafka  # noqa: E402
from link import KafkaLink  # noqa: E402
from mirroring import Log  # noqa: E402
from oxbowd import Broker  # noqa: E402
from protocol import Connection  # noqa: E402
from setups import new_peers, start_oxbow  # noqa: E402

TARGET_SECONDS, TOPICS_AT_ONCE, TOPICS_OF_GROUP = 30, 100, 10


def fill(kafka: Kafka, args: argparse.Namespace) -> None:
    names = [f"topic-{n}" for n in range(args.topics)]
    with Connection(kafka.bootstrap) as connection:
        for at in range(0, len(names), TOPICS_AT_ONCE):
            some = names[at : at + TOPICS_AT_ONCE]
            topics = [{"name": name, "num_partitions": args.partitions, "replication_factor": 1} for name in some]
            assert not any(topic.error_code for topic in connection.call("CreateTopics", 4, topics=topics).topics)
            Log(kafka, some[-1]).offset()
        partitions = [{"partition_index": p} for p in range(args.partitions)]
        for n in range(args.groups):
            used = [names[(n * TOPICS_OF_GROUP + k) % len(names)] for k in range(TOPICS_OF_GROUP)]
            Log(kafka, used[0]).commit(0, f"group-{n}")  # waits for its coordinator
            topics = [{"name": name, "partitions": partitions} for name in used]
            answer = connection.call("OffsetCommit", 5, group_id=f"group-{n}", topics=topics)
            assert not any(p.error_code for topic in answer.topics for p in topic.partitions)


def assess(oxbow: Broker, link: KafkaLink, args: argparse.Namespace) -> float:
    began = time.monotonic()
    report = json.loads(oxbow.ctl("mirrors", "assess", "--bootstrap-servers", link.bootstrap, "-o", "json").stdout)
    counted = report["source"]["partitions"], report["source"]["groups"]
    assert counted == (args.topics * args.partitions, args.groups) and not report["unseen"], report
    return time.monotonic() - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--topics", type=int, default=2000)
    parser.add_argument("--partitions", type=int, default=5, help="of each topic")
    parser.add_argument("--groups", type=int, default=1000)
    parser.add_argument("--delay-ms", type=float, default=30)
    parser.add_argument("--rounds", type=int, default=3)
    bench = Bench(args := parser.parse_args())
    with new_peers() as peers, Broker(peers.directory) as oxbow:
        fill(kafka := peers.kafka(), args)
        before = cpu_seconds(start_oxbow(oxbow).process.pid)
        with KafkaLink(kafka.port, {}) as link:
            link.delay = args.delay_ms / 1000
            times = [assess(oxbow, link, args) for _ in range(args.rounds)]
        cpu = (cpu_seconds(oxbow.process.pid) - before) / args.rounds
        kafka.kill()
    title = f"{args.topics * args.partitions:,} partitions and {args.groups:,} groups at {args.delay_ms:g} ms, s"
    result = f"{statistics.median(times):.1f} ({min(times):.1f}-{max(times):.1f})"
    bench.row(
        title, f"<= {TARGET_SECONDS}", result, max(times) <= TARGET_SECONDS, f"the broker's CPU time: {cpu:.2f} s"
    )
    bench.report()


if __name__ == "__main__":
    main()
