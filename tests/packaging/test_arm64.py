"""A cross-build for arm64, under qemu-user. The emulator keeps the host's memory ordering, which is stronger."""

import json
import os
import platform
import subprocess
from pathlib import Path

import pytest
import records
import roots
from oxbowd import SMALL, Broker, end
from ports import free_port
from rest import JSON, request
from toolchain import need

SYSROOT, BUILD = Path.cwd() / "sysroot", Path.cwd() / "build"
PRELOADED = Path.cwd() / "emulated.so"
# Bytes above 127 are negative as x86-64's char, and positive as arm64's.
KEY, VALUE = "größe".encode(), bytes(range(256)) * 300
SCHEMA = {"schemaType": "PROTOBUF", "schema": 'message M { optional string s = 1 [default = "größe"]; }'}

pytestmark = pytest.mark.skipif(platform.machine() != "x86_64", reason="the cross-build starts from x86-64")


class Emulated(Broker):
    build, ready_seconds, http_seconds = BUILD, 300, 300

    def __init__(self, folder, page_bytes):
        super().__init__(folder)
        self.page_bytes = page_bytes

    def command(self, *settings):
        variables = f"LD_PRELOAD={PRELOADED},OX_TEST_PAGE_BYTES={self.page_bytes}"
        return ["qemu-aarch64", "-cpu", "neoverse-n1", "-L", SYSROOT, "-E", variables, *super().command(*settings)]


@pytest.fixture(scope="module", autouse=True)
def cross_build(private_mounts):
    need("clang-22", "ld.lld-22", "qemu-aarch64")
    roots.sysroot(SYSROOT, "arm64")
    options = ["--toolchain", roots.TOP / "cmake/arm64.cmake", f"-DCMAKE_SYSROOT={SYSROOT}", "-DOX_WERROR=ON"]
    subprocess.run(["cmake", "--preset=release-tests", "-B", BUILD, *options], cwd=roots.TOP, check=True)
    subprocess.run(["cmake", "--build", BUILD], check=True)
    source = Path(__file__).with_name("emulated.c")
    compiler = ["clang-22", "--target=aarch64-linux-gnu", f"--sysroot={SYSROOT}", "-fuse-ld=lld"]
    subprocess.run([*compiler, "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", PRELOADED, source], check=True)


def test_unit_tests():
    options = ["--output-on-failure", "--no-tests=error", f"-j{len(os.sched_getaffinity(0))}"]
    environment = os.environ | {"QEMU_SET_ENV": f"LD_PRELOAD={PRELOADED}", "OX_TEST_SMALL_MAPS": "1"}
    subprocess.run(["ctest", "--test-dir", BUILD, "-L", "unit", *options], env=environment, check=True)


def add_and_read_all(broker, count):
    """Starts the broker for the `count`th time on its directory. All that any start has stored must be there."""
    port = free_port()
    broker.start(*SMALL, f"schemaRegistryPort={port}")
    for codec in records.CODECS:
        records.write(broker.bootstrap, "kafka", [{"key": KEY, "value": VALUE}], compression_type=codec)
    stored = [(message.key(), message.value()) for message in records.read(broker.bootstrap, "kafka")]
    assert stored == [(KEY, VALUE)] * len(records.CODECS) * count
    path = "subjects/kafka-value/versions" if count == 1 else "subjects/kafka-value"  # registers it, or looks it up
    answer = request("POST", f"http://127.0.0.1:{port}/{path}", json.dumps(SCHEMA), JSON, timeout=broker.http_seconds)
    assert answer.ok().json()["id"] == 1
    if count == 1:
        broker.must("PUT", "persistent/public/default/gr%C3%B6%C3%9Fe")
        broker.must("PUT", "persistent/public/default/gr%C3%B6%C3%9Fe/subscription/kept")
    broker.ctl("produce", "größe", "-m", "größe")
    assert broker.ctl("consume", "größe").stdout.split() == ["größe"] * count


@pytest.mark.parametrize("page_bytes", [4096, 65536])
@pytest.mark.parametrize("creator", ["x86-64", "arm64"])
def test_a_data_directory_moves_between_the_processors(tmp_path, creator, page_bytes):
    """The second broker replays the journal of the first, which was killed. The first then opens a closed store."""
    with Broker(tmp_path) as native, Emulated(tmp_path, page_bytes) as emulated:
        first, second = (native, emulated) if creator == "x86-64" else (emulated, native)
        for count, (broker, finish) in enumerate([(first, Broker.kill), (second, end), (first, end)], 1):
            add_and_read_all(broker, count)
            finish(broker)
    lmdb_page_bytes = int.from_bytes((native.data / "metadata/data.mdb").read_bytes()[40:44], "little")
    assert lmdb_page_bytes == (min(page_bytes, 32768) if creator == "arm64" else 4096)
