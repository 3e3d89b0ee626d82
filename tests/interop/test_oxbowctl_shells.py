"""The order of oxbowctl's help, and its completion in interactive shells."""

import os
import pty
import re
import select
import socket
import subprocess
from urllib.parse import quote

import pytest
from binaries import BUILD, oxbowctl
from oxbowd import SMALL, checked_broker
from secured import Caller, settings, token
from toolchain import need

SCRIPTS = BUILD.absolute() / "completion"
ODD = "a b'c\"d$(touch ran)`touch ran`;*!x\\e:f=g&é"
# How to start each shell, and the line that loads the completion.
SHELLS = {
    "bash": (["--norc"], f"source {SCRIPTS}/oxbowctl.bash"),
    "zsh": (["-f"], f"bindkey -e; fpath+={SCRIPTS}; autoload compinit; compinit -uD"),
    "fish": (["-NP"], f"set fish_autosuggestion_enabled 0; source {SCRIPTS}/oxbowctl.fish"),
}


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with checked_broker(tmp_path_factory.mktemp("shells")) as broker:
        root = Caller(broker.start(*SMALL, *settings()), token("root"))
        root.must("PUT", "persistent/public/default/orders/partitions", 2)
        root.must("PUT", f"persistent/public/default/{quote('odd $(touch ran)')}")
        commit = {"topic": "orders", "commits": [{"partition": 0, "offset": 0, "previous": -1}]}
        root.must("POST", "kafka/groups/billing/offsets", {"topic": "orders"})
        for group in ("billing", ODD, "bi\x1b[2J", "--execute", *(f"many{i:03}" for i in range(201))):
            root.must("POST", f"kafka/groups/{quote(group)}/offsets", commit)
        yield broker


class Terminal:
    def __init__(self, descriptor):
        self.descriptor = descriptor

    def enter(self, keys):
        """Returns what the command prints between << and >>."""
        os.write(self.descriptor, f"{keys}; printf 'do%s\\n' ne\n".encode())
        screen = b""
        while b"done\r" not in screen:
            assert select.select([self.descriptor], [], [], 120)[0], screen
            screen += os.read(self.descriptor, 65536)
        return re.findall(r"^<<(.*)>>\r", screen.decode(errors="replace"), re.M)

    def complete(self, words):
        """The last argument that the program would get after a tab."""
        return self.enter(f"oxbowctl {words}\t\x01printf '\\n<<%s>>\\n' \x05")[-1]


@pytest.fixture(params=SHELLS)
def terminal(request, tmp_path):
    need(request.param)
    options, setup = SHELLS[request.param]
    (tmp_path / "root.jwt").write_text(token("root"))
    (tmp_path / ".local/share/fish/generated_completions").mkdir(parents=True)  # or fish would parse all man pages
    env = {"PATH": f"{BUILD.absolute()}:{os.environ['PATH']}", "HOME": tmp_path, "TERM": "vt100", "LANG": "C.UTF-8"}
    ours, theirs = pty.openpty()
    command = ["setsid", "--ctty", request.param, *options]
    with subprocess.Popen(
        command, stdin=theirs, stdout=theirs, stderr=theirs, cwd=tmp_path, env=env | {"T": token("root")}
    ) as shell:
        try:
            Terminal(ours).enter(setup)
            yield Terminal(ours)
        finally:
            shell.kill()
            os.close(ours)
            os.close(theirs)


def test_a_shell_completes_commands_and_names(broker, terminal, tmp_path):
    options = f"--request-timeout=60 --url {broker.web_url} --token-file ~/root.jwt"
    expected = {
        "consu": "consume",
        "topics set-reten": "set-retention",
        "consume orders --sin": "--since",
        "consume orders --from la": "latest",
        "--client-conf roo": "root.jwt",
        "consume -n 1 or": "orders",
        "produce od": "odd $(touch ran)",
        "topics stats persistent://public/d\tor": "persistent://public/default/orders",
        "consume orders --group bi": "billing",
        "consume orders --group=bi": "--group=billing",
    } | {f"groups describe {typed}": ODD for typed in ("a", "a\\ b", "'a b", '"a b')}
    assert {words: terminal.complete(f"{options} {words}") for words in expected} == expected
    assert terminal.complete(f"consume --request-timeout 60 --url='{broker.web_url}' --token \"$T\" or") == "orders"
    assert not (tmp_path / "ran").exists()


def test_all_pages_of_names_are_offered_except_unsafe_ones(broker):
    options = "--request-timeout", 60, "--url", broker.web_url, "--token", token("root")
    offered = oxbowctl("__complete", *options, "groups", "delete", "").stdout.split("\t\n")
    assert offered == [ODD, "billing", *(f"many{i:03}" for i in range(201)), ""]


def test_completion_gives_up_on_a_silent_broker():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        # A request's own timeout would print an error.
        assert not oxbowctl("__complete", "--url", url, "consume", "", status=1).output


def test_help_starts_with_the_everyday_commands():
    def sections(*words):
        found = re.findall(r"^(\w.*):\n((?:  .*\n)+)", oxbowctl(*words, "--help").stdout, re.M)
        return [(heading, re.findall(r"^  (.+?)  ", lines, re.M)) for heading, lines in found]

    heading, commands = sections()[0]
    assert heading == "Everyday commands" and {"topics create", "consume", "groups list"} < set(commands)
    for noun in ("topics", "namespaces", "topicPolicies", "brokers", "storage", "mirrors"):
        (heading, verbs), *rest = sections(noun)
        assert heading == "Everyday verbs" and len(verbs) <= 10 and len(rest) > 1
