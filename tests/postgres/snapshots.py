"""Steps that the tests of metadata snapshots share."""

import re
import shutil

from binaries import run
from stores import DEADLINE
from waiting import wait_for

COMMAND = "--restore-metadata --from-bucket"


def key_setting(folder, secret="a secret of at least thirty-two bytes"):
    (file := folder / f"{secret}.key").write_text(secret)
    return f"metadataSnapshotKeyFile={file}"


def restore(broker, *flags, settings=(), source="--from-bucket", **options):
    """Returns all that the command printed. The options are those of binaries.run."""
    broker.reserve_ports()
    words = broker.command(*broker.settings, *settings)[1:]
    return run("oxbowd", *words, "--restore-metadata", source, *flags, timeout=2 * DEADLINE, **options).output


def lines(report, kind):
    """The lines of a plan that begin with this word and a colon, without it."""
    return re.findall(rf"^{kind}: (.*)", report, re.M)


def drop(postgres, schema):
    postgres.sql(f"DROP SCHEMA {schema} CASCADE")


def lose_machines(*members):
    """Stops those that still run. Without its database, a broker cannot end cleanly."""
    for member in members:
        if member.alive():
            member.process.terminate()
    for member in members:
        member.process.wait(DEADLINE)  # a second signal would end it before it has uploaded its rows
        assert member.trouble() is None, member.trouble()
        shutil.rmtree(member.data)


def listed(broker):
    """The snapshots of the first bucket, newest first."""
    return broker.must("GET", "metadata/snapshots").json()["buckets"][0]["snapshots"]


def take(broker):
    """Returns the number of the new snapshot."""
    return broker.must("POST", "metadata/snapshots").json()["buckets"][0]["snapshots"][0]["number"]


def await_snapshot(broker, since_seconds):
    """Waits until the brokers have taken one by themselves after this time of day."""
    wait_for(lambda: any(s["takenAt"] > since_seconds * 1000 for s in listed(broker)), "a snapshot", DEADLINE, 0.5)


def objects(bucket, prefix=""):
    return {key: bucket.get(key) for key in bucket.keys(prefix)}
