"""Real S3 servers on loopback. MinIO has permissions and temporary credentials; Garage ignores conditional requests."""

import dataclasses
import hashlib
import hmac
import itertools
import json
import os
import shutil
import socket
import ssl
import time
import urllib.parse
from abc import abstractmethod
from pathlib import Path
from typing import Self
from xml.etree import ElementTree

import conda
import jvm
from certificates import Authority
from ports import HOST, free_port
from rest import Answer, request
from server import Server

REGION = "eu-test-1"


@dataclasses.dataclass(frozen=True)
class Credentials:
    key: str
    secret: str
    token: str = ""

    def profile(self, name: str = "default") -> str:
        """A section of a credentials file."""
        token = f"aws_session_token = {self.token}\n" if self.token else ""
        return f"[{name}]\naws_access_key_id = {self.key}\naws_secret_access_key = {self.secret}\n{token}"


# Every server accepts these dummies, which have the form that Garage requires.
ROOT = Credentials("GK" + "0123456789ab" * 2, "5ec2e7" * 10 + "d00d")


def use_dummy_credentials() -> None:
    """Gives ROOT to the programs that this process starts, and hides the user's cloud settings and proxies."""
    clouds = "AWS_", "AZURE_", "GOOGLE_", "GCE_"
    dummies = {"AWS_ACCESS_KEY_ID": ROOT.key, "AWS_SECRET_ACCESS_KEY": ROOT.secret, "AWS_EC2_METADATA_DISABLED": "true"}
    for name in os.environ.keys() - dummies:  # those stay, because another thread may be starting a broker
        if name.startswith(clouds) or name.lower().endswith("_proxy"):
            del os.environ[name]
    os.environ.update(dummies)


def _encode(parameters: dict[str, str]) -> str:
    return urllib.parse.urlencode(sorted(parameters.items()), quote_via=urllib.parse.quote)


class ObjectStore(Server):
    """A server of one node."""

    def __init__(self, directory: Path, benchmark: bool = False) -> None:
        super().__init__(directory, benchmark)
        self.url, self._numbers = f"http://{self.address}", itertools.count(1)
        self.tls: ssl.SSLContext | None = None  # for `call`

    @abstractmethod
    def create_bucket(self, name: str) -> None:
        """ROOT may do everything in it."""

    def new_bucket(self) -> Bucket:
        name = f"bucket-{next(self._numbers)}"
        self.create_bucket(name)
        return Bucket(self, name)

    def call(
        self,
        method: str,
        path: str,
        query: str = "",
        body: bytes = b"",
        service: str = "s3",
        more: dict[str, str] | None = None,
    ) -> Answer:
        """Sends a request that ROOT has signed. The path and the query must be in canonical form.

        The headers in `more` are not signed.
        """
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        headers = {"host": self.address, "x-amz-content-sha256": digest, "x-amz-date": now}
        if service == "sts":
            headers = {"content-type": "application/x-www-form-urlencoded"} | headers
        names, scope = ";".join(headers), f"{now[:8]}/{REGION}/{service}/aws4_request"
        canonical = "\n".join([method, path, query, *(f"{k}:{v}" for k, v in headers.items()), "", names, digest])
        text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(canonical.encode()).hexdigest()])
        signature = f"AWS4{ROOT.secret}".encode()
        for part in (*scope.split("/"), text):
            signature = hmac.digest(signature, part.encode(), "sha256")
        fields = f"Credential={ROOT.key}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"
        headers["authorization"] = f"AWS4-HMAC-SHA256 {fields}"
        return request(
            method, f"{self.url}{path}{'?' if query else ''}{query}", body, headers | (more or {}), tls=self.tls
        )


@dataclasses.dataclass
class Bucket:
    """Its own requests go straight to the server, so no proxy counts or disturbs them."""

    store: ObjectStore
    name: str

    def uri(self, prefix: str = "oxbow", **parameters: str) -> str:
        parameters = {"endpoint": self.store.url, "region": REGION} | parameters
        return f"s3://{self.name}/{prefix}?" + "&".join(f"{name}={value}" for name, value in parameters.items())

    def keys(self, prefix: str = "") -> dict[str, int]:
        """The size of each object whose key begins so."""
        found, query = {}, {"list-type": "2", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self.store.call("GET", f"/{self.name}", _encode(query)).ok().body)
            found |= {item.findtext("{*}Key"): int(item.findtext("{*}Size")) for item in page.iterfind("{*}Contents")}
            if page.findtext("{*}IsTruncated") != "true":
                return found
            query["continuation-token"] = page.findtext("{*}NextContinuationToken")

    def get(self, key: str) -> bytes:
        return self.store.call("GET", f"/{self.name}/{key}").ok().body

    def put(self, key: str, data: bytes) -> None:
        self.store.call("PUT", f"/{self.name}/{key}", body=data).ok()

    def delete(self, key: str) -> None:
        self.store.call("DELETE", f"/{self.name}/{key}").ok()


class MinIO(ObjectStore):
    """Its settings are environment variables."""

    title = "MinIO 2025-01-20"

    def __init__(self, directory: Path, benchmark: bool = False) -> None:
        super().__init__(directory, benchmark)
        self.settings = {
            "MINIO_SITE_REGION": REGION,
            "MINIO_UPDATE": "off",
            "MINIO_CALLHOME_ENABLE": "off",
            "MINIO_BROWSER": "off",
            "MINIO_API_DELETE_CLEANUP_INTERVAL": "5s",  # deleted objects otherwise keep their space for minutes
        }

    def use_tls(self, authority: Authority, hosts: str) -> Self:
        """Call it before the first start."""
        identity, folder = authority.issue("minio", hosts), self.directory / ".minio/certs"
        folder.mkdir(parents=True)
        shutil.copy(identity.certificate, folder / "public.crt")
        shutil.copy(identity.key, folder / "private.key")
        self.url, self.tls = f"https://{self.address}", authority.client_context()
        return self

    def command(self, settings_file: str) -> list[str]:
        login = {"MINIO_ROOT_USER": ROOT.key, "MINIO_ROOT_PASSWORD": ROOT.secret, "HOME": self.directory}
        environment = [f"{name}={value}" for name, value in (login | self.settings).items()]
        program = conda.program(conda.MINIO, "minio")
        return ["env", "-i", *environment, program, "server", "--address", self.address, str(self.directory / "data")]

    def ready(self) -> bool:
        return self.call("GET", "/").status == 200

    def create_bucket(self, name: str) -> None:
        self.call("PUT", f"/{name}").ok()

    def temporary(self, *denied: str, condition: dict[str, dict[str, str]] | None = None) -> Credentials:
        """New session credentials for an hour, which may do everything but the actions in `denied`."""
        rules = (("Allow", ["s3:*"]), ("Deny", denied))
        statements = [
            {"Effect": effect, "Action": acts, "Resource": "arn:aws:s3:::*"} for effect, acts in rules if acts
        ]
        if condition:  # of the denial
            statements[-1]["Condition"] = condition
        policy = json.dumps({"Version": "2012-10-17", "Statement": statements})
        form = _encode({"Action": "AssumeRole", "Version": "2011-06-15", "DurationSeconds": "3600", "Policy": policy})
        answer = ElementTree.fromstring(self.call("POST", "/", body=form.encode(), service="sts").ok().body)
        names = "AccessKeyId", "SecretAccessKey", "SessionToken"
        return Credentials(*(answer.findtext(f".//{{*}}{name}") for name in names))


class Garage(ObjectStore):
    """As it ships, it does not sync. The quotes in its settings make their file valid TOML."""

    title = "Garage 2.2.0"

    def __init__(self, directory: Path, benchmark: bool = False) -> None:
        super().__init__(directory, benchmark)
        rpc = f'"{HOST}:{free_port()}"'
        self.settings = {
            "metadata_dir": f'"{directory}/metadata"',
            "data_dir": f'"{directory}/data"',
            "replication_factor": 1,
            "rpc_bind_addr": rpc,
            "rpc_public_addr": rpc,
            "rpc_secret": f'"{"0" * 64}"',
            "s3_api.api_bind_addr": f'"{self.address}"',
            "s3_api.s3_region": f'"{REGION}"',
        }

    def _garage(self, *words: str) -> list[str]:
        program = conda.program(conda.GARAGE, "garage")
        return ["env", "-i", "RUST_LOG=warn", program, "-c", str(self.directory / "server.conf"), *words]

    def _manage(self, *words: str) -> str:
        return jvm.run(self._garage(*words), f"garage {words[0]}")

    def command(self, settings_file: str) -> list[str]:
        return self._garage("server")

    def ready(self) -> bool:
        socket.create_connection((self.host, self.port), timeout=2).close()
        return True

    def start(self) -> Self:
        """The first start also gives the node its role, and imports ROOT."""
        is_new = not (self.directory / "metadata").exists()
        super().start()
        if is_new:
            node = (self.directory / "metadata/node_key.pub").read_bytes().hex()
            self._manage("layout", "assign", "--zone", "here", "--capacity", "100G", node)
            self._manage("layout", "apply", "--version", "1")
            self._manage("key", "import", "--yes", ROOT.key, ROOT.secret)
        return self

    def create_bucket(self, name: str) -> None:
        self._manage("bucket", "create", name)
        self._manage("bucket", "allow", "--read", "--write", "--key", ROOT.key, name)
