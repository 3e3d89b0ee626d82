"""Runs each .proto file of a folder through Confluent's Java and Python clients, on Oxbow and on Confluent's mock.

It prints each failure, and exits with 1 if Oxbow has one. The mock's failures show what is the client's own fault.
"""

import argparse
import collections
import contextlib
import json
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parents[1] / folder) for folder in ("registry", "lib", "interop", "peers", "clients")]

import protobufs  # noqa: E402
from applications import Program, schema_id  # noqa: E402
from confluent_kafka.schema_registry import SchemaRegistryClient  # noqa: E402
from google.protobuf import descriptor_pb2, descriptor_pool  # noqa: E402
from registry import checked_registry, quoted  # noqa: E402

MODES = {"default": {}, "normalize": {"normalize.schemas": True}, "serialized": {"schema.format": "serialized"}}
BUILT_IN = ("google/protobuf/", "google/type/")  # Python's reader has them already, and cannot load them again
LOOK_UP = {"auto.register.schemas": False}


def strip_json_names(fields, types):
    """Generated code has a JSON name only where the file gives one."""
    for field in fields:
        first, *others = field.name.split("_")
        if field.json_name == first + "".join(word[:1].upper() + word[1:] for word in others):
            field.ClearField("json_name")
    for each in types:
        strip_json_names([*each.field, *each.extension], each.nested_type)


def compile_folder(protoc, folder, target):
    """Writes a set of descriptors. Returns for each file its first message, and the last nested one of each scope."""
    names = sorted(str(path.relative_to(folder)) for path in folder.rglob("*.proto"))
    subprocess.run([*shlex.split(protoc), f"-I{folder}", "--include_imports", f"-o{target}", *names], check=True)
    files, pool = descriptor_pb2.FileDescriptorSet.FromString(target.read_bytes()), descriptor_pool.DescriptorPool()
    chosen = {}
    for file in files.file:
        strip_json_names(file.extension, file.message_type)
        pool.Add(file)
        if file.name in names and file.message_type and not file.name.startswith(BUILT_IN):
            last = {path[:-1]: name for name, path in protobufs.descriptor_indexes(file.message_type).items()}
            local = (last | {(): file.message_type[0].name}).values()
            chosen[file.name] = [pool.FindMessageTypeByName(f"{file.package}.{name}".lstrip(".")) for name in local]
    target.write_bytes(files.SerializeToString())
    return chosen


class Comparison:
    def __init__(self, program, files, mode):
        self.program, self.files, self.mode = program, files, mode
        self.normalizes = mode == "normalize"
        self.failures = 0

    def java(self, *words):
        answer = json.loads(self.program.ask(*words))
        assert not isinstance(answer, str), answer
        return answer

    def connect(self, url, config):
        self.java("connect", url, json.dumps(MODES[self.mode] | config))
        self.config = {"normalize.schemas": self.normalizes} | config
        self.writer, self.reader = (None if "mock:" in url else SchemaRegistryClient({"url": url}) for _ in range(2))

    @contextlib.contextmanager
    def oxbow(self, config):
        with tempfile.TemporaryDirectory() as folder, checked_registry(Path(folder)) as broker:
            self.connect(broker.start().registry_url, config)
            yield broker

    def write(self, language, topic, kind):
        if language == "python":
            return protobufs.write(self.writer, topic, kind, self.config)
        return bytes.fromhex(self.java("write", topic, kind.full_name)[0])

    def check(self, topic, kind, record):
        """Python's reader takes the type from its caller, so the descriptor's indexes are checked here."""
        assert self.java("read", topic, record.hex()) == [kind.full_name], f"Java misreads {kind.full_name}"
        if self.reader:
            protobufs.read(self.reader, topic, kind, record)
            file = protobufs.decoded(
                self.reader.get_schema(schema_id(record), f"{topic}-value", "serialized").schema_str
            )
            indexes = protobufs.descriptor_indexes(file.message_type)[kind.full_name.removeprefix(f"{file.package}.")]
            assert indexes == protobufs.record_indexes(record), f"the descriptor misnames {kind.full_name}"

    def send(self, language, topic, kinds):
        records = [self.write(language, topic, kind) for kind in kinds]
        for kind, record in zip(kinds, records, strict=True):
            self.check(topic, kind, record)
        return records[-1]

    def forward(self, topic, kind, record):
        copy = self.java("forward", topic, record.hex(), f"{topic}.copy")[0]
        self.check(f"{topic}.copy", kind, bytes.fromhex(copy))

    def each(self, title, action, names=None, may_refuse=False):
        """Returns the action's result for each file on which it succeeds."""
        results, counts = {}, collections.Counter()
        for name in self.files if names is None else names:
            try:
                results[name] = action(name, name.replace("/", "."), self.files[name])
                counts["ok"] += 1
            except Exception as error:
                outcome = "refused for its indexes" if may_refuse and "indexes count maps" in str(error) else "failed"
                counts[outcome] += 1
                print(f"  {name}: {outcome}: {str(error)[:300]!r}")
        self.failures += counts["failed"] if self.reader else 0
        print(f"{self.mode}, {'Oxbow' if self.reader else 'mock'}, {title}: {dict(counts)}", flush=True)
        return results

    def find_again(self, title, language, ids, may_refuse=False):
        def find(name, topic, kinds):
            assert schema_id(self.send(language, topic, kinds[-1:])) == ids[name], "it gets another id"

        self.each(title, find, ids, may_refuse)

    def produce(self, language):
        return self.each(f"{language} writes", lambda _, topic, kinds: self.send(language, topic, kinds))

    def forward_all(self, records):
        self.each("Java forwards", lambda name, topic, kinds: self.forward(topic, kinds[-1], records[name]), records)

    def run_fresh(self, language):
        with self.oxbow({}) as broker:
            records = self.produce(language)
            self.forward_all(records)
            if self.mode != "serialized":  # Java's look-up ignores that setting
                self.connect(broker.registry_url, LOOK_UP)
                self.find_again(f"{language} looks up", language, {n: schema_id(r) for n, r in records.items()})

    def run_moved(self, language):
        """The mock stores the schemas, Oxbow imports them, and the producer must get its old ids."""
        self.connect("mock://", {})
        if language == "java":
            ids = {name: schema_id(record) for name, record in self.produce(language).items()}
        else:
            ids = self.each("python writes", lambda n, t, _: self.java("upload", f"{t}-value", n, self.normalizes))
        rows = self.java("dump")
        with self.oxbow(LOOK_UP) as broker:
            for row in rows:
                broker.registry("POST", f"/oxbow/import/{quoted(row['subject'])}", row).ok()
            self.find_again(f"{language} moves over", language, ids, self.normalizes and language == "python")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("class_path", help="Confluent's Protobuf serializer and its dependencies")
    parser.add_argument("folder", type=Path, help="the root of the files and of their imports")
    parser.add_argument("--protoc", default="protoc", help="the command of Protobuf's compiler")
    parser.add_argument("--mode", action="append", choices=MODES, help="the serializers' settings; by default, all")
    options, failures = parser.parse_args(), 0
    with tempfile.NamedTemporaryFile() as descriptors:
        files = compile_folder(options.protoc, options.folder, Path(descriptors.name))
        java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", options.class_path]
        with Program([*java, HERE / "Judge.java", descriptors.name]) as program:
            for mode in options.mode or MODES:
                comparison = Comparison(program, files, mode)
                for language in ("java",) if mode == "serialized" else ("java", "python"):
                    comparison.run_fresh(language)
                    if mode != "serialized":
                        comparison.run_moved(language)
                failures += comparison.failures
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
