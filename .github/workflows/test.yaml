# Runs the short tier on Linux, and the client on macOS, whose runners have no Docker for a cluster.
name: test

on:
  push:
    branches: ["**"]
  pull_request:

permissions: { contents: read }

jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false, fetch-depth: 0 }
      - run: sudo .ci/run

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with: { node-version: 26, package-manager-cache: false }
      - name: Build a release, as `tri cluster create` does
        run: ./tri dev release --arch arm64 --out "$RUNNER_TEMP/release"
      - name: Install and run the client
        run: |
          npm install --global "$RUNNER_TEMP"/release/trireme-[0-9]*.tgz
          tri version --client
          tri apply --dry-run -f deploy/examples/demo/compose.yaml
      - run: npx vitest run --project 'unit*' libs/client libs/compose services/cli/src/projects
