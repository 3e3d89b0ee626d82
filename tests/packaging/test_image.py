"""Builds packaging/Containerfile with Podman, and runs the image. The clients are in another network namespace.

No image registry is used: mmdebstrap makes the base. It and the layers stay in the working folder for the next run.
"""

import contextlib
import hashlib
import json
import os
import shutil
import ssl
import subprocess
from pathlib import Path

import conda
import jvm
import pulsar
import pytest
import records
from confluent_kafka.admin import AdminClient
from containerfile import FILE, TOP, stages
from rest import JSON, request
from toolchain import need
from waiting import wait_for

IMAGE = "localhost/oxbow"
WORK = Path.cwd()
RUN = Path("/run") / f"oxbow-image-{hashlib.sha256(bytes(WORK)).hexdigest()[:8]}"  # Podman allows only a short path
DEADLINE = 300  # seconds
# Podman's defaults are above the limits of some machines.
ULIMITS = ["--ulimit=nofile=4096:4096", "--ulimit=nproc=4096:4096"]


def podman(*words, timeout=DEADLINE):
    state = ["--root", WORK / "storage", "--runroot", RUN / "storage", "--tmpdir", RUN / "podman"]
    options = ["--runtime", "runc", "--cgroup-manager", "cgroupfs", "--events-backend", "none"]
    return jvm.run([str(word) for word in ("podman", *state, *options, *words)], f"podman {words[0]}", timeout).strip()


def build_mounts():
    """Lends the build this machine's compiler cache, and the authorities with which it reaches the registries."""
    files = {
        "/etc/ccache.conf": "base_dir = /src\nhash_dir = false\ncache_dir = /run/ccache\n",
        "/root/.npmrc": "cafile=/run/authorities.pem\n",
        "/etc/pip.conf": "[global]\ncert = /run/authorities.pem\n",
    }
    cache = Path(jvm.run(["ccache", "--get-config", "cache_dir"], "ccache").strip())
    cache.mkdir(parents=True, exist_ok=True)
    yield f"--volume={cache}:/run/ccache"
    yield f"--volume={Path(ssl.get_default_verify_paths().cafile).resolve()}:/run/authorities.pem:ro"
    yield "--env=SSL_CERT_FILE=/run/authorities.pem"
    for path, text in files.items():
        (WORK / Path(path).name).write_text(text)
        yield f"--volume={WORK / Path(path).name}:{path}:ro"


@pytest.fixture(scope="module")
def image(private_mounts):
    need("podman", "runc", "mmdebstrap", "ccache")
    base = stages(FILE.read_text())[0].base
    if not podman("images", "--quiet", "--filter", f"reference={base}"):
        archive = WORK / "base.tar"
        jvm.run(["mmdebstrap", "--mode=root", "--variant=minbase", "bookworm", str(archive)], "mmdebstrap", 1800)
        podman("import", archive, base)
        archive.unlink()
    options = ["--format=docker", "--pull=never", "--network=host", *ULIMITS, *build_mounts()]
    print(podman("build", *options, "-f", FILE, "-t", IMAGE, TOP, timeout=3600))
    podman("image", "prune", "--force", "--filter=until=24h")
    yield IMAGE
    podman("volume", "prune", "--force")
    shutil.rmtree(RUN, ignore_errors=True)


@pytest.fixture(scope="module")
def compose():
    """The Compose file's service, as Docker Compose reads it."""
    command = [conda.program(conda.COMPOSE, "docker-compose"), "-f", TOP / "packaging/compose.yaml"]
    return json.loads(subprocess.check_output([*command, "config", "--format=json"]))["services"]["oxbow"]


@pytest.fixture(scope="module")
def host(image, compose, network):
    return network.add("container")


@contextlib.contextmanager
def container(host, *options):
    """Runs the image until the context ends. The broker must then stop gracefully."""
    limits = ["--read-only", "--read-only-tmpfs=false", "--cap-drop=ALL", "--security-opt=no-new-privileges"]
    name = podman(
        "run",
        "--detach",
        "--pull=never",
        f"--network=ns:/run/netns/{host.namespace}",
        *limits,
        *ULIMITS,
        *options,
        IMAGE,
    )
    name = name.split()[-1]

    def ready():
        assert podman("inspect", "--format={{.State.Running}}", name) == "true"
        return "oxbowd.ready" in podman("logs", name)

    try:
        wait_for(ready, "the broker's start", DEADLINE, pause=0.2)
        yield name
        podman("stop", "--time=65", name)
        assert podman("inspect", "--format={{.State.ExitCode}}", name) == "0"
    finally:
        print(podman("logs", name))
        podman("rm", "--force", "--time=0", "--volumes", name)


def exchange(host, topic):
    """Writes a record with each protocol, and returns all that each protocol's topic holds."""
    bootstrap = f"{host.address}:9092"
    records.write(bootstrap, f"{topic}-kafka", [{"value": b"from Kafka"}])
    with contextlib.closing(
        pulsar.Client(f"pulsar://{host.address}:6650", operation_timeout_seconds=DEADLINE)
    ) as client:
        consumer = client.subscribe(topic, "kept")
        last = client.create_producer(topic, batching_enabled=False).send(b"from Pulsar")
        received = [consumer.receive(DEADLINE * 1000)]
        while received[-1].message_id() != last:
            received.append(consumer.receive(DEADLINE * 1000))
    return [m.value() for m in records.read(bootstrap, f"{topic}-kafka")] + [m.data() for m in received]


def test_clients_on_another_host_reach_it_and_the_volume_outlives_it(host):
    for count in (1, 2):
        with container(host, "--volume=data:/var/lib/oxbow"):
            assert exchange(host, "orders") == [b"from Kafka"] * count + [b"from Pulsar"] * count


def test_it_has_a_fixed_user_the_authorities_the_console_and_probes(host):
    assert podman("image", "inspect", "--format={{.Config.User}}", IMAGE) == "10001:10001"
    with container(host) as name:
        assert podman("exec", name, "id") == "uid=10001(oxbow) gid=10001(oxbow) groups=10001(oxbow)"
        assert "ISRG Root X1" in podman("exec", name, "openssl", "storeutl", "-noout", "-text", "/usr/lib/ssl/cert.pem")
        podman("exec", name, "sleep", "0")  # the chart's preStop hook
        podman("healthcheck", "run", name)
        for path in ("status.html", "admin/v2/brokers/ready", "console/console.js"):
            request("GET", f"http://{host.address}:8080/{path}").ok()


def test_it_runs_as_any_user_of_group_0(host):
    with container(host, "--user=1000650000:0"):
        assert exchange(host, "orders") == [b"from Kafka", b"from Pulsar"]


def test_it_runs_as_any_user_who_owns_the_volume(host, tmp_path):
    os.chown(tmp_path, 4321, 4321)
    with container(host, "--user=4321:4321", f"--volume={tmp_path}:/var/lib/oxbow"):
        assert exchange(host, "orders") == [b"from Kafka", b"from Pulsar"]


def test_the_compose_files_settings_give_each_side_its_address(host, compose):
    assert compose["image"] == IMAGE and Path(compose["build"]["context"], compose["build"]["dockerfile"]) == FILE
    assert {(port["host_ip"], port["published"]) for port in compose["ports"]} == {
        ("127.0.0.1", port) for port in ("6650", "8080", "8081", "9092")
    }
    with container(host, *(f"--env={name}={value}" for name, value in compose["environment"].items())):
        assert request("GET", f"http://{host.address}:8081/subjects").ok().json() == []
        schema = json.dumps({"schemaType": "PROTOBUF", "schema": 'syntax = "proto3"; message M {}'})  # loads the plugin
        assert request("POST", f"http://{host.address}:8081/subjects/m/versions", schema, JSON).ok().json()["id"] == 1
        for port, advertised in ((9092, "localhost"), (19092, "oxbow")):
            brokers = AdminClient({"bootstrap.servers": f"{host.address}:{port}"}).list_topics(timeout=DEADLINE).brokers
            assert [(broker.host, broker.port) for broker in brokers.values()] == [(advertised, port)]
