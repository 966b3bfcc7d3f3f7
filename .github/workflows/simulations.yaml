# Runs each simulation with new seeds every night. A failure prints the command that reproduces it.
name: simulations

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions: { contents: read }

jobs:
  simulate:
    strategy:
      fail-fast: false
      matrix:
        suite: [sim, sim-control, sim-projects, sim-data, sim-year]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - name: Run new seeds for an hour
        run: ./tri test "$SUITE" --seeds 100000 --within 3600
        env:
          SUITE: ${{ matrix.suite }}
