"""The requests between brokers, by a case that causes them in a pair. These cases also run on two brokers.

A run does not check this table. To see a case's requests, trace the brokers' writes with strace.
"""

from . import entries
from .scene import Scene

# By scene and case.
REQUESTS = {
    "kafka-topics": {
        "oxbowctl status": "kafka-offsets",
        "oxbowctl topics describe": "topic-figures",
        "oxbowctl topics usage": "topic-usage",
        "oxbowctl topics delete new-$i": "{request}",
        "DeleteTopics": "{request}",
        "oxbowctl undo apply $id": "undelete-topic kafka-group-undo",
        "oxbowctl undo purge --topic t-00001$i --yes": "undo-part",
    },
    "groups": {
        "oxbowctl groups list": "kafka-group-search kafka-offsets",
        "GET kafka/groups": "kafka-groups",
    },
    "members": {"AlterShareGroupOffsets": "share-state", "DeleteShareGroupOffsets": "share-state"},
    "kafka-transactions": {"oxbowctl transactions list": "kafka-transactions"},
    "records": {"ShareAcknowledge, rejecting a tenth as dead letters": "dead-letters"},
    "pulsar-transactions": {"oxbowctl transactions list": "transaction-coordinator transaction-participants"},
    "acls": {"oxbowctl quotas usage": "kafka-usage", "oxbowctl topics usage": "topic-usage"},
    "subjects": {"registering": "schema-registry", "oxbowctl registry subjects": "schema-registry"},
    "mirrored-topics": {
        "oxbowctl mirrors add old --all-topics --wait": "mirror mirror-offsets mirror-share mirror-share-list",
        "oxbowctl mirrors verify old": "mirror-verify",
        "oxbowctl mirrors forward old --all-topics --wait": "mirror-relay",
        "oxbowctl mirrors promote old --all-topics --write-back --wait": "mirror-promotion mirror-write-back",
        "oxbowctl mirrors rescue old": "mirror-rescue",
    },
    "stored-topics": {
        "oxbowctl storage switch": "report",
        "oxbowctl storage move-data": "seal-ledger promote-ledger promote-compacted",
        "oxbowctl storage cleanup --force": "drop-copy drop-compacted",
        "a tier rule, until all topics are cold": "roll-ledger tier-ledger",
    },
}


def mark(scenes: dict[str, Scene]) -> None:
    for scene, requests in REQUESTS.items():
        cases = {case.name: case for case in scenes[scene].cases}
        for name, words in requests.items():
            for word in words.split():
                (entry,) = entries.matching(f"POST */internal/{word}")
                cases[name].between.append(entry)
