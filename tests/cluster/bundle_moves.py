"""Transfers of bundles between brokers, and what clients must have seen of them."""

from deviations import fixed_owners

PARTITIONS = 8
TOPIC = "persistent://public/default/t"
PATIENCE = "loadBalancerInFlightServiceUnitStateWaitingTimeInMillis"
KEEP = ("defaultRetentionTimeInMinutes=-1", "defaultRetentionSizeInMB=-1")
COUNTED = fixed_owners("the tests count the lookups and redeliveries of their own transfers")
# Long waits make the outcome independent of the machine's speed.
PATIENT = (*KEEP, f"{PATIENCE}=60000", "bundleTransferAckWaitMillis=10000", COUNTED)


def spread(brokers, topic, members):
    """Gives the topic's bundles to the members in turn."""
    by_bundle = {brokers.bundle(name): name for name in (f"{topic}-partition-{i}" for i in range(PARTITIONS))}
    for number, name in enumerate(by_bundle.values()):
        brokers.move(name, members[number % len(members)])


def lookups(*members):
    pages = [member.metrics() for member in members]
    kinds = ("answers", "redirects", "failures")
    return sum(page[f"pulsar_broker_lookup_{kind}_total"] for page in pages for kind in kinds)


def stored(member, topic=TOPIC):
    done = member.ctl("consume", topic, direct=True)
    return [int(line) for line in done.stdout.split()]


def move_all(destination):
    destination.must("PUT", f"namespaces/public/default/unload?destinationBroker={destination.id}")


def advance(workloads):
    for workload in workloads:
        workload.advance()
