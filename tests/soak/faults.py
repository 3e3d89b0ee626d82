"""Carries out a fault of the schedule, confirms that it has taken effect, and ends it."""

import contextlib
import signal
import time
from pathlib import Path

from exemptions import FAULT, STORE_FAULT
from postgres import Postgres
from testbed import Oxbow
from waiting import wait_for

LAG_SECONDS = 2


def find_targets(bed):
    """The servers by name, including the present leaders."""
    leader = bed.insist(bed.get, "brokers/leaderBroker")["brokerId"]
    leaders = {"broker-leader": next(broker for broker in bed.brokers if broker.address == leader)}
    return bed.servers | leaders | bed.aliases()


@contextlib.contextmanager
def killed(bed, server):
    bed.struck.add(server)
    status = server.kill().process.returncode
    # PostgreSQL's parent process exits by itself once its children are killed.
    assert status == -signal.SIGKILL or isinstance(server, Postgres), f"{server.directory.name} had already ended"
    yield
    bed.relaunch(server)
    bed.struck.remove(server)


@contextlib.contextmanager
def frozen(bed, server):
    bed.struck.add(server)
    status = Path(f"/proc/{server.freeze().process.pid}/status")
    wait_for(lambda: "State:\tT" in status.read_text(), f"the freeze of {server.directory.name}", 60)
    yield
    server.thaw()
    bed.struck.remove(server)


@contextlib.contextmanager
def partitioned(bed, network, server, side):
    hosts = network.hosts
    names = {"all": hosts, "clients": ["clients"]}.get(side) or [each.directory.name for each in bed.groups[side]]
    host = hosts[server.directory.name]
    others = [hosts[name] for name in names if name != host.name]
    for other in others:
        network.cut(host, other)
    assert not host.reaches(others[0]), f"{host.name} still reaches {others[0].name}"
    yield
    for other in others:
        network.mend(host, other)
    for other in others:
        if not network.cuts[host, other]:
            wait_for(lambda other=other: host.reaches(other), f"the way from {host.name} to {other.name}", 60)


@contextlib.contextmanager
def lagged(bed, primary):
    """After `bed.fall_back`, the primary confirms commits without its standbys, and is then killed for good."""
    for standby in bed.standbys:
        standby.catch_up(primary).pause_shipping()
    shipped = primary.revision()
    time.sleep(LAG_SECONDS)
    bed.lost_commits.append(wait_for(lambda: primary.revision() - shipped, "a commit that is not shipped", 60, 0.2))
    bed.struck.add(primary.kill())
    yield


@contextlib.contextmanager
def drained(bed, primary, broker):
    """Both are asked to stop. Only the broker starts again. Its session may run out before the promotion."""
    bed.struck |= {primary, broker}
    broker.process.terminate()
    primary.stop()
    yield
    status = broker.process.wait(120)
    gave_up = status == 1 and "the registration in the metadata store was lost" in broker.log().splitlines()[-1]
    assert status == 0 or gave_up, f"{broker.directory.name} has stopped with status {status}"
    bed.relaunch(broker)
    bed.struck.remove(broker)


@contextlib.contextmanager
def strike(bed, network, targets, fault):
    """A context during which the fault lasts."""
    server = targets[fault.target]
    if fault.kind == "partition":
        effect = partitioned(bed, network, server, fault.side)
    elif fault.kind == "drain":
        effect = drained(bed, server, targets[fault.side])
    else:
        effect = {"kill": killed, "freeze": frozen, "lag": lagged}[fault.kind](bed, server)
    with bed.exemptions.disturbing(FAULT if isinstance(server, Oxbow) else STORE_FAULT), effect:
        yield
