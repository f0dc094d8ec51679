# Runs the checks that come before a commit. The gate, `make check`, needs root on Debian and is not run here.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

# A later push to a pull request cancels the earlier run.
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  verify-and-test:
    # This release has ShellCheck 0.9, as Debian 12 has. Another version could report other findings.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false

      # `make verify` and some tests install their Python packages from PyPI. The pytest suites use this version.
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version

      - name: Install the build's tools, ShellCheck and the clients
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends cmake curl fuse3 openssh-client shellcheck sshpass

      - name: Install the toolchain that rust-toolchain.toml names
        run: rustup toolchain install

      # Without micromamba, .ci/tool compiles these two programs. The hashed files name their versions.
      - name: Cache cargo-deny and cargo-nextest
        uses: actions/cache@v5
        with:
          path: |
            ~/.cache/flotilla-deny-*
            ~/.cache/flotilla-nextest-*
          key: tools-ubuntu-24.04-${{ hashFiles('Makefile', '.config/nextest.toml') }}

      - run: make verify

      # The tests of the history fail with less than 1 GiB free, so the log shows what is left.
      - name: Show the free disk space
        run: df --human-readable . /tmp

      - run: make test
