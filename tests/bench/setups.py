"""The folders, peers, clusters and Java clients that the benchmarks run on."""

import contextlib
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import jvm
import shipped
from cluster import Cluster
from deviations import Needed
from memory_bucket import MemoryBucket
from oxbowd import Broker
from peers import Peers
from server import announce

SCRATCH = os.environ.get("TMPDIR", "/var/tmp")
DELAYS = {"PUT": 0.1, "GET": 0.03, "LIST": 0.03, "DELETE": 0.03}  # of a bucket, in seconds


@contextlib.contextmanager
def new_folder() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="oxbow-bench-", dir=SCRATCH) as folder:
        Path(folder).chmod(0o711)  # otherwise root's PostgreSQL has its data in /tmp, which may be another disk
        yield Path(folder)


@contextlib.contextmanager
def new_peers() -> Iterator[Peers]:
    """Their servers run as they ship, and their `directory` is new."""
    with new_folder() as folder, Peers(folder, benchmark=True) as peers:
        yield peers


@contextlib.contextmanager
def java_client(source: str, *words: object, jars: str = "kafka") -> Iterator[subprocess.Popen[str]]:
    """Runs a Java program of this folder like Kafka's tools, with pipes to and from it. It is killed in the end."""
    java = jvm.command(*jars.split(), shipped=shipped.KAFKA_TOOL_JVM)
    logging = "-Dpeers.log.level=ERROR", "-Dpeers.log.target=SYSTEM_ERR"
    command = [*java, *logging, Path(__file__).with_name(source), *map(str, words)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        try:
            yield client
        finally:
            client.kill()


def start_oxbow(broker: Broker, *settings: str) -> Broker:
    """Starts it with its defaults instead of the tests' small segments, and prints the changed settings."""
    announce("Oxbow", dict(setting.split("=", 1) for setting in settings))
    broker.settings = ()
    return broker.start(*settings)


def print_warnings(cluster: Cluster) -> None:
    for member in cluster.members:
        for line in re.findall(r"^\S+ (?:WARN|ERROR) .*", member.log(), re.MULTILINE)[:10]:
            print(member.id, line)


class BenchCluster(Cluster):
    """A cluster in a new folder. It prints its settings, which need no reason, and in the end its brokers' warnings."""

    def __init__(self, *settings: str, **options: Any) -> None:
        announce("Oxbow", dict(setting.split("=", 1) for setting in settings))
        with contextlib.ExitStack() as stack:
            needed = (Needed(setting, "the benchmark prints it") for setting in settings)
            super().__init__(stack.enter_context(new_folder()), *needed, benchmark=True, **options)
            self._removal = stack.pop_all()

    def __exit__(self, *failure: Any) -> bool:
        with self._removal:
            print_warnings(self)
            return super().__exit__(*failure)


class MinioCluster(BenchCluster):
    """Its bucket is in MinIO, behind a `proxy` with DELAYS."""

    def __init__(self, *settings: str, **options: Any) -> None:
        super().__init__(*settings, delays={"bucket": 0}, **options)
        self.proxy.delays = dict(DELAYS)


class MemoryCluster(BenchCluster):
    """Its `bucket` is in memory, and has DELAYS."""

    def __init__(self, *settings: str, **options: Any) -> None:
        bucket = MemoryBucket(DELAYS)
        super().__init__(*settings, storage=bucket.uri, **options)
        self.bucket = self.enter_context(bucket)
