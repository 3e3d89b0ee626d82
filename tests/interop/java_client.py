"""The scenarios for Pulsar's Java client in java/src/Scenarios.java, and that client's jars."""

import re
from pathlib import Path

from binaries import BUILD
from pulsar_admin import fetch_jars
from toolchain import need

PROJECT = Path(__file__).resolve().parent / "java"
SOURCE = PROJECT / "src/Scenarios.java"
NAMES = re.findall(r"^    public static void (\w+)\(\)", SOURCE.read_text(), re.M)


def client_jars():
    need("java", "mvn")
    return fetch_jars(BUILD / "java", PROJECT)
