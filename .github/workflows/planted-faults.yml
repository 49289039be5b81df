# Checks that the simulations still detect each planted fault: every night, after a change to them, and for a release.
name: planted-faults
on:
  schedule:
    - cron: "17 3 * * *"
  pull_request:
    paths: [tests/simulation/**, packages/*/src/testing/**]
  workflow_call:
  workflow_dispatch:
permissions: { contents: read }

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: actions/setup-node@v6
        with: { node-version: 24 }
      - run: bash .ci/run planted-faults
