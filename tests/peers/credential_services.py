"""Stand-ins on loopback for AWS's web identity, container and instance services. They check each request."""

import contextlib
import http.server
import json
import math
import secrets
import threading
import time
import urllib.parse
from collections.abc import Callable
from pathlib import Path

from object_stores import Credentials
from ports import HOST, free_port

ROLE = "broker"
ROLE_ARN = f"arn:aws:iam::000000000000:role/{ROLE}"
ROLES_PATH = "/latest/meta-data/iam/security-credentials/"


class CredentialServices(contextlib.AbstractContextManager):
    """Each answer has new credentials from `issue`, and says that they expire after `seconds`.

    The server accepts them for longer, so give `is_expired` to a BucketProxy.
    """

    def __init__(self, directory: Path, issue: Callable[[], Credentials], seconds: int = 3600) -> None:
        self.issue, self.seconds = issue, seconds
        self.down = False  # every answer is a 503
        self.paths: list[str] = []  # of all requests
        self.issued: dict[Credentials, int] = {}  # with the time of their expiry
        self.tokens: list[str] = []  # the last one is the pod's present token
        self._session = secrets.token_hex()  # of the instance service
        self._token_file = directory / "token"
        self.rotate_token()
        self._server = http.server.ThreadingHTTPServer((HOST, free_port(self)), Handler)
        self._server.services = self
        self.url = f"http://{HOST}:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_: object) -> None:
        with self._server:
            self._server.shutdown()

    def environment(self, source: str) -> dict[str, str]:
        """The variables that point a client at one of the services."""
        return {
            "web-identity": {
                "AWS_WEB_IDENTITY_TOKEN_FILE": str(self._token_file),
                "AWS_ROLE_ARN": ROLE_ARN,
                "AWS_ENDPOINT_URL_STS": self.url,
            },
            "container": {
                "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{self.url}/container",
                "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(self._token_file),
            },
            "instance": {"AWS_EC2_METADATA_SERVICE_ENDPOINT": self.url, "AWS_EC2_METADATA_DISABLED": "false"},
        }[source]

    def rotate_token(self) -> None:
        """Replaces the token's file, as a kubelet does. The services then refuse the old token."""
        self.tokens.append(f"pod+{secrets.token_hex()}=")  # these signs need escapes in a form
        draft = self._token_file.with_suffix(".new")
        draft.write_text(self.tokens[-1])
        draft.replace(self._token_file)

    def is_expired(self, key: str) -> bool:
        return any(issued.key == key and time.time() > end for issued, end in list(self.issued.items()))

    def secrets(self) -> list[str]:
        """All that a client must keep to itself."""
        return [self._session, *self.tokens, *(text for one in list(self.issued) for text in (one.secret, one.token))]

    def _members(self, token_name: str) -> dict[str, str]:
        new, end = self.issue(), math.ceil(time.time()) + self.seconds
        self.issued[new] = end
        expiration = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(end))
        return {"AccessKeyId": new.key, "SecretAccessKey": new.secret, token_name: new.token, "Expiration": expiration}

    def _assume_role(self, form: dict[str, str]) -> tuple[int, str]:
        wanted = {"Action": "AssumeRoleWithWebIdentity", "RoleArn": ROLE_ARN, "WebIdentityToken": self.tokens[-1]}
        if not (wanted.items() <= form.items() and form.get("RoleSessionName") and form.get("Version")):
            return 400, "<ErrorResponse><Error><Code>InvalidIdentityToken</Code></Error></ErrorResponse>"
        text = "".join(f"<{name}>{value}</{name}>" for name, value in self._members("SessionToken").items())
        for name in ("Credentials", "AssumeRoleWithWebIdentityResult", "AssumeRoleWithWebIdentityResponse"):
            text = f"<{name}>{text}</{name}>"
        return 200, text

    def answer(self, request: Handler, body: str) -> tuple[int, str]:
        self.paths.append(request.path)
        if self.down:
            return 503, ""
        headers = request.headers
        has_session = headers["X-aws-ec2-metadata-token"] == self._session
        match request.command, request.path:
            case "POST", "/":
                return self._assume_role(dict(urllib.parse.parse_qsl(body)))
            case "GET", "/container" if headers["Authorization"] == self.tokens[-1]:
                return 200, json.dumps(self._members("Token"))
            case "PUT", "/latest/api/token" if headers["X-aws-ec2-metadata-token-ttl-seconds"]:
                return 200, self._session
            case "GET", path if has_session and path == ROLES_PATH:
                return 200, ROLE
            case "GET", path if has_session and path == ROLES_PATH + ROLE:
                return 200, json.dumps({"Code": "Success"} | self._members("Token"))
        return 401, ""


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
        status, text = self.server.services.answer(self, body)
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    do_POST = do_PUT = do_GET

    def log_message(self, *_: object) -> None:
        pass
