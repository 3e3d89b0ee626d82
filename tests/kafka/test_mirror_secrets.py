"""Mirrors whose secrets are in files on the broker, and the warning about those that are not."""

import json

import certificates
import pytest
from kafka_security import PASSWORD, credential, jaas, sasl
from mirroring import Mirror, until
from oxbowd import checked_broker
from records import read, write
from secured_mirrors import reader, tls

SASL = "security.protocol=SASL_PLAINTEXT\n"


@pytest.fixture(scope="module")
def secrets(tmp_path_factory):
    return tmp_path_factory.mktemp("secrets")


@pytest.fixture(scope="module")
def here(tmp_path_factory, secrets):
    with checked_broker(tmp_path_factory.mktemp("here")) as broker:
        yield broker.start(f"mirrorSecretDirectories=/nonexistent, {secrets}/")


@pytest.fixture
def source(secured_oxbow, topic):
    """A superuser's connection. Bob may read the topic, which has one record."""
    with secured_oxbow.connect("admin") as admin:
        admin.add_scram_user("bob")
        admin.create_topic(topic)
        admin.set_acls(*reader(topic))
        write(secured_oxbow.bootstrap, topic, [{"value": b"v"}], **sasl("admin"))
        yield admin


@pytest.fixture
def create(tmp_path):
    def run(mirror, address, text, verb="create", status=0):
        (file := tmp_path / "client.properties").write_text(text + "mirror.metadata.refresh.interval.ms=100\n")
        return mirror.ctl(verb, "--bootstrap-servers", address, "--config-file", file, status=status)

    return run


def is_stored(broker, secret):
    return any(secret.encode() in path.read_bytes() for path in broker.data.rglob("*.mdb"))


def test_a_password_is_read_from_its_file_again_and_never_stored(secured_oxbow, source, here, secrets, create, topic):
    def change_password(password):
        source.call("AlterUserScramCredentials", 0, upsertions=[credential("bob", password=password)])

    mirror, file = Mirror(here, topic), secrets / "old.properties"
    change_password("first-secret")
    file.write_text("# the old cluster\npassword = first-secret\n")
    output = create(mirror, secured_oxbow.bootstrap, SASL + jaas("bob", "SCRAM-SHA-256", f"${{file:{file}:password}}"))
    assert "in the clear" not in output and mirror.describe()["warning"] is None
    output += mirror.ctl("add", "--topics", topic, "--wait")

    change_password("second-secret")
    file.unlink()
    here.restart()
    until(lambda: f"cannot read {file}" in (mirror.describe()["error"] or ""), "the missing file")
    file.write_text("password=first-secret\n")
    until(lambda: "password is wrong" in (mirror.describe()["error"] or ""), "the refusal")
    file.write_text("password=second-secret\n")
    write(secured_oxbow.bootstrap, topic, [{"value": b"v"}], **sasl("admin"))
    until(lambda: len(read(here.bootstrap, topic)) == 2, "the second record")
    output += here.log(whole=True) + json.dumps(mirror.describe())
    assert is_stored(here, str(file))
    assert not any(secret in output or is_stored(here, secret) for secret in ("first-secret", "second-secret"))


@pytest.mark.parametrize("way", ["PKCS12", "PEM"])
def test_keys_are_read_from_a_directory(secured_oxbow, source, here, secrets, create, topic, way):
    """The files are laid out as in a volume of a Kubernetes secret."""
    bob, folder = secured_oxbow.authority.issue("bob"), secrets / way
    (folder / "..2026").mkdir(parents=True)
    (folder / "..data").symlink_to("..2026")
    files = {
        "PKCS12": {
            "keystore.base64": bob.pkcs12().read_bytes(),
            "keystore.password": f"{certificates.PASSWORD}\n".encode(),
        },
        "PEM": {"keystore.key": bob.key.read_bytes(), "keystore.certificate.chain": bob.certificate.read_bytes()},
    }[way]
    text = tls("SSL", secured_oxbow.authority) + "config.providers=dir\n"
    text += "config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n"
    for name, contents in files.items():
        (folder / "..2026" / name).write_bytes(contents)
        (folder / name).symlink_to(f"..data/{name}")
        text += f"ssl.{name}=${{dir:{folder}:{name}}}\n"
    mirror = Mirror(here, topic)
    assert "in the clear" not in create(mirror, secured_oxbow.ssl, text)
    mirror.ctl("add", "--topics", topic, "--wait")


def test_a_reference_cannot_leave_the_configured_directories(
    secured_oxbow, here, shared_broker, secrets, create, tmp_path
):
    (tmp_path / "password").write_text(PASSWORD)
    (secrets / "password").write_text(PASSWORD)
    (secrets / "link").symlink_to(tmp_path / "password")
    text = SASL + "sasl.username=bob\nsasl.password=${{directory:{}:{}}}\n"
    for broker, folder, name in [
        (here, tmp_path, "password"),
        (here, secrets, "link"),
        (shared_broker, secrets, "password"),
    ]:
        output = create(Mirror(broker), secured_oxbow.bootstrap, text.format(folder, name), status=1)
        assert f"{folder}/{name} is outside" in output and "mirrorSecretDirectories" in output
    assert here.rest("POST", "brokers/configuration/mirrorSecretDirectories/%2Ftmp").status >= 400


def test_a_secret_in_the_clear_works_and_is_pointed_out(secured_oxbow, source, here, secrets, create, topic):
    mirror = Mirror(here, topic)
    assert "sasl.jaas.config in the clear" in create(mirror, secured_oxbow.bootstrap, SASL + jaas("bob"))
    assert "in the clear" in mirror.ctl("describe") and here.events("mirror.secrets.clear")
    assert PASSWORD not in here.log() + mirror.ctl("describe")
    (secrets / "bob").write_text(f"\ufeff{PASSWORD}\r\n")
    text = SASL + jaas("bob", password=f"${{directory:{secrets}:bob}}")
    assert "in the clear" not in create(mirror, secured_oxbow.bootstrap, text, "update") + mirror.ctl("describe")
    mirror.ctl("add", "--topics", topic, "--wait")


def test_a_relative_directory_stops_the_start(new_broker):
    assert not new_broker.launch("mirrorSecretDirectories=secrets").wait_ready()
    assert "absolute paths" in new_broker.log()
