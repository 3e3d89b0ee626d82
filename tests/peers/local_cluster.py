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
from collections.abc import Callable, Sequence
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
import jvm
from binaries import BUILD
from oxbowd import Broker
from peers import BookieCluster, Peers
from ports import free_port

BOOKIES = 3  # one more than the default ensemble, so that a bookie may fail
BUFFERS = {"readBufferSizeBytes": 65536, "journalWriteBufferSizeKB": 1024}  # as docs/operate/bookkeeper.md recommends
PORTS = ("brokerServicePort", "webServicePort", "kafkaServicePort")
READY = re.compile(r" oxbowd\.ready .*?\bpulsar=(\S+) web=(\S+)")
INSTRUCTIONS = """
Oxbow is ready: {one.url} and {one.web_url}
  second broker           {two.url} and {two.web_url}
  bookie cluster in use   {first}
  spare bookie cluster    {second}
  logs and data           {directory}

Follow docs/operate/cluster.md or docs/move/switching-storage.md, or try this short form in another terminal:

  seq 1000 | {ctl} produce numbers
  {ctl} namespaces unload public/default --destinationBroker {two.id}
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
ZooKeeper and the bookies are ready. Set these in another terminal, then follow docs/operate/cluster.md:

  PATH={build}:$PATH
  ZK=zk:{zookeeper}/oxbow
  BK={uri}

Ctrl-C stops everything and deletes the data.
"""


class UserBroker(Broker):
    """Has the product's default ports and this program's arguments, and dies with this program."""

    ready_seconds = math.inf

    def __init__(self, folder: Path, stores: Sequence[str]) -> None:
        super().__init__(folder)
        self.stores, self.settings = stores, ()

    @property
    def url(self) -> str:
        return READY.findall(self.log())[0][0]

    @property
    def web_url(self) -> str:
        return READY.findall(self.log())[0][1]

    @property
    def id(self) -> str:
        return self.web_url.removeprefix("http://")

    def command(self, *settings: str) -> list[str]:
        return [
            "setsid",  # Ctrl-C goes to this program alone, which stops the servers in order
            *("setpriv", "--pdeathsig", "KILL", str(self.build / "oxbowd"), "--data", str(self.data)),
            *(word for setting in self.stores for word in ("--set", setting)),
            *("--set", "defaultRetentionTimeInMinutes=60", "--set", "defaultRetentionSizeInMB=1024"),
            *sys.argv[1:],
            *(word for setting in settings for word in ("--set", setting)),
        ]


def describe(cluster: BookieCluster) -> str:
    return f"{cluster.uri} (bookie pids {pids(cluster)})"


def pids(cluster: BookieCluster) -> str:
    return " ".join(str(bookie.process.pid) for bookie in cluster.bookies)


def ctl_command(broker: UserBroker) -> str:
    is_default = broker.web_url == "http://127.0.0.1:8080"
    return os.path.relpath(BUILD / "oxbowctl") + ("" if is_default else f" --url {broker.web_url}")


def start_brokers(running: contextlib.ExitStack, folder: Path, count: int, stores: Sequence[str]) -> list[UserBroker]:
    """Starts brokers that are killed when `running` closes. All but the first listen on free ports."""
    brokers = [running.enter_context(UserBroker(folder / f"broker-{n + 1}", stores)) for n in range(count)]
    for broker in brokers:
        ports = [] if broker is brokers[0] else [f"{key}={free_port()}" for key in PORTS]
        if not broker.launch(*ports).wait_ready():
            last_lines = "\n".join(broker.log().splitlines()[-5:])
            raise jvm.PeerError(f"oxbowd ended with status {broker.process.returncode}:\n{last_lines}")
        print(f"== {broker.folder.name} runs with pid {broker.process.pid}", flush=True)
    return brokers


def start_cluster(peers: Peers, running: contextlib.ExitStack) -> str:
    if program := jvm.missing_program():
        raise jvm.PeerError(f"{program} is not installed")
    print("== starting ZooKeeper and the bookies", flush=True)
    zookeeper = peers.zookeeper()
    first = peers.bookkeeper(zookeeper, "a", BOOKIES, **BUFFERS)
    if "--no-brokers" in sys.argv:
        return STORES_ONLY.format(build=BUILD, zookeeper=zookeeper.address, uri=first.uri)
    second = peers.bookkeeper(zookeeper, "b", BOOKIES, **BUFFERS)
    stores = f"metadataStoreUrl=zk:{zookeeper.address}/oxbow", f"bookkeeperMetadataServiceUri={first.uri}"
    one, two = start_brokers(running, peers.directory, 2, stores)
    return INSTRUCTIONS.format(
        one=one,
        two=two,
        first=describe(first),
        second=describe(second),
        directory=peers.directory,
        ctl=ctl_command(one),
        uri=second.uri,
        pids=pids(first),
    )


def main(name: str, start: Callable[[Peers, contextlib.ExitStack], str]) -> None:
    """Prints the instructions that `start` returns, and keeps its servers running until an interrupt."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        with contextlib.ExitStack() as running:
            folder = Path(running.enter_context(tempfile.TemporaryDirectory(prefix="oxbow-cluster-")))
            print(start(running.enter_context(Peers(folder)), running), flush=True)
            signal.pause()
    except KeyboardInterrupt:
        print("\nAll servers are stopped.")
    except jvm.PeerError as error:
        sys.exit(f"{name}: {error}")


if __name__ == "__main__":
    main("make cluster", start_cluster)
