"""How every test ends that releases a bookie cluster. A running broker may still answer from what it has cached."""

from rest import topic_path


def registered(broker):
    return [cluster["name"] for cluster in broker.rest("GET", "bookie-clusters").ok().json()]


def load_everything(broker, refused=()):
    """Loads every topic and reads every ledger. Topics whose local names begin as in `refused` must be refused."""

    def get(path):
        return broker.rest("GET", path).ok().json()

    for namespace in (namespace for tenant in get("tenants") for namespace in get(f"namespaces/{tenant}")):
        for topic in get(f"namespaces/{namespace}/topics?includeSystemTopic=true"):
            answer = broker.rest("GET", f"{topic_path(topic)}/internalStats")
            if topic.rsplit("/", 1)[1].startswith(tuple(refused)):
                assert "Oxbow does not support" in answer.text, (topic, answer.text)
            else:
                assert answer.status == 200, (topic, answer.text)
    for name in registered(broker):
        assert get(f"bookie-clusters/verify/{name}")["bad"] == []


def restart_without(name, *brokers, refused=()):
    """Unregisters a cluster unless that is done, restarts all brokers, and loads everything."""
    if name in registered(brokers[0]):
        brokers[0].ctl("bookie-clusters", "unregister", name)
    assert [broker.stop() for broker in brokers] == [0] * len(brokers)
    for broker in brokers:
        broker.start()
    load_everything(brokers[0], refused)
