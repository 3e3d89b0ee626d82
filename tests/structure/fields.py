#!/usr/bin/env python3
"""Every field of a request and every query parameter of Pulsar's routes is read, or fields.json says why it is not.

Names such as timeout_ms occur in many structs, so the compiler finds the uses: it checks the handlers against copies of
the codecs' headers in which every member is deprecated.
"""

import fnmatch
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

import tree

BUILD = Path(sys.argv[1]).resolve()
TABLE = json.loads(Path(__file__).with_suffix(".json").read_text())
HEADERS = {
    "gen/kafka_messages.h": BUILD / "generated",
    "proto/pulsar_api.pb-c.h": BUILD / "generated",
    "wire/pulsar_command.h": tree.SRC,
}
STRUCT = re.compile(r"^struct +(\w+)\s*\{(.*?)^\};", re.M | re.S)
MEMBER = re.compile(r"(\w+)(?=[,;])")
# Most of a mirror, and the relay of a transfer, send requests instead of serving them.
SERVERS = re.compile(r"kafka/(?!mirror/(?!api/))|pulsar/(?!transfer/(?!receive))")
HANDLES = re.compile(r"const struct oxk_\w+_request|const Oxpb__Command|struct ox_command_")
# SEND, ACK and FLOW have decoders of their own, whose names differ from the protocol's.
OWN_NAMES = {
    "txn_most": "txnid_most_bits",
    "txn_least": "txnid_least_bits",
    "permits": "message_permits",
    "is_cumulative": "ack_type",
    "id_count": "message_id",
    "is_marker": "marker",
    "ox_message_id": "MessageIdData",
    "ox_command_send": "CommandSend",
    "ox_command_ack": "CommandAck",
    "ox_command_flow": "CommandFlow",
}


def header(name):
    return tree.COMMENT.sub("", (HEADERS[name] / name).read_text())


def field_name(struct, member):
    if struct in OWN_NAMES:
        return f"{OWN_NAMES[struct]}.{OWN_NAMES.get(member, member)}"
    return f"{re.sub('^(oxk_|Oxpb__)', '', struct)}.{member.removeprefix('n_')}"


def request_fields(*further_structs):
    """The C type of each field, by its name."""
    structs = {name: body for file in HEADERS for name, body in STRUCT.findall(header(file))}
    commands = json.loads((tree.TOP / "spec/pulsar_commands.json").read_text())["commands"]
    proto = (tree.TOP / "spec/proto/pulsar_api.proto").read_text().partition("message BaseCommand")[2]
    types = {number: name for name, number in re.findall(r"optional (\w+) \w+ = (\d+)", proto)}
    pending = [f"Oxpb__{types[number]}" for name, number in re.findall(r"(\w+) = (\d+)", proto) if name in commands]
    pending += [name for name in structs if re.fullmatch(r"oxk_\w+_request", name)]
    pending += further_structs
    fields = {}
    while pending:
        struct = pending.pop()
        for kind, member in re.findall(r"(\w+)[ *]+(\w+);", structs.pop(struct, "")):
            pending.append(kind)
            if not re.match(r"n_|has_|base$", member):
                fields[field_name(struct, member)] = kind
    return fields


def deprecate(struct):
    body = MEMBER.sub(lambda m: f'{m[1]} __attribute__((deprecated("@{field_name(struct[1], m[1])}")))', struct[2])
    return f"struct {struct[1]} {{{body}}};"


def fields_read_by(unit, folder):
    compiler, *options = shlex.split(unit["command"].partition(" -o ")[0])
    options = [option for option in options if not option.startswith(("-W", "-O"))]
    command = [compiler, f"-I{folder}", *options, "-fsyntax-only", unit["file"]]
    said = subprocess.run(command, capture_output=True, text=True, check=True, env=os.environ | {"LC_ALL": "C"}).stderr
    lines = Path(unit["file"]).read_text().splitlines()
    for file, line, member, field in re.findall(r"^(\S+):(\d+):\d+: warning: '(\w+)'.*@([\w.]+)", said, re.M):
        text = lines[int(line) - 1] if file == unit["file"] else ""
        if not re.search(rf"(\w\.|->){member} = ", text) or text.count(member) > text.count(f"{member} = "):
            yield field


def fields_read():
    handlers = {
        str(tree.SRC / path)
        for path in tree.files(".c")
        if SERVERS.match(str(path)) and not tree.is_test(path) and HANDLES.search(tree.text(path))
    }
    units = {unit["file"]: unit for unit in json.loads((BUILD / "compile_commands.json").read_text())}
    with tempfile.TemporaryDirectory() as folder:
        for name in HEADERS:
            Path(folder, name).parent.mkdir(exist_ok=True)
            Path(folder, name).write_text(STRUCT.sub(deprecate, header(name)))
        return {field for file in handlers for field in fields_read_by(units[file], folder)}


def unexplained(section, names, problem):
    """Compares the names with a section of the table, which maps each reason to patterns."""
    left = set(names)
    for pattern in (pattern for patterns in TABLE[section].values() for pattern in patterns.split()):
        if not (matches := fnmatch.filter(names, pattern)):
            yield f'fields.json: {pattern} does not belong under "{section}" any more'
        left -= set(matches)
    yield from (f"{name}: {problem}" for name in sorted(left))


def parameters_not_read():
    for name, users in TABLE["parameters"].items():
        for file in users.get("read", "").split():
            if not re.search(rf'admin_query\w*\([^()]*"{name}"', tree.code(f"admin/{file}")):
                yield f"src/admin/{file} does not read the query parameter {name}"
        if not users.get("read") and not users.get("unread"):
            yield f"the query parameter {name} needs a file that reads it, or a reason"


def main():
    fields = request_fields("Oxpb__MessageMetadata", "Oxpb__SingleMessageMetadata")
    unsigned = [name for name, kind in fields.items() if kind.startswith("uint")]
    findings = [
        *unexplained("unread", set(request_fields()) - fields_read(), "no handler reads it"),
        *unexplained("unsigned", unsigned, "Java can send a negative value; say what that means"),
        *parameters_not_read(),
    ]
    tree.report(findings, "what a request says takes effect, warns, or is harmless for a reason in fields.json")


main()
