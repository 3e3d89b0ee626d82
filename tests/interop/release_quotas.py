"""Kafka's client quotas, which releases from 0.2.0 on store, and the check that they still apply."""

from client_quotas import FETCH, PRODUCE, describe, listed, produce, set_quota
from mirroring import Log
from protocol import Connection

NODE = "/oxbow/kafka-quotas"
TOPIC = "metered"
SLOW = "slow"  # a client id
QUOTAS = [
    ({"client-id": SLOW}, {PRODUCE: 1}),
    ({"user": "app"}, {PRODUCE: 1e9, FETCH: 2e9}),
    ({"user": None, "client-id": "reports"}, {FETCH: 3e9}),
]


def fill(server):
    Log(server, TOPIC).create()
    with Connection(server.bootstrap) as connection:
        for entity, values in QUOTAS:
            set_quota(connection, entity, **values)


def assert_stored(node):
    assert node and SLOW.encode() in node, f"{NODE} holds {node}"


def throttle_ms(server, client_id):
    """Writes one record with this client id."""

    def ask(connection):
        connection.client_id = client_id.encode()
        response = produce(connection, TOPIC)
        response.error_code = response.responses[0].partition_responses[0].error_code
        return response

    return Log(server, TOPIC).ask_leader(0, ask).throttle_time_ms


def assert_whole(server):
    with Connection(server.bootstrap) as connection:
        found = listed(describe(connection))
    assert len(found) == len(QUOTAS) and all(quota in found for quota in QUOTAS), found
    assert throttle_ms(server, SLOW) > 0, "the quota does not apply"
    assert throttle_ms(server, "other") == 0
