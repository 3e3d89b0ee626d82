"""Finds the suites and the mutants that belong to the files changed since a commit."""

import fnmatch
import re
import subprocess
import sys
from pathlib import Path, PurePosixPath

TOP = Path(__file__).resolve().parents[2]
BROKER = "sim.seeds.long interop.verify.*"
KAFKA = "cluster.kafka_* suites.franz_go_long suites.sarama suites.librdkafka suites.upstream.kafka* clients.*"
PULSAR = "suites.go_long suites.python suites.rust suites.upstream.pulsar* cluster.differential.soak interop.verify*"
MIRROR = "sim.mirror.* sim.cutover.* kafka.mirror* kafka.cutover* kafka.secured_sources.* cluster.kafka_mirroring.*"
MIRROR += " demo.back"
BUCKETS = "buckets.* sim.disasters.buckets.* *.promotion.long fault_run.postgresql rolling_upgrade.postgresql"
RECOVERY = "sim.disasters.* sim.failover.* cluster.backup.* cluster.give_up.* cluster.dead_cluster.* pairs.*"
REGISTRY = "registry.* postgres.schema_registry.*"
SECURITY = (
    "*.auth* *.tls* *.token_* *.openid* *.secured* kafka.sasl.* kafka.acls.* kafka.permissions.* *.kafka_logins.*"
)
# The suites that are meant to find a fault in each folder. The longest key with which a file's path begins counts.
SUITES_BY_FOLDER = {
    ".python-version": "packaging.debian13 packaging.image",
    "cmake": "packaging.arm64 packaging.debian13 packaging.toolchains",
    "console": "*.console*",
    "packaging": "packaging.*",
    "scripts/packages.txt": "packaging.debian13",
    "scripts/setup": "packaging.debian13",
    "scripts/toolchains": "packaging.debian13 packaging.image",
    "spec": BROKER,
    "spec/kafka": KAFKA,
    "spec/proto": PULSAR,
    "spec/rest": "cluster.authorization.* guest.routes.*",
    "src/admin": "cluster.cluster_admin.* cluster.authorization.* *.console* replication.admin.*",
    "src/admin/guest": "guest.*",
    "src/admin/registry": REGISTRY,
    "src/auth": f"{SECURITY} kafka.single_sign_on.*",
    "src/base": BROKER,
    "src/bench": "kafka.bench.*",
    "src/broker": f"{BROKER} {PULSAR} cluster.handover* kafka.every_policy.* sim.transactions.*",
    "src/bucket": BUCKETS,
    "src/client": "sim.cluster.* sim.mirror.* sim.replication.* kafka.secured_sources.*",
    "src/inspect": "interop.damage_sweep.*",
    "src/io": f"{BROKER} interop.crashpoints.*",
    "src/io/kerberos": "kafka.kerberos.*",
    "src/io/tls": "*.tls*",
    "src/kafka": f"{KAFKA} kafka.* sim.cutover.* sim.shares.*",
    "src/kafka/mirror": f"{MIRROR} demo.back fault_run.postgresql",
    "src/kafka/registry": REGISTRY,
    "src/ledger": f"{BROKER} sim.bookies.* sim.disasters.*",
    "src/ledger/bookkeeper": "sim.bookies.* cluster.book* cluster.faults.* fault_run.zookeeper",
    "src/ledger/bucket": f"{BUCKETS} sim.cuts.* sim.failover.* outages.*",
    "src/ledger/store": f"{BROKER} interop.crashpoints.* interop.damage_sweep.*",
    "src/metastore": f"{BROKER} sim.metadata.*",
    "src/metastore/postgres": "postgres.* outages.* fault_run.postgresql rolling_upgrade.postgresql",
    "src/metastore/zookeeper": "cluster.zookeeper* fault_run.zookeeper",
    "src/mledger": (
        f"{BROKER} {RECOVERY} sim.bookies.* sim.transactions.* interop.crashpoints.* cluster.handover* "
        "cluster.released.*"
    ),
    "src/move": "demo.all",
    "src/move/metadata": "sim.metadata.* postgres.move.* postgres.fast_writes.* guest.leaving_java.*",
    "src/move/ownership": (
        "sim.cluster.* sim.cuts.* sim.guest.* cluster.balancing.* cluster.transfers.* rolling_upgrade.* outages.*"
    ),
    "src/move/ownership/guest": "sim.guest.* guest.*",
    "src/move/storage": f"{BROKER} {RECOVERY} cluster.switch.* buckets.moves.* buckets.cold_tier.* fault_run.*",
    "src/oxbowctl": "demo.all guest.commands.* replication.guide.*",
    "src/oxbowctl/registry": REGISTRY,
    "src/oxbowd": f"{BROKER} sim.cluster.* sim.failover.* cluster.released.*",
    "src/pulsar": f"{PULSAR} cluster.pulsar* cluster.transfers.* sim.cluster.* sim.transactions.*",
    "src/recovery": f"{RECOVERY} postgres.changes.* postgres.recovery.*",
    "src/recovery/restore": f"{RECOVERY} postgres.patroni.* fault_run.postgresql",
    "src/recovery/safety": f"{RECOVERY} postgres.failover.* postgres.patroni.*",
    "src/replication": "sim.replication.* replication.* guest.replication.*",
    "src/schema": "cluster.schema_*",
    "src/schema/formats": f"{REGISTRY} packaging.toolchains",
    "src/sim": "sim.*",
    "src/transactions": "*transactions* cluster.tls_cluster.*",
    "src/wire": f"{BROKER} cluster.handover* kafka.records.* kafka.refused_batches.* kafka.mirror_old_formats.*",
    "tests/cluster/workload": "cluster.* guest.* fault_run.* rolling_upgrade.*",
    "tests/interop/release": "cluster.released.* interop.compatibility.* postgres.release.* rolling_upgrade.*",
    "tests/soak": "fault_run.* postgres.maintenance.* rolling_upgrade.* soak_runner soak_selection",
    "tools/conda_install.py": "packaging.debian13 packaging.image",
}


def changed_files(commit):
    """Includes changes that are not committed, and both names of a moved file. Documents need no long test."""
    listings = (["diff", "--name-only", "--no-renames", "-z", commit, "--"], ["ls-files", "-zo", "--exclude-standard"])
    paths = set()
    for listing in listings:
        git = subprocess.run(["git", *listing], capture_output=True, text=True, check=False)
        if git.returncode:
            sys.exit(f"soak: cannot list the changes since '{commit}': {git.stderr.strip()}")
        paths.update(git.stdout.split("\0"))
    return {PurePosixPath(path) for path in paths if path and not path.endswith(".md")}


def patterns_of(path):
    """The patterns of the suites that belong to a file. Mutants are not among them."""
    top, folder = (*path.parts, "")[:2]
    if path.name.endswith(("_test.c", "_fuzz.c")) or path.is_relative_to("tests/mutants"):
        return []
    if top == "tests" and path.match("test_*.py"):
        return [f"{folder}.{path.stem.removeprefix('test_')}{ending}" for ending in ("", ".*")]
    if key := max(filter(str(path).startswith, SUITES_BY_FOLDER), key=len, default=None):
        return SUITES_BY_FOLDER[key].split()
    return [f"{folder}.*"] if top == "tests" else []


def mutant_belongs(patch, paths):
    """Whether the patch, a file in a folder that it patches, or the test that catches it has changed."""
    text = patch.read_text()
    folders = {PurePosixPath(name).parent for name in re.findall(r"^\+\+\+ b/(\S+)", text, re.M)}
    tests = [*re.findall(r"\$OX_TREE/(tests/[\w/.]+)", text), f"tests/mutants/{patch.name}"]
    tests += ["tests/sim"] if re.search(r"^Catch: .*oxsim", text, re.M) else []
    return any(path.parent in folders or any(map(path.is_relative_to, tests)) for path in paths)


def belonging(suites, paths):
    patterns = {pattern for path in paths for pattern in patterns_of(path)}
    patterns |= {f"mutants.{patch.stem}" for patch in TOP.glob("tests/mutants/*.patch") if mutant_belongs(patch, paths)}
    names = {name for pattern in patterns for name in fnmatch.filter((suite.name for suite in suites), pattern)}
    return [suite for suite in suites if suite.name in names]


def select(suites, commit):
    """Also names the folders that select nothing, so that a run that passes is not taken for a test of them."""
    paths = changed_files(commit)
    if not paths:
        sys.exit(f"soak: no file except documents has changed since '{commit}'; name the commit before your change")
    folders = sorted({path.parent for path in paths})
    if bare := [str(each) for each in folders if not belonging(suites, {p for p in paths if p.parent == each})]:
        print(f"No long suite belongs to the changes in: {', '.join(bare)}", file=sys.stderr)
    return belonging(suites, paths)
