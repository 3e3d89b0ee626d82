"""The settings of a broker that moves between bookie clusters, and the racks of bookies."""

import json

from deviations import Needed
from oxbowd import SMALL

SETTINGS = (
    *SMALL,
    "managedLedgerMaxEntriesPerLedger=500",
    "managedLedgerMinLedgerRolloverTimeMinutes=0",
    "managedLedgerMaxUnackedRangesToPersistInMetadataStore=3",  # so that holes need a cursor ledger
    Needed("topicPreloadDelaySeconds=-1", "a move must also find the topics that are not loaded"),
    "defaultRetentionTimeInMinutes=-1",
    "defaultRetentionSizeInMB=-1",
)


def bookie_settings(zookeeper, chroot, uri):
    return *SETTINGS, f"metadataStoreUrl=zk:{zookeeper.address}{chroot}", f"bookkeeperMetadataServiceUri={uri}"


def post(broker, path, **body):
    answer = broker.rest("POST", path, json.dumps(body))
    assert answer.status == 204, answer.text


def set_rack(broker, bookie, rack, group="default"):
    post(broker, f"bookies/racks-info/{bookie.address}?group={group}", rack=rack)
