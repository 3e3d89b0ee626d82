"""Kafka 4.4's Java client and topic configs, and a Kafka 4.4 as the source of a mirror."""

import pytest
from audit import SINCE_4_4, Warned
from kafka_variants import NewKafka, start
from mirroring import Log, Mirror, converge, until
from records import read

CONFIGS = {name: value for name, (value, _) in SINCE_4_4.items()}
ACCEPTED = {name: value for name, (value, outcome) in SINCE_4_4.items() if isinstance(outcome, Warned)}


@pytest.fixture(scope="module")
def newer_kafka(peers):
    return start(peers, NewKafka(peers.directory / "newer", benchmark=False))


@pytest.fixture(params=["shared_broker", pytest.param("newer_kafka", marks=pytest.mark.soak)])
def old(request):
    return request.getfixturevalue(request.param)


def test_a_mirror_names_the_configs_that_it_does_not_copy(old, broker, topic):
    def warning():
        return mirror.describe()["topics"][0].get("warning") or ""

    configs = CONFIGS if isinstance(old, NewKafka) else ACCEPTED
    source = Log(old, topic).create(1, configs | {"retention.ms": "86400000"}).write(range(10))
    source.commit(4)
    mirror = Mirror(broker).create(old)
    copy = mirror.add(source)
    converge(source, copy)
    said = until(warning, "the warning")
    assert all(name in said for name in configs) and "retention.ms" not in said
    assert len(broker.events("mirror.topic.configs_omitted")) == 1
    mirror.ctl("update", "--config", f"mirror.topic.properties.exclude={','.join(configs)}")
    until(lambda: not warning(), "the end of the warning")
    mirror.ctl("verify")
    mirror.fail_over()
    assert (copy.configs(), copy.committed(), copy.write([10]).offset()) == ({"retention.ms": "86400000"}, 4, 11)


@pytest.mark.soak
def test_the_newer_java_client(broker, tool):
    def run(name, *words, **options):
        return tool(name, "--bootstrap-server", broker.bootstrap, *words, part=NewKafka.part, **options)

    run("topics", "--create", "--topic", "in", *(w for n, v in ACCEPTED.items() for w in ("--config", f"{n}={v}")))
    assert Log(broker, "in").configs() == ACCEPTED
    run("console-producer", "--topic", "in", stdin="a\nb\nc\n")
    for protocol in ("classic", "consumer"):
        words = "--topic", "in", "--from-beginning", "--max-messages", 3, "--group", protocol
        said = run("console-consumer", *words, "--command-property", f"group.protocol={protocol}")
        assert said.split()[-3:] == ["a", "b", "c"] and Log(broker, "in").committed(protocol) == 3
    Log(broker, "out").create()
    copier = "--input-topic", "in", "--input-partition", 0, "--output-topic", "out", "--consumer-group", "copier"
    copier += "--broker-list", broker.bootstrap, "--transactional-id", "copier", "--max-messages", 3
    tool("transactional-message-copier", *copier, part=NewKafka.part)
    assert [message.value() for message in read(broker.bootstrap, "out")] == [b"a", b"b", b"c"]
    assert Log(broker, "in").committed("copier") == 3
    assert "4.3-IV0" in run("features", "describe")
