"""Runs ZooKeeper, two bookie clusters and two Oxbow brokers on this machine until Ctrl-C.

Arguments go to both brokers. With --no-brokers, only ZooKeeper and one bookie cluster run.
"""

import contextlib
import math
import os
import re
import signal
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
import jvm
from binaries import BUILD
from oxbowd import Broker
from peers import BookieCluster, Peers
from ports import free_port

BOOKIES = 3  # one more than the default ensemble, so that a bookie may fail
PORTS = ("brokerServicePort", "webServicePort", "kafkaServicePort")
READY = re.compile(r" oxbowd\.ready .*?\bpulsar=(\S+) web=(\S+)")
INSTRUCTIONS = """
Oxbow is ready: {service_url} and {web_url}
  second broker           {other_service_url} and {other_web_url}
  bookie cluster in use   {first}
  spare bookie cluster    {second}
  logs and data           {directory}

Follow docs/cluster.md or docs/switching-storage.md, or try this short form in another terminal:

  seq 1000 | {ctl} produce numbers
  {ctl} namespaces unload public/default --destinationBroker {other_id}
  {ctl} brokers bundles
  {ctl} storage register new --metadata-service-uri {uri}
  {ctl} storage switch new --wait
  {ctl} storage move-data new --wait
  {ctl} storage cleanup --force
  {ctl} storage safe-to-release default
  {ctl} storage unregister default
  kill {pids}
  {ctl} consume numbers | wc -l

Ctrl-C stops everything and deletes the data.
"""
STORES_ONLY = """
ZooKeeper and the bookies are ready. Set these in another terminal, then follow docs/cluster.md:

  PATH={build}:$PATH
  ZK=zk:{zookeeper}/oxbow
  BK={uri}

Ctrl-C stops everything and deletes the data.
"""


class UserBroker(Broker):
    """Has the product's default ports and this program's arguments, and dies with this program."""

    ready_seconds = math.inf

    def __init__(self, folder: Path, bookies: BookieCluster) -> None:
        super().__init__(folder)
        self.bookies, self.settings = bookies, ()

    def command(self, *settings: str) -> list[str]:
        return [
            "setsid",  # Ctrl-C goes to this program alone, which stops the servers in order
            *("setpriv", "--pdeathsig", "KILL", str(self.build / "oxbowd"), "--data", str(self.data)),
            *("--set", f"metadataStoreUrl=zk:{self.bookies.zookeeper.address}/oxbow"),
            *("--set", f"bookkeeperMetadataServiceUri={self.bookies.uri}"),
            *("--set", "defaultRetentionTimeInMinutes=60", "--set", "defaultRetentionSizeInMB=1024"),
            *sys.argv[1:],
            *(word for setting in settings for word in ("--set", setting)),
        ]


def describe(cluster: BookieCluster) -> str:
    return f"{cluster.uri} (bookie pids {pids(cluster)})"


def pids(cluster: BookieCluster) -> str:
    return " ".join(str(bookie.process.pid) for bookie in cluster.bookies)


def print_instructions(
    ready: list[re.Match[str]], first: BookieCluster, second: BookieCluster, directory: Path
) -> None:
    service_url, web_url = ready[0].groups()
    other_service_url, other_web_url = ready[1].groups()
    ctl = os.path.relpath(BUILD / "oxbowctl") + ("" if web_url == "http://127.0.0.1:8080" else f" --url {web_url}")
    text = INSTRUCTIONS.format(
        service_url=service_url,
        web_url=web_url,
        other_service_url=other_service_url,
        other_web_url=other_web_url,
        other_id=other_web_url.removeprefix("http://"),
        first=describe(first),
        second=describe(second),
        directory=directory,
        ctl=ctl,
        uri=second.uri,
        pids=pids(first),
    )
    print(text, flush=True)


def start_broker(running: contextlib.ExitStack, bookies: BookieCluster, folder: Path, *settings: str) -> re.Match[str]:
    """Starts oxbowd until `running` closes, and returns its ready line. Raises PeerError if it ends before that."""
    broker = running.enter_context(UserBroker(folder, bookies))  # it is killed: the data is deleted anyway
    if broker.launch(*settings).wait_ready() and (ready := READY.search(broker.log())):
        print(f"== {folder.name} runs with pid {broker.process.pid}", flush=True)
        return ready
    last_lines = "\n".join(broker.log().splitlines()[-5:])
    raise jvm.PeerError(f"oxbowd ended with status {broker.process.returncode}:\n{last_lines}")


def run_brokers(first: BookieCluster, second: BookieCluster, directory: Path) -> None:
    """Runs two brokers until an interrupt. The second listens on free ports."""
    with contextlib.ExitStack() as running:
        one = start_broker(running, first, directory / "broker-1")
        two = start_broker(running, first, directory / "broker-2", *(f"{key}={free_port()}" for key in PORTS))
        print_instructions([one, two], first, second, directory)
        signal.pause()


def main() -> None:
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    if program := jvm.missing_program():
        raise jvm.PeerError(f"{program} is not installed")
    with tempfile.TemporaryDirectory(prefix="oxbow-cluster-") as name, Peers(Path(name)) as peers:
        print("== starting ZooKeeper and the bookies", flush=True)
        zookeeper = peers.zookeeper()
        first = peers.bookkeeper(zookeeper, "a", BOOKIES)
        if "--no-brokers" in sys.argv:
            print(STORES_ONLY.format(build=BUILD, zookeeper=zookeeper.address, uri=first.uri), flush=True)
            signal.pause()
        else:
            run_brokers(first, peers.bookkeeper(zookeeper, "b", BOOKIES), Path(name))


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        print("\nAll servers are stopped.")
    except jvm.PeerError as error:
        sys.exit(f"make cluster: {error}")
