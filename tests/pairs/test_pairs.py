"""Every pair of features, in both orders, on a Kafka topic and on a Pulsar topic, and each with the schema registry."""

import contextlib
import itertools
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from cell import Cell, cell_name
from clusters import Cluster
from features import FEATURES, Replication
from registry_cell import RegistryCell, RegistryCluster
from sites import introduce
from topics import KINDS

NAMES = ("source", "home", "remote")
TABLE = {cell_name(kind, *pair): (kind, *pair) for kind in KINDS for pair in itertools.permutations(FEATURES, 2)}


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
    for phase in (Cell.start_first, Cell.start_second, Cell.age):
        run_phase(cells, phase)
    for cluster in clusters:
        cluster.close(kill=True)
    for cluster in clusters:
        cluster.open()
    for phase in (Cell.take_over, Cell.await_storage):
        run_phase(cells, phase)
    for cluster in clusters:
        cluster.wait_for_deletes()
    for cluster in clusters:
        cluster.close()
        cluster.inspect()
    run_phase(cells, Cell.check_storage)


def selection(request, parameter):
    chosen = (item.callspec.params for item in request.session.items if item.module is request.module)
    return [parameters[parameter] for parameters in chosen if parameter in parameters]


@pytest.fixture(scope="module")
def cells(request, tmp_path_factory):
    """The cells that pytest has selected, after their last phase."""
    selected = selection(request, "name")
    with contextlib.ExitStack() as stack:
        clusters = {name: stack.enter_context(Cluster(tmp_path_factory.mktemp(name), name)) for name in NAMES}
        prepare(list(clusters.values()))
        played = {name: Cell(clusters, *TABLE[name]) for name in selected}
        play(clusters.values(), played.values())
    return played


@pytest.mark.parametrize("name", TABLE)
def test_pair(cells, name):
    if cells[name].error:
        raise cells[name].error


def needed(feature):
    return ["home"] + ["source"] * feature.needs_source + ["remote"] * (feature is Replication)


def play_registry(feature, folders):
    with contextlib.ExitStack() as stack:
        clusters = {name: stack.enter_context(RegistryCluster(folder, name)) for name, folder in folders.items()}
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
