# Builds the packages for each platform. A tag `v<version>` also drafts a GitHub release. Nothing goes to a registry.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

env:
  # `rust-version` in Cargo.toml.
  RUSTUP_TOOLCHAIN: "1.95"
  CARGO_INCREMENTAL: "0"

jobs:
  build:
    name: ${{ matrix.platform }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          # A binary needs at least its builder's glibc. Ubuntu 22.04 has 2.35, which also suits Debian 12.
          - { platform: linux-x64, runner: ubuntu-22.04, routes: archive deb image node }
          - { platform: linux-arm64, runner: ubuntu-22.04-arm, routes: archive deb image node }
          - { platform: darwin-x64, runner: macos-15-intel, routes: archive node }
          - { platform: darwin-arm64, runner: macos-15, routes: archive node }
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 22
      - name: Check that the tag matches the version
        if: github.ref_type == 'tag'
        run: test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --target wasm32-unknown-unknown
      - name: Let jemalloc run on kernels with pages of up to 64 KiB
        if: matrix.platform == 'linux-arm64'
        run: echo JEMALLOC_SYS_WITH_LG_PAGE=16 >> "$GITHUB_ENV"
      - name: Install the tools that assemble the image
        if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install -y debian-archive-keyring mmdebstrap podman uidmap
      - run: cargo xtask dist
      - name: Install the packages, and do a put and a get
        run: node tests/install/run.mjs ${{ matrix.routes }}
      - name: Keep one copy of the platform-independent tarballs
        if: matrix.platform != 'linux-x64'
        run: rm target/packages/holdfast-[0-9]*.tgz target/packages/holdfast-server-[0-9]*.tgz
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.platform }}
          path: target/packages/holdfast*
          if-no-files-found: error

  release:
    if: github.ref_type == 'tag'
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          merge-multiple: true
      - run: sha256sum holdfast* > SHA256SUMS
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes holdfast* SHA256SUMS
