"""Runs the services of packaging/compose-cluster.yaml as local processes, with the settings that Compose reads."""

import contextlib
import json
import re
import shutil
import subprocess

import conda
import pytest
import records
from binaries import BUILD, oxbowctl
from confluent_kafka.admin import AdminClient
from containerfile import TOP
from network import SUBNET
from peers import Peers
from postgres import NEWEST
from rest import request
from waiting import wait_for

FILE = "packaging/compose-cluster.yaml"
DEADLINE = 120  # seconds


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    """The file as Compose reads it, after the commands in its first lines have written .env."""
    folder = tmp_path_factory.mktemp("compose")
    (folder / "packaging").mkdir()
    shutil.copy(TOP / FILE, folder / FILE)
    config = [conda.program(conda.COMPOSE, "docker-compose"), "-f", folder / FILE, "config", "--format=json"]
    assert "see the first lines" in subprocess.run(config, capture_output=True, text=True).stderr
    write_secrets, write_version = re.findall(r"^#   (.*packaging/\.env.*)", (TOP / FILE).read_text(), re.M)
    subprocess.run(write_secrets, shell=True, cwd=folder, check=True)
    assert b"postgres:15" in subprocess.check_output(config), "an installation of 0.4.0 keeps its version"
    subprocess.run(write_version, shell=True, cwd=folder, check=True)
    return json.loads(subprocess.check_output(config))


@pytest.fixture(scope="module")
def garage():
    return conda.program(conda.GARAGE, "garage")


@pytest.fixture
def start():
    """Starts a service, and waits until its health check passes."""
    with contextlib.ExitStack() as running:

        def start_service(command, check, env):
            def healthy():
                assert process.poll() is None
                return subprocess.run(check, env=env, capture_output=True).returncode == 0

            process = running.enter_context(subprocess.Popen(command, env=env))
            running.callback(process.kill)
            wait_for(healthy, f"the health of {command[0]}", DEADLINE, 0.2)

        yield start_service


@pytest.fixture
def stores(project, garage, network, start, tmp_path):
    """Runs both stores in the private network. Returns the address that stands for each one's address in the file."""
    s3, settings = project["services"]["s3"], tmp_path / "garage.toml"
    settings.write_text(project["configs"]["garage"]["content"].replace(s3["volumes"][0]["target"], str(tmp_path)))
    env = s3["environment"] | {"GARAGE_CONFIG_FILE": settings}
    start([garage, "server"], [garage, "status"], env)
    # conda-forge has no Garage 2.3 yet, so these commands stand in for --single-node and --default-bucket.
    bucket, key, secret = (env[f"GARAGE_DEFAULT_{name}"] for name in ("BUCKET", "ACCESS_KEY", "SECRET_KEY"))
    for command in (
        f"layout assign --zone here --capacity 1G {(tmp_path / 'metadata/node_key.pub').read_bytes().hex()}",
        "layout apply --version 1",
        f"key import --yes {key} {secret}",
        f"bucket create {bucket}",
        f"bucket allow --read --write --key {key} {bucket}",
        " ".join(s3["healthcheck"]["test"][2:]),
    ):
        subprocess.run([garage, *command.split()], env=env, check=True)
    service = project["services"]["postgres"]
    login = service["environment"]
    assert login["PGDATA"] == service["volumes"][0]["target"] and service["image"].endswith(f":{NEWEST}")
    with Peers(tmp_path) as peers:
        peers.postgres_version = NEWEST
        database = peers.postgres().add_role("broker", login["POSTGRES_PASSWORD"])
        yield {f"{login['POSTGRES_USER']}@postgres:5432": f"broker@{database.address}", "//s3:": "//127.0.0.1:"}


def test_the_brokers_form_a_cluster_and_advertise_the_published_ports(project, stores, start, tmp_path):
    for name in ("broker-1", "broker-2", "broker-3"):
        env = project["services"][name]["environment"] | {"OXBOW_bindAddress": "0.0.0.0"}
        env = {key: re.sub("|".join(stores), lambda found: stores[found[0]], value) for key, value in env.items()}
        start([BUILD / "oxbowd", "--data", tmp_path / name], [BUILD / "oxbowctl", "brokers", "health"], env)

    # A published port leads to the container's own address, and not to its loopback.
    ctl, inside = ("--url", "http://localhost:8080"), f"{SUBNET}.1"
    brokers = AdminClient({"bootstrap.servers": f"{inside}:9092"}).list_topics(timeout=DEADLINE).brokers
    advertised = {f"{broker.host}:{broker.port}" for broker in brokers.values()}
    oxbowctl(*ctl, "topics", "create-subscription", "moves", "--subscription", "all")
    owners = request("GET", f"http://{inside}:8080/admin/v2/brokers").ok().json()
    for owner in owners:
        oxbowctl(*ctl, "namespaces", "unload", "public/default", "--destinationBroker", owner)
        oxbowctl(*ctl, "produce", "moves", "-m", owner)
        records.write("localhost:9092", "orders", [{"value": owner}])
        found = request("GET", f"http://{inside}:8080/lookup/v2/topic/persistent/public/default/moves").ok().json()
        advertised |= {found[key].split("//")[1] for key in ("brokerUrl", "httpUrl")}
    for port in (18081, 18082, 18083):
        assert request("GET", f"http://{inside}:{port}/subjects").ok().json() == []
        advertised.add(f"localhost:{port}")
    assert advertised == {f"localhost:{port['published']}" for port in project["services"]["network"]["ports"]}
    assert oxbowctl(*ctl, "consume", "moves", "--subscription", "all").stdout.split() == owners
    assert [message.value().decode() for message in records.read("localhost:9092", "orders")] == owners
