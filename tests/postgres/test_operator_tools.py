"""Requests of operators whose answers depend on other brokers or on the database."""

from metadata_link import MetadataLink
from protocol import Connection, Error
from records import read, write
from stores import DEADLINE
from waiting import wait_for


def test_records_are_deleted_at_each_owner_and_the_quorum_follows_the_database(brokers, postgres, url):
    def quorum():
        with Connection(first.bootstrap) as connection:
            asked = [{"topic_name": "__cluster_metadata", "partitions": [{"partition_index": 0}]}]
            return connection.call("DescribeQuorum", 2, topics=asked)

    with MetadataLink(postgres.port) as link:
        first, second = brokers.start(2, f"metadataStoreUrl={url.replace(postgres.address, link.address)}")
        first.ctl("topics", "create", "wide", "-p", 12, "-c", "retention.ms=-1")
        write(first.bootstrap, "wide", [{"partition": i // 2, "timestamp": 1 + i % 2 * 1000} for i in range(24)])
        brokers.move("wide-partition-0", second)
        first.ctl("topics", "delete-records", "wide", "--before-datetime", "1970-01-01T00:00:01Z", "--execute")
        assert [record.offset() for record in read(first.bootstrap, "wide", 12)] == [1] * 12
        [state] = quorum().topics[0].partitions
        assert len(state.current_voters) == len(state.observers) == 1
    wait_for(lambda: quorum().error_code == Error.BROKER_NOT_AVAILABLE, "the outage is reported", DEADLINE, 0.1)
    first.kill()
    second.kill()
