"""Root file systems of other Debian releases and processors. They stay in the working folder for the next run."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import jvm
import pytest
from toolchain import need

TOP = Path(__file__).resolve().parents[2]
# Runs in new mount and PID namespaces, so no mount and no process outlives the command.
ENTER = r"""
set -e
root=$1 home=$2 authorities=/etc/ssl/certs/ca-certificates.crt
shift 2
mount --bind "$root" "$root"
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
mount --rbind /sys "$root/sys"
mount --bind "$home" "$root/root"
mkdir -p ~/.m2/repository "$home/.m2/repository"
mount --bind ~/.m2/repository "$root/root/.m2/repository"
cd "$root"
pivot_root . mnt
umount -l /mnt
env -i -C /root/oxbow HOME=/root PATH=/root/toolchains/bin:/root/maven/bin:/usr/sbin:/usr/bin LANG=C.UTF-8 \
    CI=true OX_WERROR=ON NODE_EXTRA_CA_CERTS=$authorities PIP_CERT=$authorities SSL_CERT_FILE=$authorities "$@"
"""


def packages(*groups):
    """The packages of these groups of scripts/packages.txt, or of all groups."""
    rows = [line.split() for line in (TOP / "scripts/packages.txt").read_text().splitlines() if line[0] != "#"]
    return sorted({row[0] for row in rows if not groups or row[1] in groups})


def bootstrap(root, release, options, wanted):
    """Creates the root, unless an earlier run has done so for the same `wanted` packages."""
    if os.geteuid() != 0:
        pytest.skip("only root can create a root file system")
    need("mmdebstrap")
    stamp = root.with_suffix(".packages")
    if not (stamp.exists() and stamp.read_text().split() == wanted):
        stamp.unlink(missing_ok=True)
        shutil.rmtree(root, ignore_errors=True)
        jvm.run(["unshare", "--mount", "mmdebstrap", "--mode=root", *options, release, str(root)], "mmdebstrap", 1800)
        stamp.write_text("\n".join(wanted))


def sysroot(root, architecture):
    """Unpacks Debian 12's libraries for a cross-build."""
    wanted = [name for name in packages("build") if name.endswith("-dev") and name != "dpkg-dev"]
    wanted.append("libstdc++-12-dev")
    options = ["--variant=extract", f"--architectures={architecture}", f"--include={','.join(wanted)}"]
    bootstrap(root, "bookworm", options, wanted)
    for link in root.glob("usr/lib/*/*.so"):
        if link.is_symlink() and (target := link.readlink()).is_absolute():  # it would lead out of the root
            link.unlink()
            link.symlink_to(os.path.relpath(root / target.relative_to("/"), link.parent))


class System:
    """A minimal Debian with make and a copy of the sources. It is bare again whenever `make test` needs other packages.

    The home folder, with the toolchains, the build and the compiler cache, outlives that.
    """

    def __init__(self, folder, release):
        self.root, self.home = folder / release, folder / "home"
        self.sources = self.home / "oxbow"
        wanted = packages("build", "toolchains", "test")
        bootstrap(self.root, release, ["--variant=minbase", "--include=make"], wanted)
        (self.root / "etc/hosts").write_text(f"127.0.0.1 localhost {os.uname().nodename}\n")
        policy = self.root / "usr/sbin/policy-rc.d"  # installing a package starts no service
        policy.write_text("#!/bin/sh\nexit 101\n")
        policy.chmod(0o755)
        authorities = "usr/local/share/ca-certificates"  # with which this machine reaches the package registries
        shutil.copytree(Path("/", authorities), self.root / authorities, dirs_exist_ok=True)

    def install_toolchains(self):
        """Those of `make test`, as the set-up advises. Maven is this machine's."""
        need("mvn")
        maven = re.search("Maven home: (.*)", jvm.run(["mvn", "-B", "--version"], "mvn"))[1]
        shutil.copytree(maven, self.home / "maven", dirs_exist_ok=True)
        self.run("scripts/toolchains install /root/toolchains test")

    def copy_sources(self):
        """Unchanged files keep their times, so they are not compiled again."""
        listing = jvm.run(["git", "-C", str(TOP), "ls-files", "-co", "--exclude-standard"], "git")
        names = {name for name in listing.splitlines() if (TOP / name).exists()}
        copied = self.home / "copied"
        for name in set(copied.read_text().splitlines() if copied.exists() else ()) - names:
            (self.sources / name).unlink(missing_ok=True)
            if not any((folder := (self.sources / name).parent).iterdir()):
                os.removedirs(folder)
        for name in names:
            copy = self.sources / name
            if not copy.exists() or copy.read_bytes() != (TOP / name).read_bytes():
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(TOP / name, copy)
        copied.write_text("\n".join(names))

    def run(self, script, network=True):
        """Runs a script in the sources' folder. It must succeed. Without `network` it has only loopback."""
        unshare = ["setpriv", "--pdeathsig=KILL", "unshare", "--mount", "--pid", "--ipc", "--kill-child"]
        shell = ["sh", "-c", ENTER] if network else ["--net", "sh", "-c", "ip link set lo up" + ENTER]
        command = [*unshare, *shell, "enter", self.root, self.home, "sh", "-ec", script]
        status = subprocess.run(command, stdin=subprocess.DEVNULL, check=False).returncode
        assert status == 0, script
