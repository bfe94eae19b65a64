# Upgrades a cluster from each release to this commit, under load. It builds each release, which is too slow for every push.
name: Upgrade

on:
  schedule:
    - cron: "43 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # `rust-version` in Cargo.toml.
  RUSTUP_TOOLCHAIN: "1.100"
  CARGO_INCREMENTAL: "0"

jobs:
  upgrade:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      # xtask/prerequisites names Debian's packages. The image brings rustup.
      image: rust:1.100-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The releases are built from their commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - name: Let git read a checkout that another user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - name: Upgrade from each release
        run: HOLDFAST_FULL=1 cargo xtask soak upgrades
