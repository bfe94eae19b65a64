# Runs simulator seeds that no earlier run has tried. A failing plan replays exactly: see docs/simulation.md.
name: Explore

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # `rust-version` in Cargo.toml.
  RUSTUP_TOOLCHAIN: "1.100"
  CARGO_INCREMENTAL: "0"

jobs:
  explore:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Explore for an hour
        run: |
          first=$((GITHUB_RUN_NUMBER * 1000000))
          cargo run --release --locked -p sim -- explore --seeds "$first..$((first + 1000000))" --mode mixed --minutes 60 --all
      - name: Keep the failing plans
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: sim-failures
          path: target/sim-failures
