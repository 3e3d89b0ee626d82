"""kcat, which links the distribution's librdkafka and so sends older versions than the Python client."""

import json
import subprocess

import pytest
from toolchain import need

pytestmark = pytest.mark.essential


@pytest.fixture
def kcat(server, connection, topic):
    """Runs kcat and returns the lines of its output. The test's topic exists, with two partitions."""
    need("kcat")
    connection.create_topic(topic, 2)

    def run(*arguments, lines=()):
        command = ["kcat", "-q", "-b", server.bootstrap, "-m", "60", "-X", "fetch.wait.max.ms=20", *arguments]
        stdin = "".join(f"{line}\n" for line in lines)
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stderr
        return done.stdout.splitlines()

    return run


def test_metadata(kcat, server, topic):
    metadata = json.loads(kcat("-L", "-J", "-t", topic)[0])
    assert metadata["brokers"] == [{"id": 0, "name": server.bootstrap}]
    assert [(p["partition"], p["leader"]) for p in metadata["topics"][0]["partitions"]] == [(0, 0), (1, 0)]


@pytest.mark.parametrize("codec", ["none", "gzip", "snappy", "lz4", "zstd"])
def test_produce_and_consume(kcat, topic, codec):
    lines, partition = [f"key{n}:{'value' * 20}{n}" for n in range(100)], ["-t", topic, "-p", "1"]
    kcat("-P", *partition, "-K:", "-H", "from=kcat", "-z", codec, lines=lines)
    expected = [f"{offset} from=kcat {line}" for offset, line in enumerate(lines)]
    assert kcat("-C", *partition, "-e", "-f", r"%o %h %k:%s\n") == expected


def test_offsets_by_time_and_from_the_end(kcat, topic):
    partition = ["-t", topic, "-p", "0"]
    kcat("-P", *partition, lines="ab")
    kcat("-P", *partition, lines="c")
    (timestamp,) = kcat("-C", *partition, "-e", "-o", "-1", "-f", r"%T\n")
    assert kcat("-Q", "-t", f"{topic}:0:{timestamp}") == [f"{topic} [0] offset 2"]


def test_a_group_resumes_after_each_transaction(kcat, topic):
    for lines in (["a", "b"], ["c", "d"]):
        kcat("-P", "-t", topic, "-X", f"transactional.id={topic}", lines=lines)
        assert sorted(kcat("-G", topic, "-X", "auto.offset.reset=earliest", "-e", topic)) == lines
