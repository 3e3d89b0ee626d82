"""Tokens of the types that identity providers issue, signed here without the product."""

import hmac
import json
import subprocess

import pytest
from binaries import oxbowctl
from oxbowd import SMALL
from secured import Caller, encode, settings

KEY = b"k" * 64


def signed_part(algorithm, kind):
    return ".".join(encode(json.dumps(part).encode()) for part in ({"alg": algorithm, "typ": kind}, {"sub": "ann"}))


def test_access_tokens_log_in(new_broker, tmp_path):
    (tmp_path / "key").write_bytes(KEY)
    broker = new_broker.start(*SMALL, *settings(tokenSecretKey=tmp_path / "key"))

    def caller(kind, bits=256, key=KEY):
        text = signed_part(f"HS{bits}", kind)
        return Caller(broker, f"{text}.{encode(hmac.digest(key, text.encode(), f'sha{bits}'))}")

    for kind, bits in (("at+jwt", 256), ("application/AT+JWT", 384), ("JWT", 512)):
        caller(kind, bits).connect().close()
        assert caller(kind, bits).must("GET", "auth/whoami").json()["role"] == "ann"
    assert "signature is not valid" in caller("at+jwt", key=b"another key").refusal()
    assert "neither JWT nor at+jwt" in caller("logout+jwt").refusal()


@pytest.mark.parametrize("bits", [256, 384, 512])
def test_access_tokens_with_an_rsa_signature(tmp_path, bits):
    key, public = tmp_path / "key", tmp_path / "public"
    oxbowctl("tokens", "create-key-pair", "--output-private-key", key, "--output-public-key", public)
    text = signed_part(f"RS{bits}", "at+jwt")
    command = ["openssl", "dgst", f"-sha{bits}", "-keyform", "DER", "-sign", key]
    signature = encode(subprocess.check_output(command, input=text.encode()))
    assert '"ann"' in oxbowctl("tokens", "validate", "--public-key", public, f"{text}.{signature}").stdout
    other = signed_part(f"RS{bits}", "JWT")
    refused = oxbowctl("tokens", "validate", "--public-key", public, f"{other}.{signature}", status=None)
    assert "signature is not valid" in refused.stderr
