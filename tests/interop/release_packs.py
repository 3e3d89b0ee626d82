"""Makes an embedded store compact its segments into packs, and finds those in its files. Releases from 0.2.0 on do."""

import damage
from release_pulsar import call, connect
from rest import topic_path
from waiting import wait_for

BALLAST = "persistent://public/default/ballast"
MESSAGE_BYTES = 1 << 19
PACKED_FORMAT = 3  # of the ledger table


def packs(store):
    return sorted(store.rglob("pack-*"))


def table_format(store):
    """The first field of the record "M" (src/ledger/store/table.c). No broker may be writing to the store."""
    table = next(store.rglob("table.mdb")).read_bytes()
    (at,) = (at for kind, at, _ in damage.lmdb_parts(table) if kind == "record b'M'")
    return int.from_bytes(table[at + 5 : at + 9], "little")  # after the key and the checksum


def fill(broker, store, segment_mb):
    """Fills the open segment with a topic and deletes that, so that the rest of the segment moves to a pack.

    The messages are zeros, which take no room in an archive.
    """
    segments = list(store.rglob("seg-*"))
    with connect(broker) as client:
        producer = client.create_producer(BALLAST)
        for _ in range((segment_mb << 20) // MESSAGE_BYTES + 1):
            producer.send(bytes(MESSAGE_BYTES))
    call(broker, "DELETE", f"{topic_path(BALLAST)}?force=true")
    wait_for(lambda: packs(store) and not min(segments).exists(), f"the compaction of {store}", 120, 0.1)


def assert_stored(store, value):
    """The store has the format for packs, and a pack holds this value."""
    assert table_format(store) == PACKED_FORMAT, store
    assert any(value in pack.read_bytes() for pack in packs(store)), f"no pack in {store} holds {value}"
