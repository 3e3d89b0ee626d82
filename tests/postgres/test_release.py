"""What a release stored in PostgreSQL and in buckets opens whole. tests/interop/release.py recorded it."""

import pytest
import release
from oxbowd import end
from release_bucket import Buckets
from release_history import History
from release_rows import POLICY_NODE, Rows
from release_sites import recordings
from release_snapshots import Snapshots


@pytest.mark.parametrize("recorded", recordings(Buckets.archive))
def test_installation_opens_whole_and_goes_on(recorded, tmp_path):
    with Buckets(tmp_path) as site:
        site.open(recorded).resume()
        release.assert_still_offered(recorded / "buckets-interface.txt", release.offered_on_buckets(site))
        site.stop()


@pytest.mark.parametrize("recorded", recordings(Rows.archive))
def test_rows_schemas_share_groups_and_transactions_go_on(recorded, tmp_path):
    with Rows(tmp_path) as site:
        release.assert_still_offered(recorded / "rows-interface.txt", release.offered_with_rows(site.open(recorded)))
        site.resume()
        end(site.broker)


@pytest.mark.parametrize("recorded", recordings(Rows.archive))
def test_a_restore_names_the_change_that_the_backup_lacks(recorded, tmp_path):
    with Rows(tmp_path) as site:
        done = site.restore_backup(recorded)
    assert done.returncode == 1 and POLICY_NODE in done.stdout, done.stdout + done.stderr


@pytest.mark.parametrize("recorded", recordings(History.archive))
def test_a_write_back_a_demoted_topic_and_long_histories_go_on(recorded, tmp_path):
    with History(tmp_path) as site:
        today = release.offered_with_history(site.open(recorded))
        release.assert_still_offered(recorded / "history-interface.txt", today)
        site.resume()
        site.stop()


@pytest.mark.soak
@pytest.mark.parametrize("recorded", recordings(History.archive))
def test_a_restore_finds_the_anchor_and_the_merged_chunk(recorded, tmp_path):
    with History(tmp_path) as site:
        site.restore_backup(recorded)
        site.assert_anchored()
        site.assert_merged_records()
        site.stop()


@pytest.mark.parametrize("recorded", recordings(Snapshots.archive))
def test_principals_quotas_and_snapshots_go_on(recorded, tmp_path):
    with Snapshots(tmp_path) as site:
        today = release.offered_with_snapshots(site.open(recorded))
        release.assert_still_offered(recorded / "snapshots-interface.txt", today)
        site.resume()
        end(site.broker)


@pytest.mark.parametrize("recorded", recordings(Snapshots.archive))
def test_the_bucket_alone_restores_records_logins_and_rights(recorded, tmp_path):
    with Snapshots(tmp_path) as site:
        site.restore_from_bucket(recorded)
        site.resume()
        end(site.broker)
