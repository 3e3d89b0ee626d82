"""A source topic that allows larger batches than this broker stores."""

from mirroring import Log, Mirror, converge, until


def test_both_limits_and_the_remedy_are_named(shared_broker, new_broker, topic):
    def names_limits(text, size="max.message.bytes at the source is 300000"):
        return size in text and "maxMessageSize here is 100000. Raise maxMessageSize to " in text

    here = new_broker.start("maxMessageSize=100000")
    source, mirror = Log(shared_broker, topic).create(1, {"max.message.bytes": 300000}), Mirror(here)
    small = Log(shared_broker, f"{topic}-small").create(1, {"max.message.bytes": 100000})
    mirror.create(shared_broker)
    assert names_limits(mirror.ctl("add", "--topics", topic))
    assert "maxMessageSize" not in mirror.ctl("add", "--topics", small.name, "--wait")
    mirror.ctl("watch", "--until-caught-up")
    (warning,) = (each for each in mirror.json("ready")["warnings"] if each["kind"] != "noCopy")
    assert (warning["kind"], warning["topic"]) == ("messageSize", topic) and names_limits(warning["message"])

    source.write(["x" * 200000])
    assert names_limits(mirror.wait(source, state="FAILED")["error"], "it has 2000")
    assert here.rest("POST", "brokers/configuration/maxMessageSize/300000").status == 200
    converge(source, Log(here, topic))
    until(lambda: "maxMessageSize" not in mirror.ctl("describe"), "the end of the warning")
