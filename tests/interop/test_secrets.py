"""No mistake puts a secret into a log, an error or a response. The secret settings come from spec/config.json."""

import base64
import json
import signal
from pathlib import Path
from urllib.parse import quote

import pytest
from binaries import run
from oxbowd import SMALL, checked_broker
from secured import BROKER_LOGIN, Caller, settings, token
from waiting import wait_for

KEYS = json.loads((Path(__file__).resolve().parents[2] / "spec/config.json").read_text())["keys"]
SECRET_KEYS = [key["name"] for key in KEYS if key.get("secret")]
PASSWORD = "swordfishtrombone"
ENCODED = base64.b64encode(b"thirty-two bytes for a token key").decode()
JWT = token("somebody")
# Each form that a secret takes, and the part of it that must not be seen.
FORMS = {
    PASSWORD: PASSWORD,
    ENCODED: ENCODED[:16],
    f"data:;base64,{ENCODED}": ENCODED[:16],
    f"token:{JWT}": JWT[-16:],
    json.dumps({"userId": "ann", "password": PASSWORD}): PASSWORD,
}
CONFIGURATION = "brokers/configuration"


def assert_hidden(output):
    assert output
    assert [line for line in output.splitlines() if any(part in line for part in FORMS.values())] == []


def printed(program, *words, **environment):
    done = run(program, *words, status=None, env=environment, timeout=60)
    assert done.returncode in (0, 1, 2), done.stderr
    return done.output


def check_config(*words, **environment):
    return printed("oxbowd", "--check-config", *words, **environment)


def sets(pairs):
    return [word for pair in pairs for word in ("--set", pair)]


def slips(key, value):
    """Ways to get KEY=VALUE wrong on one line."""
    yield from (f"{key} {value}", f"{key}{value}", f"{key[:-1]}={value}", f"{key[1:]} {value}", f"my {key}={value}")
    yield from (f"broker.{key}={value}", f"webServicePort=8080 {key}={value}", f"logLevel=info,{key} = {value}")
    yield f"advertisedAddress=a {key}={value}"


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with checked_broker(tmp_path_factory.mktemp("secrets")) as started:
        yield started.start(*SMALL, *settings(logLevel="debug"))


def test_settings_that_sound_secret_are_marked():
    sounding = [key["name"] for key in KEYS if key["name"].endswith(("Password", "SecretKey", "Secret", "Parameters"))]
    assert set(sounding) <= set(SECRET_KEYS)
    assert not [key["name"] for key in KEYS if key.get("secret") and key.get("live")]  # accepted changes are audited


@pytest.mark.parametrize("key", SECRET_KEYS)
def test_mistakes_in_a_file(tmp_path, key):
    lines = [line for value in FORMS for line in slips(key, value)]
    lines += [line for value in FORMS for line in (f"{key}=\n{value}", f"webServicePort=1\\\n{key}={value}")]
    (tmp_path / "conf").write_text("\n".join(lines))
    for lenient in ([], ["--lenient"]):
        output = check_config("--config", tmp_path / "conf", *lenient)
        assert_hidden(output)
        assert f'conf:1: "{key} ..." is not KEY=VALUE' in output


@pytest.mark.parametrize("key", SECRET_KEYS)
def test_mistakes_on_the_command_line_and_in_the_environment(key):
    variables = {f"OXBOW_{key}{'x' * n}": value for n, value in enumerate(FORMS, 1)}
    assert_hidden(check_config(*sets(line for value in FORMS for line in slips(key, value)), **variables))
    for words in ([f"{key}={PASSWORD}"], [f"--{key}={PASSWORD}"], ["--set", key, PASSWORD]):
        assert_hidden(check_config(*words))


@pytest.mark.parametrize("value", [PASSWORD, f"file:{ENCODED}", f"dta:;base64,{ENCODED}", f"data:;base64,{ENCODED}!"])
def test_bad_values(value):
    wrong = dict.fromkeys(SECRET_KEYS, value) | {"authenticationProviders": "token,basic"}
    assert_hidden(check_config(*sets(settings(**wrong))))


@pytest.mark.parametrize(
    "pairs",
    [
        [f"metadataStoreUrl=zk:ann:{PASSWORD}@localhost:2181", f"advertisedAddress=ann:{PASSWORD}@localhost:1"],
        [f"bookkeeperMetadataServiceUri=zk+hierarchical://ann:{PASSWORD}@localhost/ledgers"],
        [f"advertisedListeners=a:pulsar://ann:{PASSWORD}@localhost:x"],
        [f"brokerClientAuthenticationPlugin=token:{JWT}"],
        ["brokerClientAuthenticationPlugin=token", f"brokerClientAuthenticationParameters=file:{JWT}"],
        ["bookkeeperTLSClientAuthentication=true", f"bookkeeperTLSKeyStorePasswordPath={PASSWORD}"],
        [
            "webServicePortTls=0",
            f"tlsCertificateFilePath=-----BEGIN PRIVATE KEY-----{ENCODED}-----END PRIVATE KEY-----",
        ],
    ],
    ids=lambda pairs: pairs[-1].partition("=")[0],
)
def test_a_secret_in_another_setting(pairs):
    assert_hidden(check_config(*sets(pairs)))


def test_copying_metadata_to_a_url_with_a_password(new_broker):
    new_broker.start().stop()
    assert_hidden(printed("oxbowd", "--data", new_broker.data, "--copy-metadata-to", f"zk:ann:{PASSWORD}@localhost:x"))


def test_refused_changes_at_run_time(broker):
    answers = []
    for key in SECRET_KEYS:
        for value in (quote(form, safe="") for form in FORMS):
            paths = (f"{key}/{value}", f"{key[:-1]}/{value}", f"{key}={value}/x", f"{value}/{key}")
            calls = [("root", "POST", path) for path in paths] + [("root", "DELETE", f"{key}={value}")]
            for role, method, path in (*calls, ("nobody", "POST", paths[0]), ("root", "PUT", paths[0])):
                answers.append(Caller(broker, token(role)).call(method, f"{CONFIGURATION}/{path}"))
    assert {answer.status for answer in answers} == {403, 405, 412}
    Caller(broker, token("root")).must("POST", f"{CONFIGURATION}/maxConsumersPerTopic/77")
    wait_for(lambda: '/maxConsumersPerTopic/77" outcome="200"' in broker.log(), "an accepted change is audited whole")
    assert_hidden("\n".join([broker.log(), *(answer.text for answer in answers)]))
    assert f'{CONFIGURATION}/tokenSecretKey/********" outcome="412"' in broker.log()


def test_secrets_in_other_requests(broker):
    root = Caller(broker, token("root"))
    uri = f"zk+hierarchical://ann:{PASSWORD}@localhost:x/ledgers"
    answers = [
        root.call("POST", f"tenants/missing?access_token={JWT}&password={PASSWORD}", {}),
        root.call("POST", f"tenants/missing;password={PASSWORD}", {}),
        root.call("POST", f"{CONFIGURATION}/maxConsumersPerTopic/{JWT}"),
        root.call("POST", "bookie-clusters/new", {"metadataServiceUri": uri}),
        broker.http("PUT", "/admin/v2/clusters/c", f'{{"authenticationParameters":{PASSWORD}}}', root.headers),
        broker.http("GET", "/admin/v2/tenants", None, {"Authorization": JWT}),
        root.call("DELETE", "tenants/the-last"),
    ]
    assert all(answer.status >= 400 for answer in answers)
    wait_for(lambda: "the-last" in broker.log(), "the requests are audited")
    assert_hidden("\n".join([broker.log(), *(answer.text for answer in answers)]))


def test_reloading_and_showing_the_settings(new_broker, tmp_path):
    file, command = tmp_path / "conf", new_broker.command
    new_broker.command = lambda *pairs: [*command(*pairs), "--config", str(file)]
    file.write_text("".join(f"{key}={value}\n" for key, value in BROKER_LOGIN.items()))
    new_broker.start(*SMALL, f"httpAllowedOrigins=https://ann:{PASSWORD}@console.example")
    for separator, event in (("=", "settings.reloaded"), (" ", "settings.reload.bad")):
        file.write_text("".join(f"{key}{separator}{PASSWORD}\n" for key in SECRET_KEYS))
        new_broker.process.send_signal(signal.SIGHUP)
        wait_for(lambda event=event: new_broker.events(event), event)
    assert_hidden(new_broker.log() + new_broker.rest("GET", f"{CONFIGURATION}/runtime").text)


@pytest.mark.parametrize(
    "line",
    [
        "--url http://ann:{password}@{address}/wrong tenants list",
        "--url ann:{password}@127.0.0.1:99999 tenants list",
        "--url htp://ann:{password}@{address} tenants list",
        "--url htp://{address}/?token={password} tenants list",
        "--service-url pulsar://ann:{password}@localhost:x produce t -m x",
        "--token-file {jwt} tenants list",
        "--auth-plugin token:{jwt} tenants list",
        "--auth-plugin basic --auth-params password: {password} tenants list",
        "--token Bearer {jwt} tenants list",
        "brokers update-dynamic-config -c tlsKeyStorePassword {password}",
        "brokers update-dynamic-config -c tlsKeyStorePassword={password} -v x",
        "tokens create --subject a --secret-key {password}",
        "tokens validate --secret-key dta:;base64,{encoded} {jwt}",
        "tokens show --token-file {jwt}",
    ],
)
def test_messages_of_oxbowctl(broker, line):
    words = line.format(password=PASSWORD, jwt=JWT, encoded=ENCODED, address=f"127.0.0.1:{broker.web_port}").split()
    assert_hidden(printed("oxbowctl", *words, OXBOWCTL_URL=broker.web_url, OXBOWCTL_TOKEN=token("root")))
