"""`oxbowctl pulsar check` beside a Pulsar broker that uses OpenID Connect, which does not report those settings."""

import contextlib
import json

import pytest
import secured
from fixed_server import fixed_server
from issuers import AUDIENCE, Issuer, Key
from readiness import PROVIDER, blocking
from rest import JSON
from sites import broker_id

pytestmark = pytest.mark.soak
PROVIDERS = f"{PROVIDER}Token, org.apache.pulsar.broker.authentication.oidc.AuthenticationProviderOpenID"


def test_the_settings_are_compared_with_pulsars_file(shared_site, new_site, tmp_path, monkeypatch):
    """The provider's jar is not among the test's, so an imitation of the shared broker reports it."""
    registration = shared_site.node(f"/loadbalance/brokers/{broker_id(shared_site.pulsar)}")
    reported = shared_site.must(shared_site.pulsar, "GET", "brokers/configuration/runtime")
    reported |= {"authenticationEnabled": "true", "authenticationProviders": f"[{PROVIDERS}]"}
    monkeypatch.setitem(JSON, "Authorization", f"Bearer {secured.token('root')}")
    site, conf = new_site(0), tmp_path / "broker.conf"
    with contextlib.ExitStack() as stack:
        issuer = stack.enter_context(Issuer(Key(tmp_path, "key")))
        server = stack.enter_context(fixed_server(200, body=json.dumps(reported).encode()))
        address = f"127.0.0.1:{server.server_port}"
        nodes = {path: shared_site.node(path) for path in ("/admin/policies/public", "/admin/policies/public/default")}
        nodes[f"/loadbalance/brokers/{address}"] = registration | {"webServiceUrl": f"http://{address}"}
        for path, value in nodes.items():
            site.zookeeper.create(site.chroot + path, json.dumps(value).encode(), makepath=True)
        guest = site.start_guest(
            authenticationEnabled=True,
            authenticationProviders="openid,token",
            tokenSecretKey=secured.SETTINGS["tokenSecretKey"],
            openIDAllowedTokenIssuers=issuer.url,
            openIDAllowedAudiences=AUDIENCE,
            openIDRequireIssuersUseHttps=False,
        )
        guest.login = "--token", issuer.token()

        def check(*options):
            return json.loads(guest.ctl("-o", "json", "pulsar", "check", *options, status=None).stdout)

        report = check()
        assert not blocking(report) and any("--pulsar-config" in (each["remedy"] or "") for each in report["findings"])
        lines = f"tokenSecretKey=hunter2\r\nopenIDAllowedTokenIssuers = {issuer.url}\r\nopenIDRoleClaim=\r\n"
        conf.write_text(f"{lines}#openIDRoleClaim=email\r\nopenIDAllowedAudiences={AUDIENCE}\r\n")
        report = check("--pulsar-config", conf)
        assert report["ready"] and "openID" not in json.dumps(report)
        assert "hunter2" not in guest.ctl("--print-request", "pulsar", "check", "--pulsar-config", conf).stdout

        conf.write_text(f"{lines}openIDAllowedAudiences=prod\n")
        assert blocking(check("--pulsar-config", conf)).keys() == {"openIDAllowedAudiences"}
        refused = guest.ctl("pulsar", "take", "public/default", "--pulsar-config", conf, status=1)
        assert "openIDAllowedAudiences" in refused.stderr
        conf.write_text("clusterName=standalone\n")
        assert "has no openID setting" in guest.ctl("pulsar", "check", "--pulsar-config", conf, status=1).stderr
        assert site.rest(guest, "GET", "pulsar/check?openID=%5B%5D").status == 400
        site.guests.stop()
