"""What a release stored on ZooKeeper and BookKeeper opens whole. tests/interop/release.py recorded it."""

import pytest
import release
from release_guest import Guest
from release_sites import Cluster, recordings
from toolchain import need


@pytest.mark.parametrize("retired", ["default", pytest.param("second", marks=pytest.mark.soak)])
@pytest.mark.parametrize("recorded", recordings(Cluster.archive))
def test_installation_opens_whole_and_either_bookie_cluster_can_be_retired(recorded, retired, tmp_path):
    need("java", "mvn")
    with Cluster(tmp_path) as site:
        site.open(recorded).resume()
        site.retire(retired)


@pytest.mark.parametrize("recorded", recordings(Guest.archive))
def test_claims_of_a_guest_hold_and_can_be_given_back(recorded, tmp_path):
    need("java", "mvn")
    with Guest(tmp_path) as guest:
        guest.open(recorded).resume()
        release.assert_still_offered(recorded / "guest-interface.txt", release.offered_by_guest(guest))
        guest.give_back()
