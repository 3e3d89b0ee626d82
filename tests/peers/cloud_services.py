"""Stand-ins on loopback for the token services of Google and Microsoft, and for Cloud Storage's XML API."""

import base64
import contextlib
import http.server
import json
import secrets
import threading
import time
import urllib.parse
from collections.abc import Mapping
from pathlib import Path

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from object_stores import ObjectStore
from ports import HOST, free_port

EMAIL, SUBJECT = "oxbow@shop.invalid", "the+token/of=the-pod"
IMPERSONATION = f"/v1/projects/-/serviceAccounts/{EMAIL}:generateAccessToken"
METADATA = "/computeMetadata/v1/instance/service-accounts/default/token"
JSON_API = "/storage/v1/b/"
ENTRA_FORM = {
    "grant_type": "client_credentials",
    "client_id": "client",
    "scope": "https://storage.azure.com/.default",
    "client_assertion_type": "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
    "client_assertion": SUBJECT,
}


class CloudServices(contextlib.AbstractContextManager):
    """It checks the bearer token of a request for an object, and passes the request on to `store`."""

    def __init__(self, directory: Path, store: ObjectStore | None = None, seconds: int = 3600) -> None:
        self.store, self.seconds = store, seconds
        self.asked: list[tuple[str, dict]] = []  # the path and the fields of each request for a token
        self.issued: list[str] = []
        self.rules: str | None = None  # the lifecycle rules in XML; None refuses to show them
        self.soft_delete_seconds: int | None = None  # likewise
        self.key = rsa.generate_private_key(65537, 2048)
        self.subject_file = directory / "subject"
        self.subject_file.write_text(SUBJECT)
        self._server = Listener((HOST, free_port(self)), Handler)
        self._server.services = self
        self.address = f"{HOST}:{self._server.server_port}"
        self.url = f"http://{self.address}"
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_: object) -> None:
        with self._server:
            self._server.shutdown()

    def google_file(self, kind: str) -> dict:
        """The credentials file for a "key", or for an "external" or "impersonated" account."""
        if kind == "key":
            pem = self.key.private_bytes(
                serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
            )
            return {
                "type": "service_account",
                "private_key_id": "key-1",
                "private_key": pem.decode(),
                "client_email": EMAIL,
                "token_uri": f"{self.url}/token",
            }
        return {
            "type": "external_account",
            "audience": "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/p/providers/k",
            "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
            "token_url": f"{self.url}/v1/token",
            "credential_source": {"file": str(self.subject_file)},
        } | ({"service_account_impersonation_url": self.url + IMPERSONATION} if kind == "impersonated" else {})

    def azure_environment(self) -> dict[str, str]:
        """What the workload identity webhook gives a pod."""
        return {
            "AZURE_FEDERATED_TOKEN_FILE": str(self.subject_file),
            "AZURE_CLIENT_ID": "client",
            "AZURE_TENANT_ID": "tenant",
            "AZURE_AUTHORITY_HOST": f"{self.url}/",
        }

    def _issue(self) -> str:
        """The token has the claims that Azurite checks."""
        now = int(time.time())
        claims = {"aud": "https://storage.azure.com", "iss": "https://sts.windows.net/tenant/"}
        parts = {"alg": "RS256", "typ": "JWT"}, claims | {"iat": now, "nbf": now, "exp": now + 3600}
        texts = [base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") for part in parts]
        token = ".".join([*texts, secrets.token_hex()])
        self.issued.append(token)
        return token

    def _is_signed(self, assertion: str) -> bool:
        text, _, signature = assertion.rpartition(".")
        expected = self.key.sign(text.encode(), padding.PKCS1v15(), hashes.SHA256())
        return signature == base64.urlsafe_b64encode(expected).decode().rstrip("=")

    def is_authorized(self, headers: Mapping[str, str]) -> bool:
        return headers.get("authorization") in [f"Bearer {token}" for token in self.issued]

    def settings(self, path: str) -> tuple[int, dict[str, str], bytes]:
        """The bucket's lifecycle rules, or in the JSON API its soft delete policy."""
        if not path.startswith(JSON_API):
            if self.rules is None:
                return 403, {}, b"<Error><Code>AccessDenied</Code></Error>"
            return 200, {}, f"<LifecycleConfiguration>{self.rules}</LifecycleConfiguration>".encode()
        if self.soft_delete_seconds is None:
            return 403, {}, b'{"error": {"code": 403}}'
        policy = {"retentionDurationSeconds": str(self.soft_delete_seconds)}
        return 200, {}, json.dumps({"name": path.removeprefix(JSON_API), "softDeletePolicy": policy}).encode()

    def token(self, path: str, headers: Mapping[str, str], body: bytes) -> tuple[int, dict]:
        is_json = headers.get("Content-Type") == "application/json"
        fields = json.loads(body) if is_json else dict(urllib.parse.parse_qsl(body.decode()))
        self.asked.append((path, fields))
        if path == IMPERSONATION and self.is_authorized(headers):
            self.issued.pop()  # the first token has no access to the bucket
            end = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + self.seconds))
            return 200, {"accessToken": self._issue(), "expireTime": end}
        accepted = {
            "/token": self._is_signed(fields.get("assertion", "")),
            "/v1/token": fields.get("subject_token") == SUBJECT,
            METADATA: headers.get("Metadata-Flavor") == "Google",
            "/tenant/oauth2/v2.0/token": fields == ENTRA_FORM,
        }
        if accepted.get(path):
            return 200, {"access_token": self._issue(), "expires_in": self.seconds, "token_type": "Bearer"}
        return 400, {"error": "invalid_grant", "error_description": str(fields)}


class Listener(http.server.ThreadingHTTPServer):
    request_queue_size = 128


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, body: bytes) -> tuple[int, dict[str, str], bytes]:
        services, (path, _, query) = self.server.services, self.path.partition("?")
        if not path.startswith(("/bucket-", JSON_API)):
            status, members = services.token(path, self.headers, body)
            return status, {}, json.dumps(members).encode()
        if not services.is_authorized(self.headers):
            return 401, {}, b"<Error><Code>AuthenticationRequired</Code></Error>"
        if self.command == "POST" or any(name.startswith("x-amz-") for name in self.headers):
            return 400, {}, b"<Error><Code>NotImplemented</Code></Error>"
        if query == "lifecycle=" or path.startswith(JSON_API):
            return services.settings(path)
        if self.command == "DELETE" and services.store.call("HEAD", path).status == 404:  # S3 would say 204
            return 404, {}, b"<Error><Code>NoSuchKey</Code></Error>"
        more = {name: self.headers[name] for name in ("Range", "Content-MD5") if name in self.headers}
        got = services.store.call(self.command, path, query, body, more=more)
        return (
            got.status,
            {name: got.headers[name] for name in ("ETag", "Content-Range") if name in got.headers},
            got.body,
        )

    def do_GET(self) -> None:
        status, headers, body = self.answer(self.rfile.read(int(self.headers["Content-Length"] or 0)))
        self.send_response(status)
        for name, value in (headers | {"Content-Length": str(len(body))}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_PUT = do_DELETE = do_GET

    def log_message(self, *_: object) -> None:
        pass
