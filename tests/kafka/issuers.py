"""An issuer that a test controls completely: what it publishes, how it fails, and what its tokens say."""

import http.server
import json
import re
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Self

import certificates
from secured import encode

from ports import HOST, free_port

AUDIENCE = "oxbow"
DISCOVERY = "/.well-known/openid-configuration"
CURVE_BYTES = {"P-256": 32, "P-384": 48, "P-521": 66}


def openssl(*words: object, stdin: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *map(str, words)], input=stdin, capture_output=True, check=True).stdout


class Key:
    """A signing key of the openssl program. `kind` is a curve, or the bits of an RSA key."""

    def __init__(self, folder: Path, name: str, kind: str = "P-256") -> None:
        self.path, self.size = folder / f"{name}.key", CURVE_BYTES.get(kind, 0)
        options = ("EC", f"ec_paramgen_curve:{kind}") if self.size else ("RSA", f"rsa_keygen_bits:{kind}")
        openssl("genpkey", "-algorithm", options[0], "-pkeyopt", options[1], "-out", self.path)
        self.public = openssl("pkey", "-in", self.path, "-pubout", "-outform", "DER")
        self.algorithm = f"ES{kind[2:].replace('521', '512')}" if self.size else "RS256"
        if self.size:
            x, y = self.public[-2 * self.size : -self.size], self.public[-self.size :]
            self.jwk = {"kid": name, "kty": "EC", "crv": kind, "x": encode(x), "y": encode(y)}
        else:
            modulus = openssl("rsa", "-in", self.path, "-noout", "-modulus").decode().split("=")[1]
            self.jwk = {"kid": name, "kty": "RSA", "n": encode(bytes.fromhex(modulus)), "e": "AQAB"}

    def sign(self, claims: dict[str, object], **header: object) -> str:
        """Members that are None are left out."""
        header = {"alg": self.algorithm, "kid": self.jwk["kid"], "typ": "at+jwt"} | header
        parts = ({name: value for name, value in part.items() if value is not None} for part in (header, claims))
        text = ".".join(encode(json.dumps(part).encode()) for part in parts)
        bits = re.sub(r"\D", "", str(header["alg"])) or 256
        pss = ("-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest")
        padding = pss if str(header["alg"]).startswith("PS") else ()
        signature = openssl("dgst", f"-sha{bits}", "-sign", self.path, *padding, stdin=text.encode())
        if self.size:
            numbers = re.findall(rb"INTEGER +:(\w+)", openssl("asn1parse", "-inform", "DER", stdin=signature))
            signature = b"".join(int(number, 16).to_bytes(self.size) for number in numbers)
        return f"{text}.{encode(signature)}"


class Handler(http.server.BaseHTTPRequestHandler):
    server: Issuer

    def do_GET(self) -> None:
        issuer = self.server
        issuer.requests.append(self.path)
        if issuer.fault and issuer.fault(self):
            return
        found = {DISCOVERY: issuer.discovery, "/keys": {"keys": [key.jwk for key in issuer.keys]}}[self.path]
        issuer.open.wait()
        self.answer(json.dumps(found).encode())

    def do_CONNECT(self) -> None:
        self.server.requests.append(self.path)
        self.answer(b"", 403)

    def answer(self, body: bytes, status: int = 200, **headers: str) -> bool:
        self.send_response(status)
        for name, value in ({"Content-Length": str(len(body))} | headers).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)
        return True

    def log_message(self, *_: Any) -> None:
        pass


class Issuer(http.server.ThreadingHTTPServer):
    """Answers wait while `open` is cleared. `fault` sees each request first, and returns True if it has answered."""

    def __init__(self, *keys: Key, identity: certificates.Identity | None = None) -> None:
        super().__init__((HOST, free_port()), Handler)
        self.keys, self.requests = list(keys), list[str]()
        self.fault: Callable[[Handler], bool] | None = None
        self.open = threading.Event()
        self.open.set()
        self.url = f"{'https' if identity else 'http'}://{HOST}:{self.server_port}"
        self.discovery = {"issuer": self.url, "jwks_uri": f"{self.url}/keys"}
        if identity:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(identity.certificate, identity.key)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.open.set()
        self.shutdown()
        self.server_close()

    def refuse_connections(self) -> None:
        """The port stays bound, so that no other server gets it."""
        self.shutdown()
        self.socket.shutdown(socket.SHUT_RD)

    def handle_error(self, *_: Any) -> None:
        """The broker hangs up on answers that are too long or too slow."""

    def claims(self, role: str = "app", **changes: object) -> dict[str, object]:
        now = int(time.time())
        return {"iss": self.url, "aud": AUDIENCE, "sub": role, "iat": now, "exp": now + 3600} | changes

    def token(self, role: str = "app", **changes: object) -> str:
        """Signed by the last key."""
        return self.keys[-1].sign(self.claims(role, **changes))


def openid_settings(*issuers: Issuer, **more: object) -> list[str]:
    settings = {
        "authenticationEnabled": "true",
        "authenticationProviders": "openid",
        "openIDAllowedTokenIssuers": ", ".join(issuer.url for issuer in issuers),
        "openIDAllowedAudiences": f"another, {AUDIENCE}",
        "openIDRequireIssuersUseHttps": "false",
    }
    return [f"{name}={value}" for name, value in (settings | more).items()]
