"""A guest beside Pulsar 5 takes nothing, and leaves deletions to it."""

import pytest
from waiting import wait_for


@pytest.mark.soak
def test_pulsar_5_is_refused_by_its_version(new_site):
    site = new_site(jars="pulsar5")
    namespace = site.new_namespace()
    site.must(site.pulsar, "PUT", f"scalable/{namespace}/wide?numInitialSegments=1")
    guest = site.start_guest()
    for words in (("check",), ("take", namespace, "--wait")):
        assert "runs 5.0.1" in guest.ctl("pulsar", *words, status=1).output
    for bundle in site.bundles(namespace):
        assert site.owner(site.topic_in(bundle), guest) is site.pulsar

    deletion = "DELETE", f"namespaces/{namespace}"
    assert site.rest(guest, *deletion, follow=False).headers["Location"].startswith(site.pulsar.web_url)
    site.pulsar.stop()
    wait_for(lambda: not site.status()["pulsarBrokers"], "Pulsar has gone")
    assert site.rest(guest, *deletion, follow=False).status == 503
    assert not site.node(f"/admin/policies/{namespace}")["deleted"]
    assert "scalable" in guest.ctl("pulsar", "finish", "--force", status=1).output
