"""A distributed Kafka Connect worker, which keeps its configs, offsets and statuses in topics."""

import pytest
from connect_worker import start_worker
from records import read
from toolchain import need
from waiting import wait_for


@pytest.fixture
def worker(broker, tmp_path):
    need("java", "mvn")
    with start_worker(tmp_path / "worker", broker.bootstrap, "kafka", "streams") as started:
        yield started


@pytest.mark.soak
def test_connectors_resume_after_worker_and_broker_are_killed(broker, worker, tmp_path):
    source, sink = tmp_path / "source", tmp_path / "sink"
    lines = [f"line {n}" for n in range(200)]

    def copy(some):
        with source.open("a") as file:
            file.writelines(f"{line}\n" for line in some)
        wait_for(lambda: sink.exists() and some[-1] in sink.read_text(), "the sink has the lines", 240, 0.2)

    def offsets(connector):
        return [entry["offset"] for entry in worker.rest("GET", f"connectors/{connector}/offsets")["offsets"]]

    source.touch()
    connectors = {
        "source": {"connector.class": "FileStreamSource", "file": str(source), "topic": "lines"},
        "sink": {"connector.class": "FileStreamSink", "file": str(sink), "topics": "lines"},
    }
    for name, config in connectors.items():
        worker.rest("PUT", f"connectors/{name}/config", config)
    copy(lines[:100])
    wait_for(lambda: offsets("source") == [{"position": source.stat().st_size}], "the source commits", 120, 0.5)
    end = read(broker.bootstrap, "lines")[-1].offset() + 1
    wait_for(lambda: any(o["kafka_offset"] >= end for o in offsets("sink")), "the sink commits", 120, 0.5)

    worker.kill()
    broker.restart("kill")
    worker.start()
    copy(lines[100:])
    assert sink.read_text().splitlines() == lines
    for name, config in connectors.items():
        assert worker.rest("GET", f"connectors/{name}/config") == config | {"name": name}
        assert [task["state"] for task in worker.rest("GET", f"connectors/{name}/status")["tasks"]] == ["RUNNING"]
