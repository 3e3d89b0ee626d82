"""oxbow-bench speaks Kafka's protocol."""

import json
import os
import subprocess

from binaries import BUILD


def test_drain_reads_what_publish_wrote(server):
    def bench(options):
        command = [
            BUILD / "oxbow-bench",
            *options.split(),
            "--service-url",
            f"kafka://{server.bootstrap}",
            "-o",
            "json",
        ]
        return json.loads(
            subprocess.check_output(command, timeout=120, env=os.environ | {"LSAN_OPTIONS": "exitcode=0"})
        )

    published = bench("publish --topics 2 --rate 200 --batch 10 --compression lz4 --warmup 0 --duration 500ms")
    assert published["done"] == published["sent"] > 0
    each = published["done"] // 2
    assert bench(f"drain --topics 2 --messages {each}")["done"] == 2 * each
