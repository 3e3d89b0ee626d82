"""The rules for Kerberos principals give the results of Kafka's KerberosShortNamer. The default realm is CORP."""

import itertools
import subprocess
from pathlib import Path

import jvm
from binaries import BUILD
from toolchain import need

# The rules, a principal, and its user.
CASES = [
    ("DEFAULT", "alice@CORP", "alice"),
    ("DEFAULT", "App/host.example.com@CORP", "App"),
    ("DEFAULT", "alice@OTHER", "refused"),
    ("DEFAULT", "alice@corp", "refused"),
    ("DEFAULT", "a/b/c@CORP", "refused"),
    ("DEFAULT", "a@b@CORP", "refused"),
    ("RULE:[1:$1]", "alice@OTHER", "alice"),
    ("RULE:[1:$1]", "alice/h@CORP", "refused"),
    ("RULE:[2:$2.$1.$0]", "a/h@R", "h.a.R"),
    ("RULE:[2:$01x]", "a/h@R", "ax"),
    ("RULE:[3:$3],RULE:[0:$0],DEFAULT", "a/h@CORP", "a"),
    (r"RULE:[1:$1@$0](.*@AD\.COM)s/@.*//,DEFAULT", "bob@AD.COM", "bob"),
    (r"RULE:[1:$1@$0](.*@AD\.COM)s/@.*//,DEFAULT", "bob@ADxCOM", "refused"),
    (r"RULE:[1:$1@$0](.*@AD\.COM)s/@.*// , DEFAULT", "bob@CORP", "bob"),
    ("RULE:[1:$1@$0](.*@CORP),DEFAULT", "bob@CORP", "refused"),
    ("RULE:[2:$1/$2],DEFAULT", "a/h@CORP", "refused"),
    ("RULE:[1:$1](ali),RULE:[1:x]", "alice@CORP", "x"),
    ("RULE:[1:$1](a|alice)", "alice@CORP", "alice"),
    ("RULE:[1:$1](),DEFAULT", "alice@CORP", "alice"),
    ("RULE:[1:$1]s/a/o/", "banana@R", "bonana"),
    ("RULE:[1:$1]s/a/o/g", "banana@R", "bonono"),
    ("RULE:[1:$1]s/z/o/g", "banana@R", "banana"),
    ("RULE:[1:$1]s/.*/svc/", "banana@R", "svc"),
    ("RULE:[1:$1]s/.*/svc/g", "banana@R", "svcsvc"),
    ("RULE:[1:$1]s//-/g", "äb@R", "-ä-b-"),
    ("RULE:[1:$1]s/(.)(.*)/$2$1$0/", "abc@R", "bcaabc"),
    ("RULE:[1:$1]s/(?<first>.).*/${first}/", "abc@R", "a"),
    ("RULE:[1:$1]s/(a)/$11/", "abc@R", "a1bc"),
    (r"RULE:[1:$1]s/a/\$/", "abc@R", "$bc"),
    (r"RULE:[1:$1](.*\$)s/\$$//L", "HOST$@R", "host"),
    ("RULE:[1:$1]/L", "Alice@R", "alice"),
    ("RULE:[1:$1]L", "ÄLICE@R", "älice"),
    ("RULE:[1:$1]/U", "straße@R", "STRASSE"),
    ("RULE:[1:$1]/", "Alice@R", "Alice"),
    ("RULE:[2:$1](App.*)s/App-(.*)/$1/g/L", "App-One/h@R", "one"),
    ("RULE:[2:$1](ABC.*)s/ABC/xyz/gU", "ABCabcABC/h@R", "XYZABCXYZ"),
    ("RULE:[2:$1@$0](.*@CORP)s/@.*///L", "App/h@CORP", "app"),
    ("default", "a@CORP", "invalid"),
    ("DEFAULT/L", "a@CORP", "invalid"),
    ("DEFAULT,", "a@CORP", "invalid"),
    ("DEFAULT DEFAULT", "a@CORP", "invalid"),
    ("RULE:[:$1]", "a@CORP", "invalid"),
    ("RULE:[1:$1", "a@CORP", "invalid"),
    ("RULE:[1:$1]((a|b)c)", "ac@CORP", "invalid"),
    ("RULE:[1:$1](a{1,2})", "a@CORP", "invalid"),
    ("RULE:[1:$1](*)", "a@CORP", "invalid"),
    ("RULE:[1:$1]s/a/b", "a@CORP", "invalid"),
    (r"RULE:[2:$1/$2]s/\/.*//", "a/h@CORP", "invalid"),
    ("RULE:[1:$1]/LU", "a@CORP", "invalid"),
    ("RULE:[1:$1]/l", "a@CORP", "invalid"),
    ("RULE:[1:$1]/g", "a@CORP", "invalid"),
]
# Oxbow is stricter: the rules, a principal, Kafka's result and Oxbow's.
STRICTER = [
    ("RULE:[1:$2]", "a@CORP", "refused", "invalid"),
    ("RULE:[1:$]", "a@CORP", "refused", "invalid"),
    ("RULE:[1:$1]s/(a)/$2/", "a@CORP", "refused", "invalid"),
    ("RULE:[1:$1]s/a/\\/", "a@CORP", "refused", "invalid"),
    ("RULE:[1:$1]([a-z&&[^b]])", "a@CORP", "a", "invalid"),
    ("RULE:[1:$1]s/a//", "a@CORP", "", "refused"),
    ("DEFAULT", "a\\/b@CORP", "a\\", "refused"),
]
OXBOW = [BUILD / "tests/kafka_short_names"]


def outcomes(command, rows):
    lines = "".join(f"{rules}\t{principal}\n" for rules, principal, *_ in rows)
    printed = subprocess.run(command, input=lines, capture_output=True, check=True, encoding="utf-8").stdout
    return [(*row[:2], outcome) for row, outcome in zip(rows, printed.splitlines(), strict=True)]


def test_oxbow_gives_the_results_of_the_table():
    assert outcomes(OXBOW, CASES + STRICTER) == CASES + [(*row[:2], row[3]) for row in STRICTER]


def test_kafka_gives_them_too():
    """Both also agree on each of the table's rules with each of its principals."""
    need("java", "mvn")
    java = ["java", *jvm.QUICK_START, "-cp", jvm.classpath("kafka"), Path(__file__).with_name("ShortNames.java")]
    pairs = sorted(set(itertools.product((row[0] for row in CASES), (row[1] for row in CASES))))
    expected = CASES + [row[:3] for row in STRICTER] + outcomes(OXBOW, pairs)
    assert outcomes(java, expected) == expected
