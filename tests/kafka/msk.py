"""A stand-in for Amazon MSK: TLS and logins with IAM, in front of a broker that has neither."""

import base64
import contextlib
import socket
import socketserver
import ssl
import struct
import threading
from datetime import UTC, datetime
from unittest import mock
from urllib.parse import parse_qsl, urlsplit

import certificates
from aws_msk_iam_sasl_signer import MSKAuthTokenProvider
from botocore.credentials import CredentialProvider, Credentials
from protocol import Error

from ports import HOST, free_port

REGION = "eu-west-1"
HANDSHAKE, VERSIONS, AUTHENTICATE = 17, 18, 36
SESSION_MS = 1250
PATCHING = threading.Lock()


def token_of_aws(keys: Credentials, signed: datetime, agent: str) -> tuple[str, int]:
    """The token of AWS's library, and its expiry in ms. The library gets the keys, so it searches for none."""
    provider = mock.Mock(CredentialProvider, load=lambda: keys)
    with (
        PATCHING,
        mock.patch("botocore.auth.get_current_datetime", lambda: signed),
        mock.patch.object(MSKAuthTokenProvider, "__get_user_agent__", lambda: agent),
    ):
        return MSKAuthTokenProvider.generate_auth_token_from_credentials_provider(REGION, provider)


def framed(data: bytes) -> bytes:
    return len(data).to_bytes(4) + data


class Msk(socketserver.ThreadingTCPServer):
    """Each id in `keys` is a principal of its own."""

    daemon_threads = allow_reuse_address = True
    request_queue_size = 64

    def __init__(self, target_port: int, authority: certificates.Authority) -> None:
        self.port, self.target_port, self.trust = free_port(), target_port, authority.certificate
        super().__init__((HOST, self.port), socketserver.BaseRequestHandler)
        self.bootstrap = f"{HOST}:{self.port}"
        self.keys: dict[str, Credentials] = {}
        self.logins: list[tuple[str | None, str | None]] = []  # the session's key before, and the token's if valid
        self.served: set[tuple[str | None, int]] = set()  # key and API
        identity = authority.issue("msk")
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(identity.certificate, identity.key)
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def verify(self, token: str) -> str | None:
        """The id of its key, if the token is current and equals AWS's own byte for byte."""
        query = dict(parse_qsl(urlsplit(base64.urlsafe_b64decode(token + "==").decode()).query))
        if not (keys := self.keys.get(query["X-Amz-Credential"].split("/")[0])):
            return None
        signed = datetime.fromisoformat(query["X-Amz-Date"])
        expected, expiry_ms = token_of_aws(keys, signed, query["User-Agent"])
        current = signed.timestamp() - 5 < datetime.now(UTC).timestamp() < expiry_ms / 1000
        return keys.access_key if token == expected and current else None

    def finish_request(self, request: socket.socket, _: object) -> None:
        request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with (
            contextlib.suppress(OSError),
            self.context.wrap_socket(request, server_side=True) as client,
            socket.create_connection((HOST, self.target_port)) as target,
        ):
            self.converse(client, target)

    def converse(self, client: socket.socket, target: socket.socket) -> None:
        requests, replies, key = client.makefile("rb"), target.makefile("rb"), None
        addresses = [HOST.encode() + port.to_bytes(4) for port in (self.target_port, self.port)]
        while frame := requests.read(int.from_bytes(requests.read(4))):
            api, error = int.from_bytes(frame[:2]), Error.NONE
            if api == HANDSHAKE:
                assert frame.endswith(b"OAUTHBEARER")
                reply = frame[4:8] + struct.pack(">hih", error, 1, 11) + b"OAUTHBEARER"
            elif api == AUTHENTICATE:
                before, key = key, self.verify(frame.split(b"n,,\1auth=Bearer ")[1].removesuffix(b"\1\1").decode())
                self.logins.append((before, key))
                error = Error.NONE if key and before in (None, key) else Error.SASL_AUTHENTICATION_FAILED
                reply = frame[4:8] + struct.pack(">hhiq", error, -1, 0, SESSION_MS)
            else:
                assert key or api == VERSIONS
                self.served.add((key, api))
                target.sendall(framed(frame))
                reply = replies.read(int.from_bytes(replies.read(4))).replace(*addresses)
            client.sendall(framed(reply))
            if error:
                return
