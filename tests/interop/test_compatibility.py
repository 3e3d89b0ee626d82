"""What a release stored opens whole, and what the previous one offered still exists. release.py records both."""

import shutil
import subprocess
from pathlib import Path

import pytest
import release
from damage import FAILING_SYNC
from moving import Operator
from oxbowd import Broker, end
from recorded import with_recorded_data
from release_build import RELEASE
from release_pulsar import assert_whole, connect, publish_orders
from release_sites import Embedded, recordings, releases

HERE = Path(__file__).resolve().parent


@pytest.fixture
def unpacked(recorded, tmp_path):
    """Today's broker on the data directory of a release, not started yet."""
    subprocess.run(["tar", "-xf", recorded / "data.tar.xz", "--no-same-owner", "-C", tmp_path], check=True)
    with Broker(tmp_path, release.HERE / "data") as broker:
        yield broker
        end(broker)


@pytest.fixture
def upgraded(unpacked):
    return release.start(unpacked)


@pytest.fixture
def site(recorded, tmp_path):
    """Today's brokers on the embedded installation of a release."""
    with Embedded(tmp_path) as site:
        yield site.open(recorded)


@pytest.mark.parametrize("recorded", releases("data.tar.xz"), ids=lambda path: path.name)
def test_stored_data_opens_whole_and_the_switch_finishes(upgraded):
    operator = Operator(upgraded)
    assert operator.active() == "second"
    assert_whole(upgraded, 120)
    with connect(upgraded) as client:
        publish_orders(client, range(115, 130))  # the first five are duplicates
    operator.follow()
    operator.cleanup()
    assert operator.empty("default"), operator.place("default")
    operator.ask("DELETE", "/default")
    end(upgraded)
    shutil.rmtree(upgraded.folder / "data/store")
    assert_whole(release.start(upgraded), 130)


@pytest.mark.parametrize("retired", ["default", "second"])
@pytest.mark.parametrize("recorded", recordings(Embedded.archive))
def test_installation_opens_whole_and_either_store_can_be_retired(site, retired):
    site.resume()
    site.retire(retired)


@pytest.mark.parametrize("recorded", [HERE / "released/0.1.0-first"], ids=lambda path: path.name)
def test_interrupted_conversion_of_the_tables_loses_nothing(unpacked, tmp_path):
    tables = {path: path.read_bytes() for path in tmp_path.rglob("table.mdb")}
    with pytest.raises(RuntimeError, match="ended with 1"):
        release.start(unpacked, env=FAILING_SYNC | {"FAIL_TABLE": str(tmp_path)})
    assert any(path.read_bytes() != before for path, before in tables.items()), "no page was written"
    unpacked.log_file.unlink()
    assert_whole(release.start(unpacked), 120)


def test_a_topic_of_0_3_0_with_the_name_of_a_pending_ack_log_still_opens(new_broker):
    name, broker = "x__transaction_pending_ack", with_recorded_data(new_broker, "0.3.0/reserved-name").start()
    broker.ctl("produce", name, stdin="after\n")
    assert broker.ctl("consume", name).stdout == "before\nafter\n"


@pytest.mark.parametrize("recorded", [HERE / "released" / RELEASE], ids=lambda path: path.name)
def test_every_route_verb_flag_setting_and_metric_still_exists(recorded, upgraded, site):
    today = release.offered(HERE.parents[1] / "spec", upgraded, site)
    release.assert_still_offered(recorded / "interface.txt", today)
