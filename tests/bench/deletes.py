"""Publish p99 at 2,000 messages/s in the 5 s after topics are deleted, beside the p99 before.

Ends with status 1 if the median ratio is above its limit. OX_BUILD names the build directory.
"""

import argparse
import os
import pathlib
import statistics
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "interop"))
from binaries import BUILD
from moves import SEGMENT, finish, load
from oxbowd import Broker
from report import Report
from waiting import wait_for

TOPICS = 4
RATIO_MAX = 3


def stored_gb(broker: Broker) -> float:
    try:
        return sum(file.stat().st_size for file in pathlib.Path(broker.data, "store").iterdir()) / 1e9
    except FileNotFoundError:  # renamed meanwhile
        return stored_gb(broker)


def measure(broker: Broker, gigabytes: float) -> float:
    paths = [f"persistent/public/default/old-{i}" for i in range(TOPICS)]
    for path in paths:
        assert broker.rest("PUT", f"{path}/subscription/s").status == 204
    while stored_gb(broker) < gigabytes:
        finish(load(broker, 0, 0.3, topic="persistent://public/default/old", topics=TOPICS, size="64k", window=50))
    os.sync()
    finish(load(broker, 2000, 3))
    before = float(finish(load(broker, 2000, 5))["latencyUs"]["p99"])
    publisher = load(broker, 2000, 5)
    time.sleep(0.4)  # its warm-up
    for path in paths:
        assert broker.rest("DELETE", f"{path}?force=true").status == 204
    after = float(finish(publisher)["latencyUs"]["p99"])
    began = time.monotonic()
    wait_for(lambda: stored_gb(broker) < 0.5, "the space is released", 120, 0.1)
    print(f"p99 {before:.0f} us before, {after:.0f} us after; space back after {time.monotonic() - began:.1f} s idle")
    return after / before


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--folder", help="where the data directory is created (default: the temporary directory)")
    parser.add_argument("--gb", type=float, default=3, help="gigabytes to delete")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    os.environ["OX_BUILD"] = str(BUILD)
    ratios = []
    for _ in range(args.rounds):
        with tempfile.TemporaryDirectory(prefix="oxbow-deletes-", dir=args.folder) as folder, Broker(folder) as broker:
            ratios.append(measure(broker.start(SEGMENT), args.gb))
    report = Report()
    report.line("publish p99 after the deletes, times that before", statistics.median(ratios), "", RATIO_MAX)
    return 1 if report.missed else 0


if __name__ == "__main__":
    sys.exit(main())
