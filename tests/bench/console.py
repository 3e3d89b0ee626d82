"""The web console's size, its effect on publish p99, and the time to list and search many topics.

The console runs in Chromium at a lower priority, since an operator's browser does not share the broker's CPU.
"""

import argparse
import contextlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "cluster")]
from binaries import BUILD  # noqa: E402
from browser import Console, chromium  # noqa: E402
from oxbowd import Broker  # noqa: E402
from report import Report  # noqa: E402
from rest import connect, topic_path  # noqa: E402

CONNECTIONS = 32
VIEWS = {
    "overview": ("overview", {}, "Busiest topics"),
    "live tail": ("topic", {"name": "load-0", "live": 1}, "Published"),
}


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
            for _ in range(rounds):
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
    queries = {"first page": "", "last page": f"after=orders-{topics - 51:06}", "search": "search=77"}
    for name, query in queries.items():
        times = []
        for _ in range(5):
            started = time.monotonic()
            assert broker.rest("GET", f"namespaces/public/default/topic-search?{query}").json()["topics"]
            times.append(time.monotonic() - started)
        report.line(f"{name} among {topics:,} topics, slowest of 5", max(times) * 1000, "ms", 1000)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--topics", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=3, help="of each latency measurement")
    args, report = parser.parse_args(), Report()
    with tempfile.TemporaryDirectory(dir=os.environ.get("TMPDIR", "/var/tmp")) as folder:
        with Broker(Path(folder, "search")).start("brokerDeleteInactiveTopicsEnabled=false") as broker:
            size = sum(compressed_bytes(broker, name) for name in ("", "console.js", "console.css", "icon.svg"))
            report.line("the page, compressed", size / 1000, "KB", 200)
            search(report, broker, args.topics)
        os.sync()
        with Broker(Path(folder, "latency")).start("kafkaServicePort=0") as broker:
            latency(report, broker, args.rounds, args.seconds)
    return 1 if report.missed else 0


if __name__ == "__main__":
    sys.exit(main())
