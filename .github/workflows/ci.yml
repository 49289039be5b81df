name: ci
on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
    inputs:
      require-all-tests:
        description: Fail if a test is skipped unexpectedly.
        type: boolean
permissions: { contents: read }
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    container:
      image: node:20-bookworm # .ci/run installs Debian packages as root, and the newer versions of Node
      options: --privileged --init # tests mount small disks and create network namespaces
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false, fetch-depth: 0 } # the upgrade tests build earlier releases
      - uses: mamba-org/setup-micromamba@v2
        with: { init-shell: none, micromamba-binary-path: /usr/local/bin/micromamba }
      - run: git config --global --add safe.directory "$PWD" && bash .ci/run
        env: { REQUIRE_ALL_TESTS: "${{ inputs.require-all-tests }}" }

  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - run: docker build --file docker/Dockerfile --tag robustmq .
      - name: Start the image, and keep a message across a restart
        run: |
          ready() { timeout 60 sh -c 'until docker exec broker robust-server status; do sleep 1; done'; }
          docker run --detach --name broker robustmq
          ready
          docker exec broker robust-server publish ci/state on --retain --yes
          docker stop broker
          test "$(docker wait broker)" = 0
          docker start broker
          ready
          docker exec broker robust-server retained list | grep -F ci/state
      - if: failure()
        run: docker logs broker
