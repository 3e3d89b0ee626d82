"""Downloads a project's test jars, builds the shim for them, and gives their Java command line."""

import fcntl
import hashlib
import shutil
import zipfile
from pathlib import Path

import jvm

HERE = Path(__file__).resolve().parent
OPENED_PACKAGES = (*jvm.OPENED_PACKAGES, "java.base/java.util", "java.base/java.util.concurrent")


class Shim:
    """It is built once for each version of its sources, beside the jars."""

    def __init__(self, project: str) -> None:
        self.project, library = project, jvm.jars(f"{project}_tests")
        self.jars = sorted(library.glob("*.jar"))
        self.sources = sorted([*HERE.glob("common/*.java"), *HERE.glob(f"{project}/*.java")])
        self.rules = HERE / project / "patches"
        digest = hashlib.sha256(b"".join(path.read_bytes() for path in (*self.sources, self.rules, Path(__file__))))
        self.home = library.with_suffix(f".shim-{digest.hexdigest()[:12]}")
        self.resources = self.home / "resources"
        self.resources.mkdir(parents=True, exist_ok=True)
        with (self.home / "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (self.home / "built").exists():
                self._build()
                (self.home / "built").touch()

    def _build(self) -> None:
        library, own, patched = ":".join(map(str, self.jars)), self.home / "shim", self.home / "patched"
        javac = ["javac", *(f"-J{option}" for option in jvm.QUICK_START), "-proc:none", "-XDignore.symbol.file"]
        jvm.run([*javac, "-cp", library, "-d", str(own), *map(str, self.sources)], "compiling the shim")
        java = ["java", *jvm.QUICK_START, "-cp", f"{own}:{library}"]
        jvm.run([*java, "shim.Patch", str(self.rules), str(patched)], "patching the tests")
        for folder in (own, patched):
            Path(shutil.make_archive(str(folder), "zip", folder)).rename(folder.with_suffix(".jar"))
        for jar in self.jars:
            if jar.match("pulsar-broker-*-tests.jar"):
                self._extract_resources(jar)

    def _extract_resources(self, jar: Path) -> None:
        """Pulsar's tests open resources as files, so these move from the jar into a folder."""
        with zipfile.ZipFile(jar) as whole, zipfile.ZipFile(self.home / jar.name, "w") as classes:
            for name in whole.namelist():
                if name.endswith(".class"):
                    classes.writestr(name, whole.read(name))
                else:
                    whole.extract(name, self.resources)

    def command(self, *, patched: bool) -> list[str]:
        """Without the patches, the tests start the project's own broker."""
        jars = (self.home / jar.name if (self.home / jar.name).exists() else jar for jar in self.jars)
        path = [*[self.home / "patched.jar"] * patched, self.home / "shim.jar", *jars, self.resources]
        return [
            "java",
            *jvm.QUICK_START,
            *(f"--add-opens={package}=ALL-UNNAMED" for package in OPENED_PACKAGES),
            *jvm.NATIVE_ACCESS,
            *("-ea", "-Xmx1g", "-Xmn256m", "-XX:-UsePerfData", "-Xlog:disable"),
            # Mockito would attach its agent through /tmp/.java_pidN, but runs in other namespaces have the same pids.
            *(f"-javaagent:{jar}" for jar in self.jars if jar.match("byte-buddy-agent-*")),
            "-Djdk.net.hosts.file=/etc/hosts",
            "-Djava.net.preferIPv4Stack=true",
            f"-Dlog4j2.configurationFile={HERE / 'log4j2.properties'}",
            *("-cp", ":".join(map(str, path))),
        ]

    def candidates(self) -> list[str]:
        tests = [str(jar) for jar in self.jars if jar.match(f"{self.project}*-test*.jar")]
        return sorted(jvm.run([*self.command(patched=False), "shim.Candidates", *tests], "listing the tests").split())
