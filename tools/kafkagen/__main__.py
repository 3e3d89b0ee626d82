"""The command line: PYTHONPATH=tools python3 -m kafkagen SCHEMAS [OUTPUT] [--previous FOLDER]."""

import argparse
import sys
from pathlib import Path

from . import emit, evolution, rules
from .model import SchemaError
from .parse import load


def main() -> None:
    parser = argparse.ArgumentParser(prog="kafkagen", description="Checks Kafka message schemas and generates C.")
    parser.add_argument("schemas", type=Path, help="the folder of schema files")
    parser.add_argument("output", type=Path, nargs="?", help="where to write kafka_messages.h and kafka_messages.c")
    parser.add_argument("--previous", type=Path, help="a folder of released schemas to stay compatible with")
    arguments = parser.parse_args()
    try:
        messages = load(arguments.schemas)
        rules.check(messages)
        if arguments.previous:
            evolution.check(load(arguments.previous), messages)
        if arguments.output:
            (arguments.output / "kafka_messages.h").write_text("\n".join(emit.header(messages)) + "\n")
            (arguments.output / "kafka_messages.c").write_text("\n".join(emit.source(messages)) + "\n")
    except (SchemaError, OSError) as error:
        sys.exit(f"kafkagen: {error}")


if __name__ == "__main__":
    main()
