"""What a broker accepts and refuses when it starts on PostgreSQL. The storage is an embedded store."""

import shutil
from urllib.parse import quote

import pytest
from binaries import run
from certificates import Authority
from link import Link
from oxbowd import SMALL, checked_broker
from ports import free_port
from remote_metadata import send_order

PASSWORD = "hunter2/@ &hunter2"
IMPATIENT = "metadataStoreSessionTimeoutMillis=2000"


def on(url, broker):
    return *SMALL, f"metadataStoreUrl={url}", f"storageUrl=embedded:{broker.data}/store"


@pytest.fixture(scope="module")
def role(shared_postgres):
    shared_postgres().start().add_role("ann", PASSWORD)
    return "ann"


@pytest.mark.essential
def test_a_killed_broker_restarts_without_waiting_for_its_session(new_broker, url):
    broker = new_broker.start(*on(url, new_broker), "metadataStoreSessionTimeoutMillis=600000")
    send_order(broker, b"before")
    assert send_order(broker.restart("kill"), b"after")[1] == 2
    assert not broker.events("oxbowd.registration.waiting")
    assert broker.ctl("brokers", "health").output == "ok\n"


def test_two_clusters_share_a_database(new_broker, postgres, url, schema, tmp_path):
    other_url = postgres.url(schema=f"{schema}_other")
    with checked_broker(tmp_path / "other") as other:
        both = new_broker.start(*on(url, new_broker)), other.start(*on(other_url, other))
        for broker in both:
            assert send_order(broker, b"%d" % broker.port)[1] == 1
        for broker in both:
            assert broker.ctl("consume", "orders").stdout == f"{broker.port}\n"
            assert len(broker.must("GET", "brokers").json()) == 1
    assert new_broker.stop() == 0
    assert "that of another cluster" in new_broker.refused_start(*on(other_url, new_broker))
    assert "the metadata is missing" in new_broker.refused_start(*on(postgres.url(schema=f"{schema}_typo"), new_broker))
    assert f"belongs to the cluster at {url}," in new_broker.refused_start(*SMALL)


def test_settings_that_cannot_work_are_named(url):
    def check(*settings, status=2):
        options = [f"--set={pair}" for pair in (f"metadataStoreUrl={url}", *settings)]
        return run("oxbowd", "--check-config", *options, status=status).stderr

    storage = "storageUrl=embedded:store"
    assert check(storage, status=0) == ""
    assert "storageUrl has no default on PostgreSQL" in check()
    assert "pulsarGuestMode does not work on PostgreSQL" in check(storage, "pulsarGuestMode=true")
    assert "no effect on PostgreSQL" in check(storage, "metadataStoreMaxPacketBytes=2000000", status=0)
    assert "postgresql://USER@HOST:PORT/DATABASE" in check(storage, f"metadataStoreUrl=jdbc:{url}")
    unescaped = check(storage, "metadataStoreUrl=" + url.replace("@", f":{PASSWORD}@"))
    assert "URL is not valid" in unescaped and "hunter2" not in unescaped


def test_unsafe_and_unusable_servers_are_refused_by_name(new_broker, peers, postgres, schema):
    postgres.add_role("visitor", "pw", may_create=False).add_role("hasty", "pw")
    postgres.sql("ALTER ROLE hasty SET synchronous_commit = off")
    pooler = peers.pgbouncer(postgres, pool_mode="transaction")
    causes = {
        pooler.url(schema=schema): "pooler",
        postgres.url(user="hasty:pw", schema=f"{schema}_hasty"): "synchronous_commit",
        postgres.url(user="visitor:pw", schema=f"{schema}_visitor"): "CREATE",
        postgres.url(user="visitor:wrong"): "password authentication failed",
        postgres.url(database="absent"): "'absent' does not exist",
        f"postgresql://oxbow@127.0.0.1:{free_port()}/oxbow": "refused",
    }
    for url, cause in causes.items():
        assert cause in new_broker.refused_start(*on(url, new_broker), IMPATIENT)
    pooler.kill()


@pytest.mark.parametrize("form", ["user", "parameter"])
def test_a_password_in_the_url_is_not_shown_or_stored(new_broker, postgres, role, schema, form):
    public = postgres.url(user=role, schema=schema)
    escaped = quote(PASSWORD, safe="")
    url = public.replace("@", f":{escaped}@") if form == "user" else public.replace("?", f"?password={escaped}&")
    broker = new_broker.start()
    first_name, _ = send_order(broker, b"before")
    assert broker.stop() == 0
    copied = run("oxbowd", "--data", broker.data, "--copy-metadata-to", url)
    assert "has been copied" in broker.refused_start()
    broker.start(*SMALL, *copied.stdout.splitlines()[1:], f"metadataStoreUrl={url}", "logLevel=debug")
    name, backlog = send_order(broker, b"after")
    assert name != first_name and backlog == 2
    answers = [
        broker.must("GET", f"brokers/{path}").text for path in ("internal-configuration", "configuration/runtime")
    ]
    for text in (copied.output, broker.log(whole=True), *answers):
        assert public in text and "hunter2" not in text
    assert broker.stop() == 0
    assert not [path for path in broker.data.rglob("*") if path.is_file() and b"hunter2" in path.read_bytes()]
    dump = postgres.tool("pg_dump", f"--schema={schema}")
    assert "hunter2" not in dump and b"hunter2".hex() not in dump


def test_metadata_that_has_moved_is_not_copied_again(new_broker, postgres, url, schema):
    broker = new_broker.start()
    broker.ctl("metadata", "move", url, "--wait")
    send_order(broker, b"moved")
    assert broker.stop() == 0
    target = postgres.url(schema=f"{schema}_other")
    assert "has moved" in run("oxbowd", "--data", broker.data, "--copy-metadata-to", target, status=1).stderr
    assert send_order(broker.start(), b"followed")[1] == 2


@pytest.mark.parametrize("way", ["move", "copy"])
def test_a_server_without_fsync_needs_a_parameter(new_broker, postgres, url, way):
    broker, allowed = new_broker.start(), f"{url}&allow_fsync_off=true"
    send_order(broker, b"before")
    try:
        postgres.configure(fsync="off")
        if way == "move":
            assert "allow_fsync_off=true" in broker.ctl("metadata", "move", url, "--wait", status=None).stderr
            broker.ctl("metadata", "move", allowed, "--wait")
        else:
            assert broker.stop() == 0
            copy = "oxbowd", "--data", broker.data, "--copy-metadata-to"
            assert "allow_fsync_off=true" in run(*copy, url, status=1).stderr
            settings = *SMALL, *run(*copy, allowed).stdout.splitlines()[1:]
            assert "fsync=off" in broker.refused_start(*settings, f"metadataStoreUrl={url}&allow_fsync_off=false")
            broker.start(*settings)
        assert send_order(broker.restart(), b"after")[1] == 2
        assert broker.ctl("brokers", "health").output == "ok\n"
    finally:
        postgres.configure(fsync="on")


def test_tls_and_a_password_file(new_broker, postgres, role, schema, tmp_path):
    authority, stranger = Authority(tmp_path / "ca"), Authority(tmp_path / "stranger")
    postgres.serve_tls(authority.issue("postgres"))
    passfile = tmp_path / "pgpass"
    passfile.touch(0o600)
    passfile.write_text(f"*:*:oxbow:{role}:{PASSWORD}\n")

    def trusting(issuer):
        tls = {"sslmode": "verify-full", "sslrootcert": issuer.certificate}
        return on(postgres.url(user=role, schema=schema, passfile=passfile, **tls), new_broker)

    try:
        assert "certificate" in new_broker.refused_start(*trusting(stranger))
        assert send_order(new_broker.start(*trusting(authority)), b"m")[1] == 1
    finally:
        postgres.configure(ssl="off")


def test_a_damaged_data_directory_still_knows_its_cluster(new_broker, url):
    assert new_broker.start(*on(url, new_broker)).stop() == 0
    (new_broker.data / "cluster").unlink()
    shutil.rmtree(new_broker.data / "store")
    assert f"belongs to the cluster at {url}," in new_broker.refused_start(*SMALL)


def test_oxbowctl_tells_another_local_broker_from_a_mapped_port(brokers):
    first, second = brokers.start(2)
    first.ctl("produce", "t", "-m", "x")
    for broker in first, second:  # one of them is not the owner
        assert "mapped" not in broker.ctl("produce", "t", "-m", "x").stderr
        with Link(broker.web_port) as link:
            said = run("oxbowctl", "--url", f"http://127.0.0.1:{link.port}", "produce", "t", "-m", "x").stderr
        assert f"HTTP port {broker.web_port} is mapped to {link.port};" in said
