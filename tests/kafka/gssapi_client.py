"""A client's side of GSSAPI on MIT's library, for the forms of the exchange that Java and kcat do not use."""

import ctypes
import functools
from ctypes import byref, c_char_p, c_size_t, c_uint32, c_void_p
from pathlib import Path

MUTUAL, INTEGRITY = 2, 32
NO_LAYER = b"\1\0\0\0"


class Buffer(ctypes.Structure):
    _fields_ = (("length", c_size_t), ("value", c_void_p))

    @classmethod
    def of(cls, data: bytes) -> Buffer:
        buffer = cls(len(data), ctypes.cast(c_char_p(data), c_void_p))
        buffer.data = data
        return buffer

    def __bytes__(self) -> bytes:
        return ctypes.string_at(self.value, self.length) if self.length else b""


@functools.cache
def library() -> ctypes.CDLL:
    return ctypes.CDLL("libgssapi_krb5.so.2")


def call(function: str, *arguments: object) -> None:
    minor = c_uint32()
    major = getattr(library(), function)(byref(minor), *arguments)
    assert major in (0, 1), f"{function}: {major:#x} {minor.value:#x}"


class Initiator:
    """Logs in to `service`, a principal, with the tickets in a file."""

    def __init__(self, tickets: Path, service: str, mutual: bool = False) -> None:
        self.name, self.context, self.mutual = c_void_p(), c_void_p(), mutual
        call("gss_krb5_ccache_name", f"FILE:{tickets}".encode(), None)
        call("gss_import_name", byref(Buffer.of(service.encode())), None, byref(self.name))

    def step(self, token: bytes = b"") -> bytes:
        flags, given, output = INTEGRITY | MUTUAL * self.mutual, Buffer.of(token), Buffer()
        inputs = None, byref(self.context), self.name, None, flags, 0, None, byref(given)
        call("gss_init_sec_context", *inputs, None, byref(output), None, None)
        return bytes(output)

    def wrap(self, data: bytes) -> bytes:
        output = Buffer()
        call("gss_wrap", self.context, 0, 0, byref(Buffer.of(data)), None, byref(output))
        return bytes(output)

    def unwrap(self, token: bytes) -> bytes:
        output = Buffer()
        call("gss_unwrap", self.context, byref(Buffer.of(token)), byref(output), None, None)
        return bytes(output)
