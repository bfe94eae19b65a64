# Builds the packages for each platform. A pushed tag `v<version>` also drafts a GitHub release, and publishes to each registry that
# has credentials. A manual run is a dry run, even on a tag. CONTRIBUTING.md lists the secrets and variables.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

# An OCI registry lets a tag be overwritten, so no second run may come between a look-up and its push.
concurrency:
  group: release-${{ github.event_name }}-${{ github.ref }}

permissions:
  contents: read

env:
  # `rust-version` in Cargo.toml.
  RUSTUP_TOOLCHAIN: "1.100"
  CARGO_INCREMENTAL: "0"

jobs:
  build:
    name: ${{ matrix.platform }}
    runs-on: ${{ matrix.runner }}
    container:
      # Without an image, the job runs on the runner itself.
      image: ${{ matrix.container }}
      # Assembling Holdfast's image mounts file systems.
      options: --init --privileged
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          # A binary needs at least its builder's glibc, and Holdfast's image is Debian 12.
          - { platform: linux-x64, runner: ubuntu-24.04, container: "rust:1.100-bookworm", routes: archive deb node }
          - { platform: linux-arm64, runner: ubuntu-24.04-arm, container: "rust:1.100-bookworm", routes: archive deb node }
          - { platform: darwin-x64, runner: macos-15-intel, routes: archive node }
          - { platform: darwin-arm64, runner: macos-15, routes: archive node }
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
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
        run: apt-get update && apt-get install -y --no-install-recommends mmdebstrap podman runc
      - name: Let git read a checkout that another user owns
        if: runner.os == 'Linux'
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - name: Name this repository in the npm packages
        run: node xtask/publish/name-repository.mjs client-wasm/js/package.json client-wasm/server/package.json
      - run: cargo xtask dist
      - name: Install the packages, and do a put and a get
        run: node tests/install/run.mjs ${{ matrix.routes }}
      - name: Keep one copy of the platform-independent tarballs
        if: matrix.platform != 'linux-x64'
        run: rm target/packages/holdfast-[0-9]*.tgz target/packages/holdfast-server-[0-9]*.tgz
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.platform }}
          path: target/packages/holdfast*
          if-no-files-found: error

  # Outside the builds' container, so that Podman needs no nested cgroups.
  images:
    name: images (${{ matrix.platform }})
    needs: build
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        include:
          - { platform: linux-x64, runner: ubuntu-24.04 }
          - { platform: linux-arm64, runner: ubuntu-24.04-arm }
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/download-artifact@v8
        with:
          name: ${{ matrix.platform }}
          path: target/packages
      - name: Install Podman
        run: sudo apt-get update && sudo apt-get install -y podman
      - name: Run the images, which needs root
        if: matrix.platform == 'linux-x64'
        run: |
          npm ci --ignore-scripts --prefix client-wasm/js
          (cd target/packages && sha256sum holdfast* > SHA256SUMS)
          sudo env "PATH=$PATH" node tests/install/run.mjs image
      - name: Run the image, without the checks that need Chromium
        if: matrix.platform == 'linux-arm64'
        run: sudo tests/install/image.sh target/packages/*.oci.tar

  release:
    if: github.event_name == 'push'
    needs: images
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          path: packages
          merge-multiple: true
      - name: Draft the release
        working-directory: packages
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum holdfast* > SHA256SUMS
          ../xtask/publish/draft-release "$GITHUB_REF_NAME" holdfast* SHA256SUMS

  registries:
    name: registries (results in the summary)
    # After the draft, which refuses another build of the same tag. A manual run has no draft.
    needs: [images, release]
    if: ${{ !cancelled() && needs.images.result == 'success' && (needs.release.result == 'success' || github.event_name != 'push') }}
    # The runner's image has skopeo and Helm. Nothing is installed in the job that holds the credentials.
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      NPM_REGISTRY: ${{ vars.NPM_REGISTRY }}
      IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
      IMAGE_USERNAME: ${{ vars.IMAGE_USERNAME }}
      CHART_REPOSITORY: ${{ vars.CHART_REPOSITORY }}
      CHART_USERNAME: ${{ vars.CHART_USERNAME }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/download-artifact@v8
        with:
          path: packages
          merge-multiple: true
      - name: Dry run
        if: github.event_name != 'push'
        run: node xtask/publish/main.mjs --packages packages
      - name: Publish or skip each artifact
        if: github.event_name == 'push'
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
          IMAGE_PASSWORD: ${{ secrets.IMAGE_PASSWORD }}
          CHART_PASSWORD: ${{ secrets.CHART_PASSWORD }}
        run: node xtask/publish/main.mjs --packages packages --publish
