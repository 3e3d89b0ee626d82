"""Generates a certificate authority and its certificates with the openssl program, so that no key is committed."""

import ssl
import subprocess
from dataclasses import dataclass
from pathlib import Path

PASSWORD = "store-password"
LOCAL_NAMES = "DNS:localhost,IP:127.0.0.1"


def openssl(*words: object) -> None:
    subprocess.run(["openssl", *map(str, words)], check=True, capture_output=True)


@dataclass(frozen=True)
class Identity:
    """A certificate and its PKCS8 key, as PEM files."""

    certificate: Path
    key: Path

    def pkcs12(self) -> Path:
        """Writes both into a key store that PASSWORD protects."""
        store = self.certificate.with_suffix(".p12")
        files = ["-in", self.certificate, "-inkey", self.key, "-out", store]
        openssl("pkcs12", "-export", *files, "-passout", f"pass:{PASSWORD}")
        return store


class Authority:
    """A self-signed authority. Its keys are on the curve P-256 unless `rsa` is set."""

    def __init__(self, directory: Path, name: str = "ca", rsa: bool = False) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self.directory = directory
        self.certificate, self.key = directory / f"{name}.pem", directory / f"{name}.key"
        algorithm = ["rsa:2048"] if rsa else ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
        self._request = ["req", "-noenc", "-utf8", "-newkey", *algorithm]
        files = ["-keyout", self.key, "-out", self.certificate]
        openssl(*self._request, "-x509", "-subj", f"/CN={name}", "-addext", "keyUsage=keyCertSign", *files)

    def issue(self, name: str, hosts: str = LOCAL_NAMES, days: int = 30, subject: str = "") -> Identity:
        """A certificate for servers and clients, by default for /CN=`name`. With days=-1 it has expired."""
        identity = Identity(self.directory / f"{name}.pem", self.directory / f"{name}.key")
        request = self.directory / f"{name}.csr"
        names = ["-subj", subject or f"/CN={name}", "-addext", f"subjectAltName={hosts}"]
        openssl(*self._request, *names, "-keyout", identity.key, "-out", request)
        signer = ["-CA", self.certificate, "-CAkey", self.key, "-copy_extensions", "copy"]
        openssl("x509", "-req", "-in", request, *signer, "-days", days, "-out", identity.certificate)
        return identity

    def broker_settings(self, name: str = "broker") -> dict[str, object]:
        """Issues a certificate and returns the settings, apart from ports, with which Oxbow or Pulsar serves it."""
        identity = self.issue(name)
        return {
            "tlsCertificateFilePath": identity.certificate,
            "tlsKeyFilePath": identity.key,
            "tlsTrustCertsFilePath": self.certificate,
        }

    def client_context(self, identity: Identity | None = None) -> ssl.SSLContext:
        """A context for Python clients that trusts this authority and presents `identity`."""
        context = ssl.create_default_context(cafile=self.certificate)
        if identity:
            context.load_cert_chain(identity.certificate, identity.key)
        return context
