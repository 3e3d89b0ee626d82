"""Downloads the servers and clients of `make test` or `make test-all`, so that this can overlap with the builds.

Each test also downloads what it lacks, so the lists here decide only when that happens.
"""

import argparse
import shutil
import sys
import time
from functools import partial
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path += [str(TESTS / folder) for folder in ("lib", "interop")]
import conda  # noqa: E402
import golang  # noqa: E402
import jvm  # noqa: E402
import peers  # noqa: E402
import postgres  # noqa: E402
import promtool  # noqa: E402
from binaries import BUILD  # noqa: E402
from pulsar_admin import fetch_jars  # noqa: E402


def compile_go(folder):
    """Fills Go's cache. Tests that run at the same time would each compile the packages that they share."""
    golang.go("build", "-buildvcs=false", *golang.QUICK, "./...", folder=TESTS / folder)


# The program that a download needs, its name, and the function that does it.
FOR_TEST = [
    ("mvn", "ZooKeeper, BookKeeper and Pulsar", partial(jvm.classpath, "pulsar", "bookkeeper")),
    ("mvn", "Kafka", partial(jvm.classpath, "kafka")),
    ("mvn", "Pulsar's Java client", partial(fetch_jars, BUILD / "java", TESTS / "interop/java")),
]
FOR_TEST_ALL = [
    ("mvn", "Kafka Streams", partial(jvm.classpath, "streams")),
    ("mvn", "class archives, which pay off only when many servers start", peers.install),
    ("mvn", "pulsar-admin", partial(fetch_jars, BUILD / "java-admin")),
    ("mvn", "the Java client of the schema registry", partial(jvm.classpath, "registry")),
    ("go", "Pulsar's Go client", partial(compile_go, "cluster/workload/go")),
    ("go", "franz-go", partial(compile_go, "kafka/go")),
    ("python3", "Helm", partial(conda.program, conda.HELM, "helm")),
    ("python3", "MinIO", partial(conda.program, conda.MINIO, "minio")),
    ("python3", "Garage", partial(conda.program, conda.GARAGE, "garage")),
    ("python3", "the newest PostgreSQL", partial(postgres.program, "postgres", postgres.NEWEST)),
    ("apt-get", "promtool", promtool.program),
]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=("test", "test-all"))
    failed = False
    for program, name, download in FOR_TEST + (FOR_TEST_ALL if parser.parse_args().command == "test-all" else []):
        began = time.monotonic()
        try:
            if shutil.which(program):
                download()
                print(f"{name}: {time.monotonic() - began:.0f} s")
        except (AssertionError, golang.GoError, jvm.PeerError) as error:
            print(f"{name}: {error}")
            failed = True
    sys.exit(failed)


if __name__ == "__main__":
    main()
