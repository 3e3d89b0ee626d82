"""The metadata stores and storages on which the testbed's brokers can run."""

import contextlib
from collections.abc import Callable
from pathlib import Path

from network import Host
from object_stores import Bucket, MinIO, use_dummy_credentials
from peers import Bookie, BookieCluster, ZooKeeper
from ports import free_port
from postgres import Postgres
from server import Server
from testbed import Testbed, require

STORAGES = ("default", "second")


class ZooKeeperBed(Testbed):
    """ZooKeeper, and two bookie clusters."""

    def __init__(self, folder: Path, new_host: Callable[[str], Host], zookeepers: int = 3, bookies: int = 3) -> None:
        super().__init__(folder, new_host)
        self.zookeepers = [self.add(ZooKeeper(folder / f"zookeeper-{n}", False)) for n in range(1, zookeepers + 1)]
        self.clusters = {name: BookieCluster(folder, self.zookeepers[0], name) for name in STORAGES}
        for name, cluster in self.clusters.items():
            cluster.uri = f"zk+hierarchical://{';'.join(z.address for z in self.zookeepers)}{cluster.root}"
            cluster.bookies += [self.add(Bookie(folder / f"{name}-{n}", False, cluster)) for n in range(1, bookies + 1)]
        self.bookies = [bookie for cluster in self.clusters.values() for bookie in cluster.bookies]
        self.groups |= {"zookeeper": self.zookeepers, "bookie": self.bookies}
        self.configure_stores()
        self.configure(
            metadataStoreUrl=f"zk:{','.join(z.address for z in self.zookeepers)}/oxbow",
            bookkeeperMetadataServiceUri=self.uri("default"),
            bookkeeperClientTimeoutInSeconds=10,
        )

    def configure_stores(self) -> None:
        members = {f"server.{n}": f"{z.host}:{free_port()}:{free_port()}" for n, z in enumerate(self.zookeepers, 1)}
        for n, zookeeper in enumerate(self.zookeepers, 1):
            zookeeper.settings |= members | {"clientPortAddress": zookeeper.host, "initLimit": 60, "syncLimit": 10}
            (zookeeper.directory / "data").mkdir()
            (zookeeper.directory / "data/myid").write_text(f"{n}\n")
        for bookie in self.bookies:
            bookie.settings |= {"advertisedAddress": bookie.host}
            bookie.settings |= {"dbStorage_writeCacheMaxSizeMb": 16, "dbStorage_readAheadCacheMaxSizeMb": 16}

    def start_stores(self) -> None:
        for zookeeper in self.zookeepers:
            zookeeper.launch()
        for zookeeper in self.zookeepers:
            zookeeper.wait_ready()
        for cluster in self.clusters.values():
            cluster.format().start()

    def uri(self, storage: str) -> str:
        return self.clusters[storage].uri

    def destroy(self, storage: str) -> None:
        self.struck.update(bookie.kill() for bookie in self.clusters[storage].bookies)

    def aliases(self) -> dict[str, Server]:
        for zookeeper in self.zookeepers:
            with contextlib.suppress(OSError):
                if "Mode: leader" in zookeeper.ask("srvr"):
                    return {"zookeeper-leader": zookeeper}
        return {"zookeeper-leader": self.zookeepers[0]}


class PostgresBed(Testbed):
    """PostgreSQL whose commits wait for either of two standbys, and two buckets of one server."""

    def __init__(self, folder: Path, new_host: Callable[[str], Host]) -> None:
        super().__init__(folder, new_host)
        use_dummy_credentials()
        folder.chmod(0o711)  # so that PostgreSQL, which does not run as root, keeps its data beside the logs
        self.primary, *self.standbys = (self.add(Postgres(folder / f"postgres-{n}", False)) for n in (1, 2, 3))
        self.lost_commits: list[int] = []  # at least so many, in each lagging promotion
        self.s3 = self.add(MinIO(folder / "s3"))
        self.s3.url = f"http://{self.s3.address}"
        self.groups |= {"postgres": [self.primary, *self.standbys], "s3": [self.s3]}
        self.configure(
            metadataStoreUrl=self.primary.url(*self.standbys),
            storageUrl=self.uri("default"),
            bucketWriteTimeoutSeconds=10,
            bucketRepackIntervalSeconds=30,  # so that faults also strike repacking
        )

    def start_stores(self) -> None:
        self.primary.create()
        for standby in self.standbys:
            standby.follow(self.primary, synchronous=False)
        self.primary.require_one_of(*self.standbys)
        self.s3.start()
        for storage in STORAGES:
            self.s3.create_bucket(storage)

    def uri(self, storage: str) -> str:
        return Bucket(self.s3, storage).uri()

    def destroy(self, storage: str) -> None:
        bucket = Bucket(self.s3, storage)
        for key in bucket.keys():
            bucket.delete(key)

    def aliases(self) -> dict[str, Server]:
        return {"primary": self.primary, "standby": self.standbys[0]}

    def require_fast_writes(self, **expected: object) -> None:
        """Every broker that is not struck must show these members in its status."""
        for broker in set(self.brokers) - self.struck:
            status = self.get("fast-writes", broker)
            require(expected.items() <= status.items(), f"{broker.directory.name} reports {status}")

    def fall_back(self) -> None:
        """Makes both standbys asynchronous, and waits until no acknowledged record depends on a row."""
        self.primary.configure(synchronous_standby_names="")
        self.insist(self.require_fast_writes, state="fallback", cause="async_standby", journalsNeedingRows=0)

    def fail_over(self) -> None:
        """Promotes the most advanced standby. Both leave the old primary first, so that it can confirm no commit."""
        other, heir = sorted((standby.pause_shipping() for standby in self.standbys), key=Postgres.received_bytes)
        self.standbys = [other, self.primary]
        self.primary = heir.require_one_of(*self.standbys).promote()
        other.redirect(self.primary)

    def rebuild_former_primary(self) -> None:
        self.struck.discard(self.standbys[1].follow(self.primary, synchronous=False))
