"""Enlarges a topic's node, as a long list of ledgers would."""

import struct
import zlib

MAGIC = b"\x47\x78"
ZOOKEEPER_BYTES = 1_000_000
ZLIB = 2


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number, data):
    return varint(number << 3 | 2) + varint(len(data)) + data


def padded_node(node, size):
    """Brings a node to that size with an unknown field in its first ledger."""
    if node.startswith(MAGIC):
        node = node[6 + node[5] :]
    first, rest = node[2 : 2 + node[1]], node[2 + node[1] :]
    node = field(1, first + field(15, bytes(size - len(node) - 6))) + rest
    if size > ZOOKEEPER_BYTES:
        header = bytes([1 << 3, ZLIB, 2 << 3]) + varint(len(node))
        node = MAGIC + struct.pack(">I", len(header)) + header + zlib.compress(node)
    return node


def pad(zookeeper, path, size):
    with zookeeper.client() as nodes:
        nodes.set(path, padded_node(nodes.get(path)[0], size))
