"""A copy of the bucket under another name becomes a second cluster, beside the running original."""

import pytest
from cluster import Cluster
from cutover import Cutover
from link import KafkaLink, Link
from mirroring import Log, until
from oxbowd import SMALL, checked_broker
from snapshots import ctl, lines, objects, restore, take
from stores import storage
from toolchain import need
from written_back import assert_same_records

pytestmark = pytest.mark.soak
REPLICATED = "persistent://shop/eu/orders"


class Counting:
    """For a Link."""

    accepted = 0

    def new_tap(self):
        self.accepted += 1
        return super().new_tap()


class CountingLink(Counting, Link):
    pass


class CountingKafkaLink(Counting, KafkaLink):
    pass


@pytest.fixture(scope="module")
def kafka(peers):
    need("java", "mvn")
    server = peers.kafka()
    yield server
    server.kill()


@pytest.fixture
def west(tmp_path):
    with checked_broker(tmp_path / "west") as broker:
        broker.start(*SMALL, "clusterName=west")
        ctl(broker, "tenants create shop", "namespaces create shop/eu", f"topics create {REPLICATED}")
        ctl(broker, f"topics create-subscription {REPLICATED} -s audit")
        yield broker


def duplicate(bucket):
    copy = bucket.store.new_bucket()
    for key, data in objects(bucket).items():
        copy.put(key, data)
    return copy


class Original:
    """Its two buckets are behind one proxy. It mirrors one topic of Kafka, writes one back, and replicates to west."""

    def __init__(self, cluster, kafka, west):
        self.cluster, self.west = cluster, west
        self.to_kafka = cluster.enter_context(CountingKafkaLink(int(kafka.bootstrap.split(":")[1]), {}))
        self.to_west, self.to_rest = (cluster.enter_context(CountingLink(port)) for port in (west.port, west.web_port))
        (self.broker,) = (broker,) = cluster.start(1)
        self.second = cluster.bucket.store.new_bucket()
        ctl(
            broker,
            f"storage register second --uri {self.second.uri(endpoint=cluster.proxy.url)}",
            "namespaces create public/other",
            "namespaces set-retention public/other --time 1d --size 1G",
            "storage set-target public/other --target second",
            f"clusters create west --url http://{self.to_rest.address} --broker-url pulsar://{self.to_west.address}",
            "tenants create shop",
            "namespaces create shop/eu --clusters standalone,west",
        )
        self.mirrored, self.promoted = (Log(kafka, f"{cluster.schema}-{n}").create().write("a") for n in "mp")
        mirror = Cutover(broker).create(self.to_kafka)
        mirror.add(self.mirrored)
        assert mirror.promote(mirror.add_and_forward(self.promoted), writeBack=True)["promoted"]
        Log(broker, "own").create()
        self.work("b")

    def work(self, value):
        for log in (self.mirrored, Log(self.broker, self.promoted.name), Log(self.broker, "own")):
            log.write(value)
        for topic in (REPLICATED, "public/other/t"):
            self.broker.ctl("produce", topic, stdin=f"{value}\n")
        until(lambda: Log(self.broker, self.mirrored.name).texts()[-1] == value, "mirroring")
        assert_same_records(self.promoted, Log(self.broker, self.promoted.name))
        until(lambda: value in self.west.ctl("consume", REPLICATED).stdout, "replication")

    def leave_the_links(self):
        """Afterwards, only the copy knows their addresses."""
        ctl(self.broker, f"clusters update west --url {self.west.web_url} --broker-url {self.west.url}")
        ctl(self.broker, f"mirrors update old --bootstrap-servers {self.mirrored.bootstrap}")
        self.broker.restart()
        self.to_kafka.accepted = self.to_west.accepted = self.to_rest.accepted = 0


@pytest.mark.parametrize("copies_second", [True, False])
def test_a_copy_touches_nothing_of_the_running_original(tmp_path, postgres, bucket, url, kafka, west, copies_second):
    with Cluster(tmp_path, metadata=postgres, storage=bucket, delays={"bucket": 0}) as cluster:
        original = Original(cluster, kafka, west)
        take(original.broker)
        cluster.stop()
        copied, second = duplicate(bucket), duplicate(original.second)
        original.broker.start()
        original.leave_the_links()
        original.work("c")

        # The copy's credentials would open the original's buckets too, and the proxy notes whose requests it gets.
        login, keys = bucket.store.temporary(), set()
        env = {"AWS_ACCESS_KEY_ID": login.key, "AWS_SECRET_ACCESS_KEY": login.secret, "AWS_SESSION_TOKEN": login.token}
        cluster.proxy.is_expired = lambda key: bool(keys.add(key))
        with checked_broker(tmp_path / "copy") as copy:
            copy.settings = *cluster.settings, f"metadataStoreUrl={url}"
            assert "set storageUrl to it" in restore(copy, source=f"--from-bucket={copied.uri()}", env=env, status=1)
            copy.settings += (f"storageUrl={copied.uri()}",)
            flags = ["--register-bucket", f"second={second.uri()}"] if copies_second else ["--accept-loss"]
            plan = restore(copy, *flags, env=env)
            assert len(lines(plan, "copy")) == 4, plan
            copy.start(env=env)
            if copies_second:
                assert not lines(plan, "lost") and copy.ctl("consume", "public/other/t").stdout == "b\n"
            else:
                assert "never opened" in plan
                storage(copy, "give-up", "second", "--accept-loss")
            mirrored, promoted = Log(copy, original.mirrored.name), Log(copy, original.promoted.name)
            assert Log(copy, "own").texts() == ["b"] and mirrored.texts() == promoted.texts() == ["a", "b"]
            promoted.write("x")
            Log(copy, "own").commit(1)
            copy.ctl("produce", REPLICATED, stdin="x\n")
            ctl(copy, "topics delete own --force", "topics delete public/other/t --force")
            take(copy)
            original.work("d")
            copy.restart(env=env)
            assert promoted.texts() == ["a", "b", "x"] and copy.stats(REPLICATED)
            original.work("e")
            assert mirrored.texts() == ["a", "b"] and "mirror.paused" in Cutover(copy).describe()["error"]
            assert original.to_kafka.accepted == original.to_west.accepted == original.to_rest.accepted == 0
            assert west.ctl("consume", REPLICATED).stdout.split() == list("bcde")

            ctl(copy, "mirrors resume old --all-topics")
            until(lambda: mirrored.texts() == list("abcde"), "the resumed mirror")
            ctl(copy, f"clusters update west --url {west.web_url} --broker-url pulsar://{original.to_west.address}")
            until(lambda: original.to_west.accepted, "the resumed replication")
            assert original.to_kafka.accepted

        assert keys and login.key not in keys
        original.broker.restart()
        original.work("f")
        assert Log(original.broker, "own").texts() == list("bcdef") and original.promoted.texts() == list("abcdef")
        assert original.broker.ctl("consume", "public/other/t").stdout.split() == list("bcdef")
        for name in ("default", "second"):
            storage(original.broker, "verify", name)
