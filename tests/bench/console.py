"""The web console's size, its effect on publish p99, and how fast it shows many topics and many Kafka groups.

A view's time runs from the start of the page's load, with its script, until the figures are on it. While the publish
latency is measured, Chromium runs at a lower priority, since an operator's browser does not share the broker's CPU.
"""

import argparse
import contextlib
import json
import os
import re
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path[:0] = [
    str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "cluster", "kafka", "../tools")
]
import steal  # noqa: E402
from binaries import BUILD  # noqa: E402
from browser import Console, chromium  # noqa: E402
from mirroring import Log  # noqa: E402
from oxbowd import Broker  # noqa: E402
from protocol import Codec, Connection  # noqa: E402
from report import Report  # noqa: E402
from rest import connect, topic_path  # noqa: E402

CONNECTIONS = 32
VIEWS = {
    "overview": ("overview", {}, "Busiest topics"),
    "live tail": ("topic", {"name": "load-0", "live": 1}, "Published"),
}
GROUP_TOPICS, GROUP_PARTITIONS, RECORDS = 100, 4, 1974
# The view, its parameters, and the text that it shows last.
GROUP_VIEWS = {
    "overview": ("overview", {}, r"sales-\d+[^a-z]*/s[^a-z]*/s.*?/s1,974"),
    "topics": ("topics", {}, r"sales-00 public/default4.*?1,974"),
    "topic": ("topic", {"name": "sales-00"}, r"Kafka lag1,974.*Published"),
    "topic's groups": ("topic", {"name": "sales-00", "tab": "clients"}, r"Kafka lag1,974.*group-000000"),
    "topic's configs": ("topic", {"name": "sales-00", "tab": "configs"}, r"Kafka lag1,974.*retention.ms"),
    "topic's schema": ("topic", {"name": "sales-00", "tab": "schema"}, r"Kafka lag1,974.*no schema"),
    "topic's permissions": ("topic", {"name": "sales-00", "tab": "permissions"}, r"Kafka lag1,974.*No role has"),
    "groups": ("groups", {}, r"group-000000.*?1,974"),
    "groups, a late page": ("groups", {"after": "group-009900"}, r"group-009901"),
    "groups, searched": ("groups", {"search": "77"}, r"group-000077"),
    "groups, by lag": ("groups", {"order": "lag"}, r"group-000000.*?1,974"),
    "group": ("group", {"name": "group-000000"}, r"1,974 records behind"),
    "storage": ("storage", {}, r"No switch yet"),
    "brokers": ("brokers", {}, r"public/default/0x"),
    "mirrors": ("mirrors", {}, r"No mirrors yet"),
}
# Notes each state of the page with its time, because Playwright itself only polls.
RECORDER = """window.states = [];
new MutationObserver(() => states.push([performance.now(), document.body?.textContent ?? ""]))
    .observe(document, {subtree: true, childList: true, characterData: true});"""


def compressed_bytes(broker: Broker, name: str) -> int:
    return len(broker.http("GET", f"/console/{name}", headers={"Accept-Encoding": "gzip"}).ok().body)


def publish_p99(broker: Broker, seconds: int) -> float:
    options = f"--topic load --size 1k --rate 2000 --consumers 0 --duration {seconds}s --warmup 1s -o json".split()
    printed = subprocess.check_output([BUILD / "oxbow-bench", "publish", "--service-url", broker.url, *options])
    return json.loads(printed)["latencyUs"]["p99"] / 1000


def latency(report: Report, broker: Broker, rounds: int, seconds: int) -> None:
    results: dict[str, list[float]] = {name: [] for name in ("closed", *VIEWS)}
    broker.rest("PUT", f"{topic_path('load-0')}/subscription/keep")
    with ThreadPoolExecutor(1) as publisher:
        publisher.submit(publish_p99, broker, 1).result()  # this thread keeps the normal priority
        os.nice(5)
        with chromium() as browser:
            console = Console(browser)
            for _ in steal.rounds(rounds, *results.values()):
                for name, values in results.items():
                    console.page.goto("about:blank")
                    if name in VIEWS:
                        view, params, text = VIEWS[name]
                        console.open(broker.web_url, view, **params)
                        console.shows(text)
                    values.append(publisher.submit(publish_p99, broker, seconds).result())
    p99 = {name: statistics.median(values) for name, values in results.items()}
    for name, values in results.items():
        report.line(
            f"publish p99 at 2,000/s, {name}", p99[name], "ms", remark=f"{min(values):.2f} to {max(values):.2f}"
        )
    for name in VIEWS:
        report.line(f"change of p99, {name}", (p99[name] / p99["closed"] - 1) * 100, "%", 10)


def create(broker: Broker, numbers: range) -> None:
    with contextlib.closing(connect(broker.web_url, timeout=120)) as connection:
        for number in numbers:
            connection.request("PUT", f"/admin/v2/{topic_path(f'orders-{number:06}')}")
            response = connection.getresponse()
            assert (response.read(), response.status) == (b"", 204)


def search(report: Report, broker: Broker, topics: int) -> None:
    with ThreadPoolExecutor(CONNECTIONS) as pool:
        list(pool.map(lambda first: create(broker, range(first, topics, CONNECTIONS)), range(CONNECTIONS)))
    queries = {"first page": "", "last page": f"after=public/default/orders-{topics - 51:06}", "search": "search=77"}
    for name, query in queries.items():
        times = []
        for _ in range(5):
            started = time.monotonic()
            assert broker.rest("GET", f"topic-search?{query}").json()["topics"]
            times.append(time.monotonic() - started)
        report.line(f"{name} among {topics:,} topics, slowest of 5", max(times) * 1000, "ms", 1000)


def commit(broker: Broker, numbers: range) -> None:
    """Each group commits offset 0 in all partitions of one topic. Encoding each request would take longer than it."""
    codec = Codec("OffsetCommitRequest", 5)
    topics = [{"name": "sales-??", "partitions": [{"partition_index": index} for index in range(GROUP_PARTITIONS)]}]
    request = struct.pack(">hhih", codec.message.api_key, 5, 0, 0) + codec.write(
        {"group_id": "??????-group", "topics": topics}
    )
    with Connection(broker.bootstrap) as connection:
        for number in numbers:
            named = request.replace(b"??????-group", b"group-%06d" % number)
            connection.send_frame(named.replace(b"sales-??", b"sales-%02d" % (number % GROUP_TOPICS)))
            assert connection.receive(int.from_bytes(connection.receive(4))).endswith(b"\0\0")


def view_ms(console: Console, broker: Broker, view: str, params: dict[str, str], text: str) -> float:
    pattern = re.compile(text)
    console.page.goto("about:blank")
    console.open(broker.web_url, view, **params)
    console.shows(pattern)
    return next(at for at, state in console.page.evaluate("states") if pattern.search(state))


def group_views(report: Report, broker: Broker, counts: list[int], rounds: int) -> None:
    for number in range(GROUP_TOPICS):
        log = Log(broker, f"sales-{number:02}").create(GROUP_PARTITIONS)
    for number in range(16):  # loads each partition of __consumer_offsets
        log.commit(0, f"group-{number * GROUP_TOPICS + GROUP_TOPICS - 1:06}")
    Log(broker, "sales-00").write(range(RECORDS))
    with chromium() as browser, ThreadPoolExecutor(CONNECTIONS) as pool:
        console = Console(browser)
        console.page.add_init_script(RECORDER)
        for start, count in zip([0, *counts], counts, strict=False):
            list(
                pool.map(
                    lambda n: commit(broker, n), (range(start + i, count, CONNECTIONS) for i in range(CONNECTIONS))
                )
            )
            assert broker.rest("GET", "kafka/group-search").json()["total"] == count
            for name, (view, params, text) in GROUP_VIEWS.items():
                slowest = max(steal.each(rounds, view_ms, console, broker, view, params, text))
                report.line(f"{name} with {count:,} groups, slowest of {rounds}", slowest, "ms", 1000)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--topics", type=int, default=100_000)
    parser.add_argument("--groups", type=int, nargs="+", default=[10_000, 100_000], help="rising, from 10,000")
    parser.add_argument("--only", choices=("topics", "groups", "latency"))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=3, help="of each latency measurement")
    args, report = parser.parse_args(), Report()
    with tempfile.TemporaryDirectory(dir=os.environ.get("TMPDIR", "/var/tmp")) as folder:
        if args.only in (None, "topics"):
            with Broker(Path(folder, "search")).start("brokerDeleteInactiveTopicsEnabled=false") as broker:
                size = sum(compressed_bytes(broker, name) for name in ("", "console.js", "console.css", "icon.svg"))
                report.line("the page, compressed", size / 1000, "KB", 200)
                search(report, broker, args.topics)
        if args.only in (None, "groups"):
            with Broker(Path(folder, "groups")).start("kafkaServicePort=0") as broker:
                group_views(report, broker, args.groups, args.rounds)
        if args.only in (None, "latency"):
            os.sync()
            with Broker(Path(folder, "latency")).start("kafkaServicePort=0") as broker:
                latency(report, broker, args.rounds, args.seconds)
    return 1 if report.missed else 0


if __name__ == "__main__":
    sys.exit(main())
