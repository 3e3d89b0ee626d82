"""A small `scripts/bench aged`. It counts only the reads of stored records, which no background work adds to."""

import pytest
from aged_cluster import Embedded, OnBucket
from aged_operations import measure, outgrown

VIEWS = ["load", "search", "status", "console", "inventory", "metrics", "coordinators"]
UPKEEP = ["compaction", "retention"]


def compare(new_cluster, names, column):
    """One read for each ledger of the slow partitions would add 270."""
    results = []
    for rounds in (5, 50):
        with new_cluster(str(rounds)) as cluster:
            cluster.age(rounds, slow_partitions=6, groups=2)
            results.append(dict(measure(cluster, names)))
    young, old = results
    assert old["search"][column] > 0 and old["inventory"]["ledgers"] > 250
    assert not {name: (young[name], old[name]) for name in names if column in outgrown(name, young[name], old[name])}


def test_reads_of_the_embedded_store_grow_no_faster_than_their_job(tmp_path):
    compare(lambda name: Embedded(tmp_path / name), ["sweep", "start", *VIEWS, *UPKEEP, "crash"], "reads")


@pytest.mark.soak
@pytest.mark.parametrize(
    "names", [[*VIEWS, "transfer", "takeover"], ["sweep", "start", *VIEWS, *UPKEEP]], ids=["serving", "upkeep"]
)
def test_reads_of_a_bucket_grow_no_faster_than_their_job(tmp_path, peers, names):
    compare(lambda name: OnBucket(tmp_path / name, peers, delayed=False), names, "chunk reads")


def test_a_page_of_metrics_that_takes_many_loop_iterations_has_every_group_once(tmp_path):
    with Embedded(tmp_path) as cluster:
        cluster.widen(partitions=100, groups=40)
        lines = cluster.scrape(cluster.members[0]).decode().splitlines()
    assert len(set(lines)) == len(lines)
    first = lines.index("# TYPE oxbow_kafka_group_partition_lag gauge") + 1
    series = 'oxbow_kafka_group_partition_lag{{group="new-{}",topic="wide-0",partition="{}"}} 1'
    assert set(lines[first : first + 4000]) == {series.format(g, p) for g in range(40) for p in range(100)}
