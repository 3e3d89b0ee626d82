"""azblob:// on Azurite."""

import base64
import threading
import time
import urllib.parse

import pytest
import rest
from aftermath import restart_without
from azure_blob import ACCOUNT, KEY, Azurite, sas_token
from bucket_programs import assert_conformance, assert_object_operations, assert_paged_listing, drive, prepare_files
from certificates import Authority
from cloud_services import SUBJECT, CloudServices, Handler, Listener
from kafka_variants import start
from load import lines
from oxbowd import checked_broker
from ports import HOST, free_port
from storage_moves import empty, move
from stores import DEADLINE, SETTINGS, Loads, assert_kept, assert_no_append_failed, data_objects, storage
from toolchain import need
from waiting import wait_for

pytestmark = pytest.mark.soak  # Azurite has hundreds of packages to install


@pytest.fixture(scope="module")
def azurite(peers):
    need("node", "npm")
    return start(peers, Azurite(peers.directory / "azurite"))


@pytest.fixture
def container(azurite, monkeypatch):
    monkeypatch.setenv("AZURE_STORAGE_KEY", KEY)
    return azurite.new_bucket()


def signatures(token):
    encoded = token.partition("sig=")[2]
    return [encoded, urllib.parse.unquote(encoded)]


@pytest.mark.parametrize("variable", ["KEY", "SAS_TOKEN", "CONNECTION_STRING"])
def test_objects_are_written_read_listed_and_deleted(azurite, tmp_path, monkeypatch, variable):
    connection = f"DefaultEndpointsProtocol=http;AccountName={ACCOUNT};AccountKey={KEY};BlobEndpoint={azurite.url};"
    values = {"KEY": f"{KEY}\n", "SAS_TOKEN": f"?{sas_token()}", "CONNECTION_STRING": connection}
    monkeypatch.setenv(f"AZURE_STORAGE_{variable}", values[variable])
    prepare_files(tmp_path, monkeypatch)
    assert_object_operations(azurite.new_bucket(), tmp_path)


def test_a_listing_has_several_pages(container):
    assert_paged_listing(container)


def test_it_passes_the_conformance_suite(container, tmp_path):
    assert_conformance(container, f"lmdb:{tmp_path}/metadata")


def test_each_misconfiguration_is_named_without_the_token(container):
    uri = container.uri()
    cases = [
        (uri, sas_token("rwl"), "lack the permission to delete blobs"),
        (uri, sas_token("rwd"), "lack the permission to list blobs"),
        (uri, sas_token(expiry="2020-01-01T00:00:00Z"), "SAS token has expired"),
        (uri, sas_token(expiry="2020-01-01T00:00Z"), "SAS token has expired"),
        (uri, sas_token(expiry="2020-01-01"), "SAS token has expired"),
        (uri.replace(container.name, "missing"), sas_token(), "missing does not exist"),
        (uri.replace(container.store.address, f"{HOST}:{free_port()}"), sas_token(), "cannot be reached"),
    ]
    for wrong, token, cause in cases:
        (line,) = drive(wrong, "check", AZURE_STORAGE_KEY="", AZURE_STORAGE_SAS_TOKEN=token)
        assert cause in line and not any(secret in line for secret in signatures(token))
    assert "HTTP 403" in drive(uri, "check", AZURE_STORAGE_KEY=base64.b64encode(b"wrong").decode())[0]


def test_a_sas_token_in_a_file_is_replaced_and_kept_secret(azurite, new_broker, tmp_path):
    container, file, tokens = azurite.new_bucket(), tmp_path / "credentials", (sas_token("rl"), sas_token())
    uri = f"{container.uri()}&profile=azure"
    file.write_text(f"[azure]\nsas_token = {tokens[0]}\n")
    broker = new_broker.start(*SETTINGS, "logLevel=debug", f"bucketCredentialsFilePath={file}")
    assert "to write blobs" in storage(broker, "register", "cloud", "--uri", uri, status=1)
    for pasted in (f"{uri}&{tokens[1]}", f"{azurite.url}/{container.name}?{tokens[1]}", f"AccountKey={KEY}"):
        refusal = storage(broker, "register", "cloud", "--uri", pasted, status=1)
        assert "sig=" not in refusal and KEY not in refusal
    file.write_text(f'[azure]\r\nsas_token = "?{tokens[1]}"\r\n', encoding="utf-8-sig")
    storage(broker, "register", "cloud", "--uri", uri)
    move(broker, "cloud")
    broker.ctl("produce", "numbers", stdin=lines(range(10)))
    assert data_objects(container)
    assert_kept([KEY, *signatures(tokens[0]), *signatures(tokens[1])], broker, container)


def test_a_token_that_expires_soon_and_a_lost_identity_are_named(azurite, new_broker):
    container = azurite.new_bucket()
    token = sas_token(expiry=time.strftime("%FT%TZ", time.gmtime(time.time() + 60 * 3600)))
    broker = new_broker.start(*SETTINGS, f"storageUrl={container.uri()}", env={"AZURE_STORAGE_SAS_TOKEN": token})
    assert "SAS token expires within 3 day(s)" in broker.ctl("status", status=None).output
    assert drive(container.uri(), "delete identity", AZURE_STORAGE_SAS_TOKEN=token) == ["OK"]
    assert "`identity` is missing" in storage(broker, "precheck", "default", status=1)


class SoftDeleting(Handler):
    """Azurite has no soft delete, so this passes requests on to it, and sets the header."""

    def answer(self, body):
        got = rest.request(self.command, self.server.origin + self.path, body, dict(self.headers))
        headers = {name: got.headers[name] for name in ("ETag", "Content-Range") if name in got.headers}
        if self.command == "DELETE":
            headers["x-ms-delete-type-permanent"] = self.server.permanent
        return got.status, headers, got.body


def test_soft_delete_gets_a_warning_until_it_is_off(azurite, new_broker, request):
    server = Listener((HOST, free_port()), SoftDeleting)
    server.origin, server.permanent = f"http://{azurite.address}", "false"
    threading.Thread(target=server.serve_forever, daemon=True).start()
    request.addfinalizer(server.server_close)
    request.addfinalizer(server.shutdown)
    uri = azurite.new_bucket().uri().replace(azurite.address, f"{HOST}:{server.server_port}")
    environment = {"AZURE_STORAGE_SAS_TOKEN": sas_token()}
    broker = new_broker.start(*SETTINGS, env=environment)
    assert "soft delete on" in storage(broker, "register", "cloud", "--uri", uri)
    assert "soft delete on" in storage(broker.restart(env=environment), "precheck", "cloud")
    server.permanent = "true"
    assert "soft delete on" not in storage(broker, "precheck", "cloud")
    assert broker.stop() == 0


def test_a_prefix_within_another_storage_is_refused(container, new_broker, tmp_path):
    new_broker.start(*SETTINGS, f"storageUrl={container.uri('')}")
    with checked_broker(tmp_path / "other") as other:
        refusal = storage(other.start(), "register", "cloud", "--uri", container.uri("a/b"), status=1)
    assert f"it lies within azblob://{container.name}," in refusal


def test_workload_identity_renews_its_token_under_load(peers, new_broker, tmp_path):
    need("node", "npm")
    authority = Authority(tmp_path / "authority")
    container = start(peers, Azurite(tmp_path / "azurite", authority)).new_bucket()
    settings = "logLevel=debug", f"bucketTrustCertsFilePath={authority.certificate}", f"storageUrl={container.uri()}"
    with CloudServices(tmp_path, seconds=2) as entra:
        broker = new_broker.start(*SETTINGS, *settings, env=entra.azure_environment())
        with Loads(broker):
            wanted = len(entra.issued) + 3
            wait_for(lambda: len(entra.issued) >= wanted, "new tokens", DEADLINE)
        assert_no_append_failed(container)
        assert_kept([SUBJECT, *entra.issued], broker, container)
    container.store.kill()


def test_streams_move_from_s3_to_azure_and_back_across_kills(azurite, request, new_broker, bucket, uri):
    """On a busy machine Azurite serves only dozens of requests a second, so it starts empty and gets few objects."""
    azurite.kill().start()
    container = request.getfixturevalue("container")
    fewer = "bucketFlushIntervalMs=500", "bucketRepackIntervalSeconds=10", "managedLedgerMaxEntriesPerLedger=5000"
    new_broker.http_seconds = DEADLINE
    broker = new_broker.start(*SETTINGS, *fewer, "brokerDeduplicationEnabled=true", f"storageUrl={uri}")
    with Loads(broker, redeliveries=True) as loads:
        storage(broker, "register", "azure", "--uri", container.uri())
        for source, target, objects in (("default", "azure", container), ("azure", "default", bucket)):
            storage(broker, "switch", target, "--wait")
            loads.advance()
            storage(broker, "move-data", target)
            broker.restart("kill")
            loads.advance()
            storage(broker, "move-data", target, "--wait")
            storage(broker, "verify", target)
            empty(broker, source)
            assert data_objects(objects)
    restart_without("azure", broker)
    loads.assert_stored()
