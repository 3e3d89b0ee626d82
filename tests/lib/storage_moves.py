"""The steps of a move from one storage to another, with oxbowctl."""

from records import DEADLINE
from waiting import wait_for


def clusters(broker, *words, status=0):
    done = broker.ctl("bookie-clusters", *words, status=status)
    return done.output if status else done.stdout


def register(broker, name, uri, status=0):
    return clusters(broker, "register", name, "--metadata-service-uri", uri, status=status)


def move(broker, target):
    clusters(broker, "switch", target, "--wait")
    clusters(broker, "move-data", target, "--wait")
    clusters(broker, "verify", target)


def safe(broker, name):
    return broker.rest("GET", f"bookie-clusters/safe-to-release/{name}").json()


def release(broker, name):
    """Deletes the copies that were left behind, and waits until nothing is."""
    clusters(broker, "cleanup", "--force", "--src-cluster", name)
    wait_for(lambda: safe(broker, name)["safe"], f"{name} is safe to release: {safe(broker, name)}", 30)


def empty(broker, name):
    clusters(broker, "cleanup", "--force")
    wait_for(lambda: safe(broker, name)["safe"], f"{name} empty", DEADLINE, 0.1)
