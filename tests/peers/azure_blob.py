"""Microsoft's emulator of Azure Blob Storage on loopback, without telemetry."""

import base64
import dataclasses
import hmac
import itertools
import shutil
import urllib.parse
from pathlib import Path
from xml.etree import ElementTree

import npm
from certificates import Authority
from rest import Answer, request
from server import Server

ACCOUNT, KEY = "shop", base64.b64encode(bytes(range(192, 256))).decode()


def sas_token(permissions: str = "rwdlc", expiry: str = "2099-01-01T00:00:00Z") -> str:
    """A shared access signature for the whole account."""
    fields = {
        "sp": permissions,
        "ss": "b",
        "srt": "sco",
        "st": "",
        "se": expiry,
        "sip": "",
        "spr": "",
        "sv": "2019-12-12",
    }
    mac = hmac.digest(base64.b64decode(KEY), "\n".join([ACCOUNT, *fields.values(), ""]).encode(), "sha256")
    return urllib.parse.urlencode({k: v for k, v in fields.items() if v} | {"sig": base64.b64encode(mac)})


class Azurite(Server):
    """It keeps its blobs in memory. With an authority, it serves HTTPS and also accepts bearer tokens."""

    title = "Azurite 3.38.0"

    def __init__(self, directory: Path, authority: Authority | None = None) -> None:
        super().__init__(directory, benchmark=False)
        self.url, self._numbers = f"http{'s' if authority else ''}://{self.address}/{ACCOUNT}", itertools.count(1)
        self.tls = authority.client_context() if authority else None
        self.flags = ["--disableTelemetry", "--silent", "--inMemoryPersistence"]
        if authority:
            identity = authority.issue("azurite", f"IP:{self.host}")
            self.flags += ["--oauth", "basic", "--cert", str(identity.certificate), "--key", str(identity.key)]

    def command(self, settings_file: str) -> list[str]:
        program = [shutil.which("node"), str(npm.install("azurite") / "node_modules/.bin/azurite-blob")]
        address = ["--blobHost", self.host, "--blobPort", str(self.port)]
        return ["env", "-i", f"AZURITE_ACCOUNTS={ACCOUNT}:{KEY}", *program, *address, *self.flags]

    def ready(self) -> bool:
        return self.call("GET", "/", comp="list").status > 0

    def call(self, method: str, path: str, body: bytes = b"", **query: str) -> Answer:
        url = f"{self.url}{path}?{sas_token()}&{urllib.parse.urlencode(query)}"
        return request(method, url, body, {"x-ms-blob-type": "BlockBlob"} if body else {}, tls=self.tls)

    def new_bucket(self) -> Container:
        name = f"bucket-{next(self._numbers)}"
        self.call("PUT", f"/{name}", restype="container").ok()
        return Container(self, name)


@dataclasses.dataclass
class Container:
    """Like object_stores.Bucket."""

    store: Azurite
    name: str

    def uri(self, prefix: str = "oxbow") -> str:
        return f"azblob://{self.name}/{prefix}?account={ACCOUNT}&endpoint={self.store.url}"

    def keys(self, prefix: str = "") -> dict[str, int]:
        answer = self.store.call("GET", f"/{self.name}", restype="container", comp="list", prefix=prefix)
        page = ElementTree.fromstring(answer.ok().body)
        assert not page.findtext("NextMarker")
        return {blob.findtext("Name"): int(blob.findtext(".//Content-Length")) for blob in page.iter("Blob")}

    def get(self, key: str) -> bytes:
        return self.store.call("GET", f"/{self.name}/{key}").ok().body

    def put(self, key: str, data: bytes) -> None:
        self.store.call("PUT", f"/{self.name}/{key}", data).ok()
