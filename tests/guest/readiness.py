"""The report of `pulsar check`, and the refusals that follow from it."""

from sites import SECONDS
from waiting import wait_for

PROVIDER = "org.apache.pulsar.broker.authentication.AuthenticationProvider"


def check(site, namespace=None, query=""):
    return site.must(site.guest, "GET", f"pulsar/check?{query}" + (f"&namespace={namespace}" if namespace else ""))


def blocking(report):
    found = {finding["subject"]: finding for finding in report["findings"] if finding["blocking"]}
    assert report["ready"] == (not found)
    return found


def lines(report):
    return dict(row["line"].split("=", 1) for row in report["settings"])


def expect_refused(site, namespace, *words):
    """`take` names each word, and claims nothing."""
    answer = site.rest(site.guest, "POST", "pulsar/take", {"namespaces": [namespace]})
    assert answer.status == 412 and all(word in answer.text for word in words), answer.text
    assert not (site.node("/oxbow/guest") or {}).get("claims")


def await_refused_bundle(site, topic):
    """Returns the problem of a claimed bundle that stays with Pulsar."""
    namespace, name = site.bundle(topic).rsplit("/", 1)
    wait_for(lambda: site.status(namespace)["bundles"][name].get("refused"), "the bundle is refused", SECONDS, 0.05)
    return site.status(namespace)["bundles"][name]["problem"]
