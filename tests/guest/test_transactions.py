"""Topics in which Pulsar's transactions have ended move like any other."""

# ruff: noqa: F811 (the fixture is imported)
import pytest
from records import read
from sites import SECONDS
from handover import java  # noqa: F401
from waiting import wait_for


@pytest.mark.soak
def test_no_side_delivers_an_aborted_message(new_site, java):
    site = new_site(transactionCoordinatorEnabled=True, transactionPendingAckBatchedWriteEnabled=True)
    guest, namespace, url = site.start_guest(transactionCoordinatorEnabled=False), "public/default", site.pulsar.url
    path = f"persistent/{namespace}"

    def compact(topic):
        site.must(guest, "PUT", f"{path}/{topic}/compaction")
        wait_for(lambda: site.must(guest, "GET", f"{path}/{topic}/compaction")["status"] == "SUCCESS", topic, SECONDS)

    for topic in ("in", "out"):
        site.must(site.pulsar, "PUT", f"{path}/{topic}/subscription/s")
    java(url, "send", "in", "a b")
    for verb in ("transact", "commit", "transact"):
        java(url, verb, "out", "in")

    site.take(namespace, "--assume-no-transactions")
    assert all(site.holder(bundle) is guest for bundle in site.bundles(namespace))
    refusal = guest.rest("DELETE", f"{path}/__transaction_buffer_snapshot?force=true")
    assert refusal.status >= 400 and "aborted" in refusal.text
    assert java(url, "consume", "in", "b") == ["b"]
    assert java(url, "compacted", "out") == ["commit"]  # the reader must not wait for the aborted last message
    peeked = guest.ctl("topics", "peek-messages", "out", "-s", "s", "-n", "6").stdout
    assert "commit" in peeked and "transact" not in peeked
    java(url, "send", "out", "d")
    compact("__transaction_buffer_snapshot")

    site.give_back(namespace)
    assert java(url, "consume", "out", "d") == ["commit", "d"]
    java(url, "transact", "out", "in")
    java(url, "send", "out", "e")

    site.take("--all", "--assume-no-transactions")
    assert java(url, "consume", "out", "e") == ["commit", "d", "e"]
    site.pulsar.stop()
    wait_for(lambda: not site.status()["pulsarBrokers"], "Pulsar has left", SECONDS, 0.1)
    guest.ctl("pulsar", "finish")
    guest.restart()
    assert [(r.offset(), r.value()) for r in read(guest.bootstrap, "out")] == [(2, b"commit"), (6, b"d"), (9, b"e")]
    compact("out")
    assert java(guest.url, "compacted", "out") == ["commit", "d", "e"]
