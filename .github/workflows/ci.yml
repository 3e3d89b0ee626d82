name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      # Tests mount file systems and create namespaces, and the processes that they kill must be reaped.
      options: --privileged --init
    steps:
      - name: Install git, without which the checkout has no history
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests build earlier releases from the history
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - uses: stCarolas/setup-maven@v5
        with:
          maven-version: 3.10.3
      - name: Install GCC 16, CMake 4.4, Python 3.14, Node.js 26 and Java 25
        run: |
          scripts/toolchains install /opt/toolchains test-all
          echo /opt/toolchains/bin >>"$GITHUB_PATH"
      - run: .ci/run
