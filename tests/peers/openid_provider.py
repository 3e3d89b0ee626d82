"""A real OpenID provider on loopback: npm's oidc-provider, over HTTPS."""

import urllib.parse
from pathlib import Path
from typing import Self

import certificates
import npm
from rest import request
from server import Server

AUDIENCE, CLIENT_SECRET = "urn:oxbow:test", "the-secret-of-every-client"


class Provider(Server):
    """Each client's id is the subject of its tokens. A key's id begins with its algorithm, RS256 or ES256."""

    title = "oidc-provider 9.17.0"

    def __init__(self, directory: Path, clients: list[str], token_seconds: int = 600) -> None:
        super().__init__(directory, benchmark=False)
        self.authority = certificates.Authority(directory)
        identity = self.authority.issue("provider")
        self.url = f"https://{self.address}"
        self.settings = {
            "issuer": self.url,
            "host": self.host,
            "port": self.port,
            "certificate": identity.certificate,
            "key": identity.key,
            "clients": ",".join(clients),
            "secret": CLIENT_SECRET,
            "audience": AUDIENCE,
            "tokenSeconds": token_seconds,
            "keys": "RS256-first",
        }

    def command(self, settings_file: str) -> list[str]:
        return ["node", str(npm.install("openid") / "provider.js"), settings_file]

    def ready(self) -> bool:
        return request("GET", f"{self.url}/jwks", timeout=30, tls=self.authority.client_context()).status == 200

    def use_keys(self, *ids: str) -> Self:
        """Restarts the provider with these keys, of which the first signs."""
        self.settings["keys"] = ",".join(ids)
        return self.kill().start()

    def token(self, client: str, **parameters: str) -> str:
        form = {"grant_type": "client_credentials", "client_id": client, "client_secret": CLIENT_SECRET} | parameters
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        tls = self.authority.client_context()
        answer = request("POST", f"{self.url}/token", urllib.parse.urlencode(form), headers, tls=tls)
        return str(answer.ok().json()["access_token"])

    def broker_settings(self) -> dict[str, object]:
        """The settings with which Oxbow or Pulsar accepts its tokens."""
        return {
            "authenticationEnabled": "true",
            "authenticationProviders": "org.apache.pulsar.broker.authentication.oidc.AuthenticationProviderOpenID",
            "openIDAllowedTokenIssuers": self.url,
            "openIDAllowedAudiences": AUDIENCE,
            "openIDTokenIssuerTrustCertsFilePath": self.authority.certificate,
        }
