# Runs the gate, as `.ci/run` does on any Debian machine, and then the end-to-end tests that are too long for it.
name: CI

on:
  push:
    branches: ["**"]
  pull_request:

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

permissions:
  contents: read

env:
  # `rust-version` in Cargo.toml.
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      # xtask/prerequisites names Debian's packages: Ubuntu has its browsers only as snaps. The image brings rustup.
      image: rust:1.100-bookworm
      # Tests wait for killed processes to be reaped, browsers need shared memory, and the full-disk tests mount a tmpfs.
      options: --init --shm-size 2g --cap-add SYS_ADMIN --security-opt apparmor=unconfined
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - name: Let git read a checkout that another user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - name: Run the gate
        run: HOME=/root .ci/run
      - name: Run the extended tests
        run: HOME=/root CARGO_INCREMENTAL=0 cargo xtask soak extended
