"""Every pair of features, in both orders, on a Kafka topic and on a Pulsar topic, and each with the schema registry."""

import contextlib
import itertools
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from bucket_cluster import BucketBroker, bucket_cluster
from cell import Cell, cell_name
from clusters import embedded_cluster
from features import FEATURES, Replication
from registry_cell import RegistryCell, TieredRegistry
from sites import introduce
from topics import KINDS

NAMES = ("source", "home", "remote")
TABLE = {cell_name(kind, *pair): (kind, *pair) for kind in KINDS for pair in itertools.permutations(FEATURES, 2)}
# These cells have each feature once. On a bucket, the others run only in the soak.
SAMPLE = {
    "kafka-mirror-compaction",
    "kafka-forwarding-transactions",
    "kafka-retention-sharegroup",
    "pulsar-pulsartransactions-replication",
    "pulsar-deduplication-coldtier",
}
CELLS_PER_BUCKET = 30


def run_phase(cells, phase):
    """The cells mostly wait, so all run at once. One that fails keeps its error, and skips the later phases."""

    def run(cell):
        try:
            getattr(cell, phase.__name__)()  # a subclass may override it
        except (Exception, pytest.fail.Exception) as error:
            error.add_note(f"in the phase {phase.__name__}")
            cell.error = error

    with ThreadPoolExecutor(len(cells)) as pool:
        pool.map(run, [cell for cell in cells if not cell.error])


def prepare(clusters):
    for cluster in clusters:
        cluster.open()
        cluster.register_cold_storage()
    introduce(*clusters)
    for cluster in clusters:
        cluster.must("POST", "tenants/public", json.dumps({"allowedClusters": [each.name for each in clusters]}))


def play(clusters, cells):
    on_bucket = [cluster for cluster in clusters if isinstance(cluster, BucketBroker)]
    run_phase(cells, Cell.start_first)
    run_phase(cells, Cell.start_second)
    for cluster in on_bucket:
        cluster.transfer()
    run_phase(cells, Cell.age)
    for cluster in clusters:
        cluster.close(kill=True)
    for cluster in clusters:
        cluster.open()
    run_phase(cells, Cell.take_over)
    for cluster in on_bucket:
        cluster.back_up()
        run_phase(cells, Cell.outdate_backup)
        # A restore deletes no ledger, so that of an interrupted compaction or deletion would stay until a sweep.
        run_phase(cells, Cell.await_storage)
        cluster.wait_for_deletes()
        cluster.restore()
        run_phase(cells, Cell.play)
    run_phase(cells, Cell.await_storage)
    for cluster in clusters:
        cluster.wait_for_deletes()
    for cluster in clusters:
        cluster.close()
        cluster.inspect()
    run_phase(cells, Cell.check_storage)


def selection(request, parameter):
    chosen = (item.callspec.params for item in request.session.items if item.module is request.module)
    return [parameters[parameter] for parameters in chosen if parameter in parameters]


def play_table(selected, new_home, folders):
    """Returns the cells after their last phase."""
    with contextlib.ExitStack() as stack:
        kinds = dict.fromkeys(NAMES, embedded_cluster) | {"home": new_home}
        clusters = {name: stack.enter_context(kind(folders[name], name)) for name, kind in kinds.items()}
        prepare(list(clusters.values()))
        played = {name: Cell(clusters, *TABLE[name]) for name in selected}
        play(clusters.values(), played.values())
    return played


@pytest.fixture(scope="module")
def tables(request, tmp_path_factory):
    """By the kind of "home" and a selected cell's name, the future of the cells that have run with it."""
    on_bucket = selection(request, "bucket_name")
    runs = [(embedded_cluster, selection(request, "name"))]
    runs += [(bucket_cluster, on_bucket[n : n + CELLS_PER_BUCKET]) for n in range(0, len(on_bucket), CELLS_PER_BUCKET)]
    futures = {}
    with ThreadPoolExecutor(2) as pool:
        for new_home, names in filter(lambda run: run[1], runs):
            future = pool.submit(play_table, names, new_home, {name: tmp_path_factory.mktemp(name) for name in NAMES})
            futures |= {(new_home, name): future for name in names}
    return futures


@pytest.mark.parametrize("name", TABLE)
def test_pair(tables, name):
    if error := tables[embedded_cluster, name].result()[name].error:
        raise error


@pytest.mark.parametrize(
    "bucket_name",
    [*sorted(SAMPLE), *(pytest.param(name, marks=pytest.mark.soak) for name in TABLE if name not in SAMPLE)],
)
def test_pair_on_a_bucket(tables, bucket_name):
    if error := tables[bucket_cluster, bucket_name].result()[bucket_name].error:
        raise error


def needed(feature):
    return ["home"] + ["source"] * feature.needs_source + ["remote"] * (feature is Replication)


def play_registry(feature, folders):
    with contextlib.ExitStack() as stack:
        clusters = {
            name: stack.enter_context(embedded_cluster(folder, name, TieredRegistry))
            for name, folder in folders.items()
        }
        prepare(list(clusters.values()))
        cell = RegistryCell(clusters, feature)
        play(clusters.values(), [cell])
    return cell


@pytest.fixture(scope="module")
def registry_cells(request, tmp_path_factory):
    """The futures of the selected cells, which also run side by side."""
    with ThreadPoolExecutor(len(FEATURES)) as pool:
        return {
            feature: pool.submit(
                play_registry, feature, {name: tmp_path_factory.mktemp(name) for name in needed(feature)}
            )
            for feature in selection(request, "feature")
        }


@pytest.mark.parametrize("feature", FEATURES, ids=lambda feature: f"registry-{feature.__name__.lower()}")
def test_pair_with_the_registry(registry_cells, feature):
    if error := registry_cells[feature].result().error:
        raise error
