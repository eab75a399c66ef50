name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests of upgrades build earlier releases
          persist-credentials: false
      - name: Use the version of Rust whose warnings are errors
        run: |
          version=$(sed -n 's/^lint-rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install --profile minimal --component clippy,rustfmt "$version"
          rustup override set "$version"
      - name: Run all tests, as root for namespaces and loop devices
        run: sudo env "PATH=$PATH" "CARGO_HOME=$HOME/.cargo" "RUSTUP_HOME=$HOME/.rustup" .ci/run

  posix:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: sudo env "PATH=$PATH" "CARGO_HOME=$HOME/.cargo" "RUSTUP_HOME=$HOME/.rustup" paxos-tests/release/posix.sh

  docker:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: paxos-tests/release/run_docker.sh
        env:
          BUILD_IMAGE: rust:1-slim-bookworm
          BASE_IMAGE: debian:bookworm-slim

  oldest-rust:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install --profile minimal "$version"
          cargo "+$version" check --locked

  # The other tests need namespaces or tools of Linux.
  macos:
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: cargo build --locked
      - run: cargo test --locked --no-fail-fast --lib -p paxos-codec -p paxos-core -p paxos-replica -p paxos-admin -p paxos-engine
      - run: scripts/demo.sh 10000
        env:
          PAXOS_BIN: ${{ github.workspace }}/target/debug/paxos
      - name: Install the Python package
        run: |
          python3 -m venv "$RUNNER_TEMP/venv"
          "$RUNNER_TEMP/venv/bin/pip" install ./src/capi
          "$RUNNER_TEMP/venv/bin/paxos" sim --seeds 10
