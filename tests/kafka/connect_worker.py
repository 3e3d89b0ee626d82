"""A distributed Kafka Connect worker, whose source connectors write exactly once."""

import contextlib
import json

import jvm
from rest import JSON, request
from server import Server


class Worker(Server):
    jars = ()

    def command(self, settings_file):
        main = "org.apache.kafka.connect.cli.ConnectDistributed"
        return [*jvm.command(*self.jars), "-Xmx384m", main, settings_file]

    def ready(self):
        answer = request("GET", f"http://{self.address}/health")
        return answer.status == 200 and answer.json()["status"] == "healthy"

    def rest(self, method, path, body=None):
        return request(method, f"http://{self.address}/{path}", body and json.dumps(body), JSON).ok().json()


@contextlib.contextmanager
def start_worker(folder, bootstrap, *jars):
    started = Worker(folder, benchmark=False)
    started.jars = jars
    started.settings = {
        "bootstrap.servers": bootstrap,
        "listeners": f"http://{started.address}",
        "group.id": "connect",
        "exactly.once.source.support": "enabled",
        "plugin.discovery": "service_load",
        "offset.flush.interval.ms": 500,
        "scheduled.rebalance.max.delay.ms": 0,
        "consumer.session.timeout.ms": 10000,
        **{f"{state}.storage.topic": f"connect-{state}" for state in ("config", "offset", "status")},
        **{f"{part}.converter": "org.apache.kafka.connect.storage.StringConverter" for part in ("key", "value")},
    }
    try:
        yield started.start()
    finally:
        started.kill()
