"""A Debian 13 machine under qemu's software emulation, with Docker, containerd and a kubelet on its disk.

Its only link leads to the bridge of the test's private network. Starting a Go program there costs seconds, so clients
such as `docker` and `helm` run outside.
"""

import contextlib
import fcntl
import hashlib
import os
import re
import shutil
import subprocess
from pathlib import Path

import conda
import jvm
import pytest
from binaries import BUILD
from network import SUBNET, ip
from toolchain import need
from waiting import wait_for

HUB, ADDRESS = f"{SUBNET}.1", f"{SUBNET}.2"  # of the test, and of the machine
DEADLINE = 600  # seconds
EMULATOR_NICENESS = -10
# While other containers start, a broker can get no CPU time for longer than its usual session on PostgreSQL.
SLOW_SESSIONS = {"metadataStoreSessionTimeoutMillis": 60000}
# The only reason for which a broker may have to be restarted. It occurs when the machine is very busy.
SLOW_START = re.compile(r"^oxbowd: .*(did not answer in time|no answer within)", re.M)
CACHE = BUILD.resolve() / "tests/run/virtual-machine"
PACKAGES = """linux-image-cloud-amd64 tiny-initramfs kmod iproute2 iptables mount dropbear-bin apparmor busybox-static
    docker.io docker-cli docker-buildx containerd crun containernetworking-plugins"""
# There is no systemd, because its timeouts expire on a busy host.
INIT = f"""#!/usr/bin/busybox sh
export PATH=/usr/sbin:/usr/bin
mkdir -p /dev/pts /dev/shm
for each in sysfs:/sys cgroup2:/sys/fs/cgroup securityfs:/sys/kernel/security tmpfs:/run tmpfs:/dev/shm devpts:/dev/pts
do mount -t ${{each%:*}} none ${{each#*:}}; done
mount --make-rshared /
hostname node
/usr/sbin/modprobe -a virtio_net overlay br_netfilter
ip link set lo up; ip address add {ADDRESS}/24 dev eth0; ip link set eth0 up; ip route add default via {HUB}
ulimit -n 1048576
dropbear -F -R -s -E
"""
FILES = {
    "start": INIT,
    "etc/hosts": f"127.0.0.1 localhost\n{ADDRESS} node\n",
    "etc/resolv.conf": f"nameserver {HUB}\n",  # without one, Docker would choose public servers
    "etc/machine-id": "0123456789abcdef" * 2 + "\n",
}
# With fixed addresses, qemu can use a program's translated code again at its next start. The others shorten the boot.
KERNEL_OPTIONS = """root=/dev/vda rw init=/start console=ttyS0 panic=1 quiet norandmaps nokaslr mitigations=off
    nowatchdog tsc=reliable no_timer_check init_on_alloc=0 audit=0 cryptomgr.notests lsm=apparmor
    initcall_blacklist=tracer_init_tracefs,trace_eval_init"""


def run(*words):
    return jvm.run([str(word) for word in words], str(words[0]), 3 * DEADLINE)


def write_files(root, files):
    """A text that begins with #! becomes a program."""
    for name, text in files.items():
        (path := root / name).parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.write_text(text)
        path.chmod(0o755 if text.startswith("#!") else 0o644)


def bootstrap(release, packages, target, *options):
    """A minimal Debian without documents, as a folder or a tar file."""
    unused = ("share/doc", "share/man", "share/locale", "lib/*/gconv")
    options += ("--dpkgopt=force-unsafe-io", *(f"--dpkgopt=path-exclude=/usr/{path}/*" for path in unused))
    options += ("--mode=root", "--variant=apt", f"--include={','.join(packages)}")
    run("unshare", "--mount", "mmdebstrap", *options, release, target)


def cached(name, recipe, create):
    """The folder that `create` has filled for this recipe, in this run or an earlier one."""
    if os.geteuid() != 0:
        pytest.skip("only root can create a root file system")
    need("mmdebstrap", "mke2fs", "qemu-system-x86_64", "ssh")
    CACHE.mkdir(parents=True, exist_ok=True)
    folder, digest = CACHE / name, hashlib.sha256(repr(recipe).encode()).hexdigest()
    with (CACHE / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # suites that run at the same time share it
        if not (folder / digest).exists():
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
            create(folder)
            (folder / digest).touch()
    return folder


def create_system(folder):
    root = folder / "root"
    bootstrap("trixie", PACKAGES.split(), root)
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "test", "-f", folder / "key")
    write_files(root, FILES | {"root/.ssh/authorized_keys": (folder / "key.pub").read_text()})
    (root / "etc/dropbear").mkdir(exist_ok=True)
    for name in ("kubelet", "kube-proxy"):
        shutil.copy(conda.program(conda.KUBERNETES_NODE, name), root / "usr/bin")
    (release,) = os.listdir(root / "usr/lib/modules")
    modules = ["-m", "no", "-M", "no", "--include-modules=virtio_pci,virtio_blk,ext4"]
    run("chroot", root, "mktirfs", "-o", "/boot/initrd", *modules, release)
    run("mke2fs", "-q", "-t", "ext4", "-d", root, folder / "disk", "12G")
    for path in ("boot/initrd", "usr/bin/busybox", "usr/bin/docker", "usr/libexec/docker/cli-plugins/docker-buildx"):
        shutil.copy(root / path, folder)
    shutil.copy(root / f"boot/vmlinuz-{release}", folder / "kernel")
    shutil.rmtree(root)


def system():
    """The folder with the disk, the kernel, and the programs that also run outside. Needs the package archive."""
    return cached("system", (PACKAGES, FILES, conda.KUBERNETES_NODE), create_system)


def raise_priority(session):
    """Gives the emulator a whole core, also beside other tests. With half of one, brokers miss their deadlines.

    Linux can share the CPU between sessions first, and then between their threads, so both get the priority.
    """
    os.setpriority(os.PRIO_PGRP, session, EMULATOR_NICENESS)
    if (group := Path(f"/proc/{session}/autogroup")).exists():
        group.write_text(str(EMULATOR_NICENESS))


class VirtualMachine(contextlib.ExitStack):
    """Needs the private network. What the machine writes to its disk is discarded at its end."""

    def __init__(self, folder, system_folder):
        super().__init__()
        self.folder, self.system = folder, system_folder
        options = ["BatchMode=yes", "StrictHostKeyChecking=accept-new", "UserKnownHostsFile=known_hosts"]
        options += ["ConnectTimeout=120", "KexAlgorithms=curve25519-sha256", "ControlPath=ssh.sock", "LogLevel=ERROR"]
        self.ssh = [
            "ssh",
            "-F",
            "none",
            "-i",
            self.system / "key",
            *(f"-o{each}" for each in options),
            f"root@{ADDRESS}",
        ]

    def spawn(self, name, *command):
        """Starts a process outside the machine, in a session of its own. It ends with the machine."""
        with (self.folder / f"{name}.log").open("w") as log:
            process = subprocess.Popen(
                ["setpriv", "--pdeathsig=KILL", *command],
                cwd=self.folder,
                env={"PATH": os.environ["PATH"], "TMPDIR": self.folder},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        self.enter_context(process)
        self.callback(process.kill)
        return process

    def boot(self):
        ip("tuntap", "add", "tap0", "mode", "tap")
        ip("link", "set", "tap0", "master", "switch", "up")
        qemu = self.spawn(
            "console",
            *"qemu-system-x86_64 -accel tcg,tb-size=1024 -cpu Westmere -smp 1 -m 3072 -nodefaults -no-reboot".split(),
            *"-display none -serial stdio -device virtio-rng-pci -device virtio-net-pci,netdev=link,romfile=".split(),
            *("-netdev", "tap,id=link,ifname=tap0,script=no,downscript=no"),
            *("-drive", f"file={self.system / 'disk'},format=raw,if=virtio,snapshot=on"),
            *("-kernel", self.system / "kernel", "-initrd", self.system / "initrd"),
            *("-append", " ".join(KERNEL_OPTIONS.split())),
        )
        raise_priority(qemu.pid)

        def answers():
            assert qemu.poll() is None, (self.folder / "console.log").read_text()
            return subprocess.run([*self.ssh, "true"], cwd=self.folder, capture_output=True).returncode == 0

        wait_for(answers, "the machine's SSH server", DEADLINE, 1)
        self.spawn("ssh", *self.ssh, "-MN")
        wait_for((self.folder / "ssh.sock").exists, "the shared SSH connection", DEADLINE, 0.1)
        return self

    def _ssh(self, *words, stdin=b""):
        done = subprocess.run([*self.ssh, *words], cwd=self.folder, input=stdin, capture_output=True, timeout=DEADLINE)
        assert done.returncode == 0, f"{words}: {done.stderr.decode()}"
        return done.stdout.decode(errors="replace")

    def run(self, script, stdin=b""):
        """Runs a shell script in the machine, and returns its output. It must succeed."""
        return self._ssh(f"set -e; {script}", stdin=stdin)

    def write(self, path, text):
        self.run(f"mkdir -p {Path(path).parent}; cat >{path}", text.encode())

    def start(self, program, *arguments):
        """Starts a daemon in the machine. Its log is copied into the test's folder at the end."""
        log = f"/var/log/{program}.log"
        self.run(f"GOGC=400 {program} {' '.join(arguments)} </dev/null >{log} 2>&1 &")
        self.callback(lambda: (self.folder / f"{program}.log").write_text(self.run(f"cat {log}")))

    @contextlib.contextmanager
    def forwarding(self, ports, inward=True):
        """Makes these ports of the test's loopback lead to those of the machine's, or the reverse."""
        options = [f"-{'L' if inward else 'R'}127.0.0.1:{port}:127.0.0.1:{port}" for port in ports]
        self._ssh("-O", "forward", *options)
        try:
            yield
        finally:
            self._ssh("-O", "cancel", *options)
