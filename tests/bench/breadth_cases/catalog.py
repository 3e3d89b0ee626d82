"""All scenes, by name."""

from . import access, between, groups, guests, kafka_topics, messages, moves, pulsar_topics, records, schemas
from .scene import Scene

MODULES = kafka_topics, groups, records, pulsar_topics, messages, access, schemas, moves, guests
SCENES = {each.name: each for module in MODULES for each in vars(module).values() if isinstance(each, Scene)}
between.mark(SCENES)
