"""Real PostgreSQL servers and PgBouncer on loopback.

primary = peers.postgres()                   # keyword arguments are server settings
standby = peers.postgres_standby(primary)    # synchronous, unless synchronous=False
url = primary.url(standby, schema="a")       # both hosts; the ordinary role "oxbow", which owns the database "oxbow"
standby.pause_shipping()                     # later commits do not reach it
primary.kill()
standby.promote()

The servers are the installed ones, unless `peers.postgres_version` names a major version from conda-forge.
"""

import contextlib
import os
import pwd
import secrets
import shutil
import signal
import socket
import stat
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Self
from urllib.parse import quote, urlencode

import conda
from certificates import Identity
from jvm import CACHE, PeerError
from server import READY_SECONDS, STOP_SECONDS, Server

ROLE = DATABASE = "oxbow"
SUPERUSER = "postgres"
NEWEST = 18
# Only ROLE logs in without a password.
ACCESS_RULES = f"""
host all {ROLE} samenet trust
host all all samenet scram-sha-256
host replication all samenet scram-sha-256
"""


def find_program(name: str) -> str | None:
    """Debian keeps the server's programs outside the PATH."""
    folders = sorted(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda path: -float(path.parent.name))
    return shutil.which(name, path=os.pathsep.join([*map(str, folders), *os.get_exec_path(), "/usr/sbin"]))


def program(name: str, version: int | None = None) -> str:
    if version:
        # Root runs the servers as nobody, who cannot enter root's home.
        return conda.program(conda.POSTGRESQL[version], name, CACHE if os.geteuid() else Path("/var/cache/oxbow-tests"))
    if path := find_program(name):
        return path
    raise PeerError(f"{name} is missing: install the Debian packages postgresql and pgbouncer")


def _wait(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + READY_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise PeerError(f"timed out waiting for {what}")
        time.sleep(0.05)


class _Unprivileged(Server):
    """These servers refuse to run as root, so root runs them as nobody, with a `home` that this user can reach."""

    def __init__(self, directory: Path, benchmark: bool) -> None:
        super().__init__(directory, benchmark)
        self.home = directory.resolve()
        self._owner = pwd.getpwnam("nobody") if os.geteuid() == 0 else None
        self._as_owner = ["setpriv", "--pdeathsig", "QUIT"]
        if self._owner:
            self._as_owner += [f"--reuid={self._owner.pw_uid}", f"--regid={self._owner.pw_gid}", "--clear-groups"]
            if not all(parent.stat().st_mode & stat.S_IXOTH for parent in self.home.parents):
                self._temporary = tempfile.TemporaryDirectory(prefix="oxbow-postgres-", dir="/tmp")
                self.home = Path(self._temporary.name)
            os.chown(self.home, self._owner.pw_uid, self._owner.pw_gid)

    def write(self, name: str, text: str) -> Path:
        """Writes a file below `home` that only the server can read."""
        path = self.home / name
        path.touch(0o600)
        path.write_text(text)
        if self._owner:
            os.chown(path, self._owner.pw_uid, self._owner.pw_gid)
        return path

    def url(self, *others: Server, user: str = ROLE, database: str = DATABASE, **parameters: object) -> str:
        """The URL of this server, followed by the others. `user` may be "NAME:PASSWORD"."""
        hosts = ",".join(server.address for server in (self, *others))
        query = f"?{urlencode(parameters, safe='/', quote_via=quote)}" if parameters else ""
        return f"postgresql://{user}@{hosts}/{database}{query}"


class Postgres(_Unprivileged):
    """A primary or a standby. `freeze`, `thaw` and `kill` act on all of its processes."""

    title = "PostgreSQL"

    def __init__(self, directory: Path, benchmark: bool, version: int | None = None) -> None:
        super().__init__(directory, benchmark)
        self.version = version
        self.data = self.home / "data"
        self.name = f"server_{self.port}"  # in synchronous_standby_names
        self.password = secrets.token_hex(12)  # of SUPERUSER
        self._upstream = ""
        self.settings = {"unix_socket_directories": "", "wal_keep_size": "256MB"}
        if not benchmark:
            self.settings |= {
                "shared_buffers": "32MB",
                "dynamic_shared_memory_type": "mmap",
                "wal_retrieve_retry_interval": "200ms",
            }

    def _run(self, *command: object) -> str:
        env = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
        env |= {"PGPASSWORD": self.password, "PGSSLMODE": "disable", "LC_ALL": "C"}
        words = [*self.prefix, *map(str, command)]
        done = subprocess.run(words, env=env, cwd="/", capture_output=True, text=True, timeout=600, check=False)
        if done.returncode:
            raise PeerError(f"{' '.join(words)} failed:\n{done.stderr}")
        return done.stdout.strip()

    def tool(self, name: str, *arguments: object, user: str = SUPERUSER, database: str = DATABASE) -> str:
        """Runs a client such as pg_dump against this server, and returns its output."""
        return self._run(program(name, self.version), "-w", "-d", self.url(user=user, database=database), *arguments)

    def sql(self, *statements: str, user: str = SUPERUSER, database: str = DATABASE) -> str:
        """Runs each statement in its own transaction. Returns a line for each row, with "|" between the columns."""
        commands = (f"--command={statement}" for statement in statements)
        return self.tool("psql", "-XqAt", "-vON_ERROR_STOP=1", *commands, user=user, database=database)

    def wait_for(self, query: str) -> Self:
        """Waits until the query returns true."""
        _wait(query, lambda: self.sql(query) == "t")
        return self

    def _run_as_owner(self, name: str, *arguments: object) -> None:
        self._run(*self._as_owner, "env", f"--chdir={self.home}", program(name, self.version), *arguments)

    def _initialize(self, *more: str) -> None:
        options = ["--no-sync", "--no-locale", "--encoding=UTF8", f"--pwfile={self.write('password', self.password)}"]
        self._run_as_owner("initdb", "-U", SUPERUSER, *options, *more, self.data)

    def upgrade(self) -> Self:
        """Stops this primary, converts its data to the newest version with pg_upgrade, and starts it again."""
        old_programs = Path(program("postgres", self.version)).parent
        self.stop().write("data/pg_hba.conf", "local all all trust\n")
        old_data, self.version = self.data.rename(self.home / "old"), NEWEST
        self._initialize("--no-data-checksums")  # as in the older versions
        self._run_as_owner("pg_upgrade", "-NU", SUPERUSER, "-b", old_programs, "-d", old_data, "-D", self.data)
        self.write("data/pg_hba.conf", ACCESS_RULES)
        return self.start()

    def create(self) -> Self:
        """Starts as a new primary."""
        self._initialize()
        self.write("data/pg_hba.conf", ACCESS_RULES)
        self.start().sql(f"CREATE ROLE {ROLE} LOGIN", f"CREATE DATABASE {DATABASE} OWNER {ROLE}", database="postgres")
        return self

    def discard(self) -> None:
        """Kills this server and deletes its data. Its log stays."""
        self.kill()
        shutil.rmtree(self.data, ignore_errors=True)

    def follow(self, primary: Postgres, synchronous: bool = True) -> Self:
        """Discards this server's data and starts it as a standby. This also brings back a former primary."""
        self.discard()
        self.password, self.version = primary.password, primary.version
        source = primary.url(user=SUPERUSER)
        self._run_as_owner("pg_basebackup", "-wN", "-cfast", "-Xfetch", "-d", source, "-D", self.data)
        self.write("data/standby.signal", "")
        self._choose_upstream(primary)
        self.settings |= {"primary_conninfo": self._upstream, "synchronous_standby_names": ""}
        self.start()
        if synchronous:
            primary.configure(synchronous_standby_names=self.name)
        streams = f"state = 'streaming' AND (sync_state = 'sync' OR NOT {synchronous})"
        primary.wait_for(f"SELECT bool_or({streams}) FROM pg_stat_replication WHERE application_name = '{self.name}'")
        return self

    def _choose_upstream(self, primary: Postgres) -> None:
        passwords = self.write("passwords", f"*:*:*:*:{self.password}\n")
        self._upstream = primary.url(user=SUPERUSER, passfile=passwords, application_name=self.name, sslmode="disable")

    def redirect(self, primary: Postgres) -> Self:
        """This standby keeps its data and follows another primary, of which it must not be ahead."""
        self._choose_upstream(primary)
        return self.resume_shipping()

    def require_one_of(self, *standbys: Postgres) -> Self:
        """From now on, or from this server's promotion, each commit waits for any one of these standbys."""
        return self.configure(synchronous_standby_names=f"ANY 1 ({', '.join(each.name for each in standbys)})")

    def received_bytes(self) -> int:
        """The position in the WAL up to which this standby has received it."""
        return int(self.sql("SELECT greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0'"))

    def revision(self, schema: str = "oxbow") -> int:
        """Each commit that changes Oxbow's nodes raises it by one."""
        return int(self.sql(f"SELECT revision FROM {schema}.oxbow_head"))

    def promote(self) -> Self:
        """Makes this standby a primary without a standby. It first replays all that it has received."""
        self.sql(f"SELECT pg_promote(true, {READY_SECONDS})")
        return self

    def catch_up(self, primary: Postgres) -> Self:
        """Waits until this standby has replayed all that the primary has committed."""
        position = primary.sql("SELECT pg_current_wal_flush_lsn()")
        return self.wait_for(f"SELECT pg_last_wal_replay_lsn() >= '{position}'")

    def pause_shipping(self) -> Self:
        """Disconnects this standby. If it is synchronous, commits wait. Otherwise a promotion loses them."""
        self.configure(primary_conninfo="")
        return self.wait_for("SELECT count(*) = 0 FROM pg_stat_wal_receiver")

    def resume_shipping(self) -> Self:
        self.configure(primary_conninfo=self._upstream)
        return self.wait_for("SELECT status = 'streaming' FROM pg_stat_wal_receiver")

    def configure(self, **settings: object) -> Self:
        """Changes settings of the running server, and waits until it has reloaded them."""
        self.settings |= settings
        self._write_settings()
        loaded = self.sql("SELECT pg_conf_load_time()")
        self.process.send_signal(signal.SIGHUP)
        return self.wait_for(f"SELECT pg_conf_load_time() <> '{loaded}'")

    @contextlib.contextmanager
    def crowded(self) -> Iterator[None]:
        """Another application holds all connections that an ordinary role can get."""
        login = struct.pack(">i", 3 << 16) + f"user\0{ROLE}\0application_name\0shop\0\0".encode()
        with contextlib.ExitStack() as held:
            answer = b""
            while b"C53300" not in answer:  # too_many_connections
                connection = held.enter_context(socket.create_connection((self.host, self.port), READY_SECONDS))
                connection.sendall(struct.pack(">i", 4 + len(login)) + login)
                answer = b""
                while not answer.endswith(b"Z\0\0\0\5I") and (more := connection.recv(4096)):
                    answer += more
            yield

    def serve_tls(self, identity: Identity) -> Self:
        """Offers TLS with this certificate from now on."""
        self.write("data/server.crt", identity.certificate.read_text())
        self.write("data/server.key", identity.key.read_text())
        return self.configure(ssl="on")

    def add_role(self, name: str, password: str, may_create: bool = True) -> Self:
        """Adds an ordinary role that needs a password. With `may_create` it can create schemas in DATABASE."""
        grants = [f"GRANT CREATE ON DATABASE {DATABASE} TO {name}"] if may_create else []
        self.sql(f"CREATE ROLE {name} LOGIN PASSWORD $text${password}$text$", *grants)
        return self

    def _write_settings(self) -> None:
        settings = {"listen_addresses": self.host, "port": self.port} | self.settings
        self.write("data/postgresql.conf", "".join(f"{name} = '{value}'\n" for name, value in settings.items()))

    def command(self, settings_file: str) -> list[str]:
        self._write_settings()
        server = program("postgres", self.version)
        return [*self._as_owner, "env", "--chdir=/", "LC_ALL=C", server, "-D", str(self.data)]

    def ready(self) -> bool:
        words = (self.data / "postmaster.pid").read_text().split()
        return words[:1] == [str(self.process.pid)] and words[-1] == "ready"

    def _signal_children(self, number: signal.Signals) -> None:
        """Each child has a process group of its own."""
        for path in Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError, IndexError):
                if int(path.read_bytes().rpartition(b")")[2].split()[1]) == self.process.pid:
                    os.kill(int(path.parent.name), number)

    def freeze(self) -> Self:
        if self.alive():
            super().freeze()
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            self._signal_children(signal.SIGSTOP)
        return self

    def thaw(self) -> Self:
        if self.alive():
            self._signal_children(signal.SIGCONT)
        return super().thaw()

    def stop(self) -> Self:
        """A fast shutdown, which disconnects the clients."""
        if self.alive():
            self.thaw().process.send_signal(signal.SIGINT)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(STOP_SECONDS)
        return self.kill()

    def kill(self) -> Self:
        """A crash. The parent process lives just long enough to release the shared memory."""
        if self.alive():
            self.freeze()._signal_children(signal.SIGKILL)
            self.process.send_signal(signal.SIGQUIT)
            self.process.send_signal(signal.SIGCONT)
            self.process.wait()
        return self


class PgBouncer(_Unprivileged):
    """A pooler in front of one server, for ROLE."""

    title = "PgBouncer"

    def __init__(self, directory: Path, server: Postgres) -> None:
        super().__init__(directory, False)
        self.server = server
        users = self.write("users", f'"{ROLE}" ""\n')
        self.settings = {"unix_socket_dir": "", "auth_type": "trust", "auth_file": users}

    def command(self, settings_file: str) -> list[str]:
        databases = f"[databases]\n* = host={self.server.host} port={self.server.port}\n"
        listener = f"[pgbouncer]\nlisten_addr={self.host}\nlisten_port={self.port}\n"
        path = self.write("pgbouncer.ini", databases + listener + Path(settings_file).read_text())
        return [*self._as_owner, program("pgbouncer"), str(path)]

    def ready(self) -> bool:
        with socket.create_connection((self.host, self.port), timeout=5):
            return True
