"""The commands of docs/use/schema-registry.md, as a reader types them."""

import os
import re
import subprocess
import sys
from pathlib import Path

from binaries import BUILD

GUIDE = Path(__file__).parents[2] / "docs/use/schema-registry.md"
# The exit status of each block, and a part of its output.
EXPECTED = [(0, "Order"), (0, '{"item":"milk"}'), (1, "count"), (0, "id 2"), (0, "deleted")]


def test_the_guide_works(broker, tmp_path):
    path = f"{BUILD}:{Path(sys.executable).parent}:{os.environ['PATH']}"
    blocks = re.findall(r"```sh\n(.*?)```", GUIDE.read_text(), re.S)
    for block, (status, output) in zip(blocks, EXPECTED, strict=True):
        script = block.replace("http://localhost:8081", broker.registry_url).replace("localhost:9092", broker.bootstrap)
        command = ["env", f"PATH={path}", f"OXBOWCTL_URL={broker.web_url}", "sh", "-ec", f"exec 2>&1\n{script}"]
        done = subprocess.run(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True, timeout=120, check=False)
        print(done.stdout)
        assert done.returncode == status
        assert output in done.stdout
    assert broker.registry("GET", "/subjects/orders-value/versions").json() == [2]
