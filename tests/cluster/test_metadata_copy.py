"""oxbowd --copy-metadata-to: from embedded metadata to ZooKeeper."""

import os
import subprocess

import pytest
from aftermath import load_everything
from remote_metadata import send_order


def run(broker, *arguments, crash_point=""):
    command = [*broker.command(), *arguments]
    environment = os.environ | {"OXBOW_CRASH_POINT": crash_point}
    return subprocess.run(command, capture_output=True, text=True, timeout=120, env=environment, check=False)


def refused(result, cause):
    assert result.returncode == 1 and cause in result.stderr, result


@pytest.mark.parametrize("crash_point", ["metadata_copy.copied", "metadata_copy.source_blocked"])
def test_broker_continues_on_the_copy_and_only_there(zookeeper, chroot, new_broker, crash_point):
    url = f"zk:{zookeeper.address}{chroot}"
    broker = new_broker.start()
    first_name, _ = send_order(broker, b"before")
    refused(run(broker, "--copy-metadata-to", url), "stop the broker first")
    broker.kill()
    source = (broker.data / "metadata/data.mdb").read_bytes()

    assert run(broker, "--copy-metadata-to", url, crash_point=crash_point).returncode != 0
    refused(run(broker, "--set", f"metadataStoreUrl={url}"), "unfinished")
    copied = run(broker, "--copy-metadata-to", url)
    assert copied.returncode == 0, copied.stderr
    assert (broker.data / "metadata/data.mdb").read_bytes() == source
    refused(run(broker), "has been copied to ZooKeeper")
    refused(run(broker, "--copy-metadata-to", url), "has been copied to ZooKeeper")

    name, backlog = send_order(broker.start(*copied.stdout.splitlines()[1:]), b"after")
    assert name != first_name and backlog == 2


def test_recommended_storage_is_the_active_bookie_cluster(zookeeper, chroot, new_broker, tmp_path):
    broker, uri = new_broker.start(), f"embedded:{tmp_path}/second"
    send_order(broker, b"before")
    for line in (
        f"register second --metadata-service-uri {uri}",
        "switch second --wait",
        "move-data second --wait",
        "cleanup --force",
        "unregister default",
    ):
        broker.ctl("bookie-clusters", *line.split())
    broker.stop()
    settings = run(broker, "--copy-metadata-to", f"zk:{zookeeper.address}{chroot}").stdout.splitlines()[1:]
    assert f"bookkeeperMetadataServiceUri={uri}" in settings
    assert send_order(broker.start(*settings), b"after")[1] == 2
    load_everything(broker)


def test_target_with_other_content_is_refused(zookeeper, chroot, new_broker):
    url = f"zk:{zookeeper.address}{chroot}"
    refused(run(new_broker, "--copy-metadata-to", url), "give the broker's own --data")
    new_broker.start().stop()
    refused(run(new_broker, "--copy-metadata-to", zookeeper.address), "zk:")
    run(new_broker, "--copy-metadata-to", url, crash_point="metadata_copy.copied")
    with zookeeper.client() as zk:
        zk.create(f"{chroot}/admin/policies/extra")
        refused(run(new_broker, "--copy-metadata-to", url), "cannot verify /admin/policies")
        zk.delete(f"{chroot}/oxbow-unfinished-copy")
        refused(run(new_broker, "--copy-metadata-to", url), "already has the node /admin")
    new_broker.start()
