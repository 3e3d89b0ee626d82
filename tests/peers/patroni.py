"""PostgreSQL under the installed Patroni, which keeps its leader lock in a ZooKeeper."""

import contextlib
import json
import os
import secrets
import signal
from pathlib import Path
from typing import Self

from ports import free_port
from postgres import ACCESS_RULES, DATABASE, ROLE, SUPERUSER, Postgres, program
from rest import JSON, request
from server import READY_SECONDS, Server
from waiting import wait_for

PASSWORD = secrets.token_hex(12)


class Patroni(Postgres):
    """One member of the cluster `scope`. `process` is Patroni, which alone configures and promotes the server."""

    title = "Patroni"

    def __init__(self, directory: Path, zookeeper: Server, scope: str, synchronous: bool) -> None:
        super().__init__(directory, False)
        self.zookeeper, self.scope, self.synchronous = zookeeper, scope, synchronous
        self.password, self.api = PASSWORD, f"{self.host}:{free_port()}"

    def command(self, settings_file: str) -> list[str]:
        login = {"username": SUPERUSER, "password": self.password}
        config = {
            "scope": self.scope,
            "name": self.name,
            "restapi": {"listen": self.api, "connect_address": self.api},
            "zookeeper": {"hosts": [self.zookeeper.address]},
            "watchdog": {"mode": "off"},
            "bootstrap": {
                "dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 9, "synchronous_mode": self.synchronous},
                "initdb": ["no-sync", "no-locale", {"encoding": "UTF8"}],
            },
            "postgresql": {
                "listen": self.address,
                "connect_address": self.address,
                "data_dir": str(self.data),
                "bin_dir": str(Path(program("postgres")).parent),
                "pgpass": str(self.home / "passwords"),
                "authentication": {"superuser": login, "replication": login | {"username": "replicator"}},
                "parameters": self.settings,
                "pg_hba": ACCESS_RULES.strip().splitlines(),
                "basebackup": {"checkpoint": "fast"},
            },
        }
        path = self.write("patroni.yml", json.dumps(config))
        launcher = [*self._as_owner, "setpriv", "--pdeathsig", "TERM"]  # so that an orphan stops its server
        return [*launcher, "env", "-i", "--chdir=/", f"HOME={self.home}", program("patroni"), str(path)]

    def has_role(self, role: str) -> bool:
        """The roles are "primary", "replica" and "synchronous"."""
        return bool(request("GET", f"http://{self.api}/{role}").status == 200)

    def await_role(self, role: str) -> Self:
        wait_for(lambda: self.has_role(role), f"the role {role} of {self.directory.name}", READY_SECONDS, 0.2)
        return self.wait_for(f"SELECT pg_is_in_recovery() = {role != 'primary'}")  # the leader lock comes first

    def ready(self) -> bool:
        return self.has_role("primary") or self.has_role("replica")

    def create(self) -> Self:
        self.start().sql(f"CREATE ROLE {ROLE} LOGIN", f"CREATE DATABASE {DATABASE} OWNER {ROLE}", database="postgres")
        return self

    def timeline(self) -> int:
        return int(self.sql("SELECT pg_walfile_name(pg_current_wal_lsn())")[:8], 16)

    def switch_over(self, candidate: Patroni) -> None:
        """Patroni answers 503 if the switchover takes longer than it cares to wait."""
        body = json.dumps({"leader": self.name, "candidate": candidate.name})
        answer = request("POST", f"http://{self.api}/switchover", body, JSON)
        assert answer.status in (200, 503), answer.text
        candidate.await_role("primary")

    def lock_standbys_out(self) -> None:
        """Later commits of this primary do not reach its standbys."""
        self.write("data/pg_hba.conf", f"host replication all all reject{ACCESS_RULES}")
        self.sql("SELECT pg_reload_conf()")
        self.wait_for("SELECT count(pg_terminate_backend(pid)) = 0 FROM pg_stat_replication")

    def stop(self) -> Self:
        """Patroni shuts its server down, and gives the leader lock up."""
        return Server.stop(self)

    def kill(self) -> Self:
        """Both crash, so the leader lock has to expire."""
        Server.kill(self)
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            os.kill(int((self.data / "postmaster.pid").read_text().split()[0]), signal.SIGQUIT)
        return self
