"""MIT's Kerberos KDC on loopback, with a krb5.conf of its own that never uses DNS."""

import os
import socket
import subprocess
from pathlib import Path

from server import Server

REALM = "CORP.TEST"
PROGRAMS = ("/usr/sbin/krb5kdc", "/usr/sbin/kdb5_util", "/usr/sbin/kadmin.local", "kinit", "kvno")


class Kdc(Server):
    """Kerberos programs and Java find it through `environment`."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, benchmark=False)
        self.clock_offset_s = 0  # applies at the next start
        conf = directory / "krb5.conf"
        conf.write_text(
            f"[libdefaults]\ndefault_realm = {REALM}\ndns_lookup_kdc = false\ndns_lookup_realm = false\n"
            'dns_uri_lookup = false\ndns_canonicalize_hostname = false\nrdns = false\nqualify_shortname = ""\n'
            f"udp_preference_limit = 1\n[realms]\n{REALM} = {{\nkdc = {self.address}\n}}\n"
        )
        (directory / "kdc.conf").write_text(
            f"[realms]\n{REALM} = {{\nkdc_listen = {self.address}\nkdc_tcp_listen = {self.address}\n"
            f"database_name = {directory}/principals\nkey_stash_file = {directory}/stash\n}}\n"
            "[logging]\nkdc = STDERR\n"
        )
        self.environment = {
            "KRB5_CONFIG": str(conf),
            "KRB5_KDC_PROFILE": str(directory / "kdc.conf"),
            "KRB5CCNAME": f"FILE:{directory}/default.tickets",
            "JAVA_TOOL_OPTIONS": f"-Djava.security.krb5.conf={conf}",
        }
        self.prefix = ["env", *(f"{name}={value}" for name, value in self.environment.items())]
        self.run("/usr/sbin/kdb5_util", "create", "-s", "-P", "master")

    def command(self, settings_file: str) -> list[str]:
        return ["/usr/sbin/krb5kdc", "-n", "-T", str(self.clock_offset_s)]

    def ready(self) -> bool:
        socket.create_connection((self.host, self.port), timeout=5).close()
        return True

    def run(self, *command: object) -> None:
        done = subprocess.run(
            list(map(str, command)), env=os.environ | self.environment, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stdout + done.stderr

    def admin(self, *words: object) -> None:
        self.run("/usr/sbin/kadmin.local", "-p", "root/admin", *words)

    def add(self, keytab: Path, *principals: str, life: str = "1h") -> Path:
        """Creates the principals, and adds their keys to the keytab."""
        for principal in principals:
            self.admin("addprinc", "-randkey", "+requires_preauth", "-maxlife", life, principal)
        return self.change_keys(keytab, *principals)

    def change_keys(self, keytab: Path, *principals: str) -> Path:
        """Gives the principals new keys, and adds those to the keytab."""
        self.admin("ktadd", "-k", keytab, *principals)
        return keytab

    def tickets_issued(self, principal: str) -> int:
        """How often the principal has logged in."""
        return sum("AS_REQ" in line and "ISSUE" in line and f" {principal}@" in line for line in self.log().split("\n"))
