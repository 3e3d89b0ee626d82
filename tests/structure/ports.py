#!/usr/bin/env python3
"""Nothing outside the ports' bodies calls the clock, the random generator, a socket, a file or a thread."""
import re
import tree

CALLS = re.compile(
    r"(?<![\w.>])(time|clock|clock_gettime|gettimeofday|rand|srand|random|srandom|getrandom|arc4random|open|openat|creat|fopen|fdopen|"
    r"pread|pwrite|pwritev|preadv|fsync|fdatasync|unlink|rename|mkdir|opendir|socket|bind|listen|accept|connect|sendmsg|"
    r"recvmsg|pthread_\w+|thrd_\w+|sleep|usleep|nanosleep|fork|mmap|ox_whole_file_read|ox_text_file_read)\s*\(")
# The ports' bodies, and the programs that people run.
FREE = ("io/posix/", "oxbowd/", "oxbowctl/", "bench/")
WHOLE_FILE = {"ox_whole_file_read", "ox_text_file_read"}
# LMDB opens its own files, so the job that opens it makes and syncs their folder as well.
LMDB = {"metastore/lmdb.c": {"mkdir", "open", "fsync", "unlink", "fdopen"},  # and the temporary file of a view
        "ledger/store/table.c": {"mkdir", "open", "fsync"},
        "io/lmdb/verify.c": {"open", "pread", "pwrite", "fsync"},
        "io/tls/confined.c": {"open"},  # a job reads a mirror's secrets; it needs real paths, which the file port lacks
        "bucket/cloud/credentials.c": WHOLE_FILE,  # keys, authorities
        "recovery/snapshots/format.c": WHOLE_FILE,  # a key, at the start
        "metastore/postgres/password.c": WHOLE_FILE,  # the store runs only on the real loop
        "io/disk/whole_file.c": {"fopen", *WHOLE_FILE}, "io/disk/whole_file.h": WHOLE_FILE,
        "client/credentials.c": WHOLE_FILE, "client/options/options.c": WHOLE_FILE,  # a token; client.conf
        "io/tls/material.c": WHOLE_FILE}  # keys and tokens are read before a loop runs; simulations give them in memory
ATTRIBUTE_LINES = re.compile(r"^\s*#")


def main():
    findings = []
    for path in tree.files(".c", ".cc", ".h"):
        if str(path).startswith(FREE) or tree.is_test(path):
            continue
        # A line that declares a function pointer member or a parameter of such a name holds "(*name)" and does not match.
        for number, line in enumerate(tree.code(path).split("\n"), 1):
            match = None if ATTRIBUTE_LINES.match(line) else CALLS.search(re.sub(r'"(\\.|[^"\\])*"', '""', line))
            if match and match.group(1) not in LMDB.get(str(path), ()):
                findings.append(f"src/{path}:{number}: {match.group(1)}() outside io/posix")
    tree.report(findings, "everything outside comes in through ports (docs/design/0002-ports.md)")


main()
