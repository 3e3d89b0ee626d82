"""Runs the programs of serializers/, which give Confluent's clients nothing but the registry's address.

A request is a line of words between tabs. Its answer is a line, which is `refused STATUS` after an error of the
registry. A record has one field, which is an integer if its value is digits, and a string otherwise.

    connect URL                      starts a new client, whose caches are empty
    encode TYPE TOPIC FIELD VALUE    the record, in hexadecimal
    decode TYPE TOPIC FIELD HEX      the value
    level TYPE TOPIC LEVEL           sets the compatibility level, and reads it back
    delete TYPE TOPIC soft|permanent the number of deleted versions
"""

import subprocess
import sys
from pathlib import Path

import jvm
from programs import install
from toolchain import need

HERE = Path(__file__).with_name("serializers")
NO_CLOUD = ("AWS_EC2_METADATA_DISABLED=true", "METADATA_SERVER_DETECTION=none")  # Node's client loads cloud SDKs


def python():
    return [sys.executable, "-X", "utf8", HERE / "serializer.py"]


def node():
    need("node", "npm")
    pins = [HERE / "package.json", HERE / "package-lock.json"]
    folder = install(pins, ["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"])
    return ["env", *NO_CLOUD, f"NODE_PATH={folder / 'node_modules'}", "node", HERE / "serializer.js"]


def java():
    need("java", "javac", "mvn")
    return [*jvm.command("registry"), HERE / "Serializer.java"]


class Program(subprocess.Popen):
    def __init__(self, command):
        super().__init__(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8")

    def ask(self, *words):
        print(*words, sep="\t", file=self.stdin, flush=True)
        answer = self.stdout.readline()
        assert answer, f"the program has ended at {words}"
        return answer.strip()


class Application:
    """One client with one schema type."""

    def __init__(self, program, kind):
        self.program, self.kind = program, kind

    def connect(self, broker):
        assert self.program.ask("connect", broker.registry_url) == "ok"
        return self

    def ask(self, verb, topic, *words):
        return self.program.ask(verb, self.kind, topic, *words)

    def encode(self, topic, value, field="item"):
        answer = self.ask("encode", topic, field, value)
        assert not answer.startswith("refused"), answer
        return bytes.fromhex(answer)

    def decode(self, topic, record, field="item"):
        return self.ask("decode", topic, field, record.hex())


def schema_id(record):
    assert record[0] == 0
    return int.from_bytes(record[1:5], "big")
