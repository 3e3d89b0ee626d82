"""The commands of docs/move/geo-replication.md, on free ports."""

import os
import re
import subprocess
from pathlib import Path

import pytest
from binaries import BUILD
from ports import free_port

GUIDE = Path(__file__).parents[2] / "docs/move/geo-replication.md"
# A reader takes a moment between two blocks.
PRELUDE = """trap 'kill -9 $(jobs -p)' EXIT
up() { for n in $(seq 90); do east brokers health && west brokers health && break; sleep 1; done >&2; }
"""


@pytest.mark.soak
def test_the_guide_leads_through_a_failover(tmp_path):
    blocks = re.findall(r"```sh\n(.*?)```", GUIDE.read_text(), re.S)
    script = "".join(block + ("up\n" if "oxbowd" in block else "sleep 3\n") for block in blocks)
    defaults = "--set webServicePort=8080 --set brokerServicePort=6650 --set kafkaServicePort=9092"
    ports = {port: str(free_port()) for port in ("8080", "8180", "6650", "6660", "9092", "9192")}
    script = re.sub("|".join(ports), lambda m: ports[m[0]], script.replace("--data east", f"--data east {defaults}"))
    env = os.environ | {"PATH": f"{BUILD}:{os.environ['PATH']}"}
    output = subprocess.check_output(["bash", "-ec", PRELUDE + script], cwd=tmp_path, env=env, text=True)
    orders = [int(number) for number in re.findall(r"^order (\d+)$", output, re.M)]
    assert 1 < orders[6] <= 7 and orders == [*range(1, 7), *range(orders[6], 11)]
    assert "replicationBacklog" in output
