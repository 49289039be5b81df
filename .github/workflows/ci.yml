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
    strategy:
      fail-fast: false
      matrix:
        stages:
          [
            checks,
            short,
            guarantees,
            upgrades,
            clusters,
            servers,
            distribution,
            packages,
            simulation,
            kafka node-versions,
          ]
    runs-on: ubuntu-24.04
    container:
      image: node:20-bookworm # .ci/run installs Debian packages as root, and the newer versions of Node
      options: --privileged --init # tests mount small disks and create network namespaces
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false, fetch-depth: 0 } # the upgrade tests build earlier releases
      - uses: mamba-org/setup-micromamba@v3
        with: { init-shell: none, micromamba-binary-path: /usr/local/bin/micromamba }
      - run: git config --global --add safe.directory "$PWD" && bash .ci/run ${{ matrix.stages }}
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

  platform:
    strategy:
      fail-fast: false
      matrix:
        runner: [windows-2025, macos-15, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    defaults:
      run: { shell: bash } # npm still runs its scripts with cmd.exe on Windows
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: actions/setup-node@v6
        with: { node-version: 24 }
      - run: npm start -- --help
      - run: npm run package
      - name: Install the package, and keep messages across a kill
        run: |
          mkdir ../project && cp dist/robustmq-[0-9]*.tgz tests/e2e/platform-check.mjs ../project && cd ../project
          npm init --yes && npm install ./robustmq-*.tgz mqtt@5
          node platform-check.mjs
      - name: Check that other users cannot read the secrets
        if: runner.os == 'Windows'
        run: |
          for path in ../project/backup*/{data,data/admin.token,new/backups/*.json}; do icacls "$path"; done | tee acl.txt
          if grep -E 'Users:|Everyone:' acl.txt; then exit 1; fi

  compose:
    strategy:
      matrix:
        include:
          - { file: compose.yaml, port: 1883 }
          - { file: compose.cluster.yaml, port: 1903 }
          - { file: compose.split-roles.yaml, port: 1893 }
          - { file: compose.scale-out.yaml, port: 1884 }
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    env: { COMPOSE_FILE: "docker/${{ matrix.file }}" }
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - run: sudo apt-get update && sudo apt-get install --yes mosquitto-clients
      - run: echo "ROBUSTMQ_SECRET=$(openssl rand -hex 32)" >> "$GITHUB_ENV"
      - run: docker compose up --wait
      - run: mosquitto_pub -h 127.0.0.1 -q 1 -r -t ci/state -m on
      - run: mosquitto_sub -h 127.0.0.1 -p ${{ matrix.port }} -t ci/state -C 1 -W 30
      - if: failure()
        run: docker compose logs

  kind:
    runs-on: ubuntu-24.04 # has kind, kubectl and Helm
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - run: docker build --file docker/Dockerfile --tag robustmq:ci .
      - run: kind create cluster && kind load docker-image robustmq:ci
      - name: Install the chart, and keep a message across a rolling update
        run: |
          helm install robustmq packaging/helm/robustmq --wait --set image.tag=ci,spread=false,backup.enabled=true,resources.requests.cpu=100m
          kubectl exec robustmq-0 -- robust-server publish ci/state on --retain --yes
          helm upgrade robustmq packaging/helm/robustmq --reuse-values --set podLabels.ci=upgraded
          kubectl rollout status statefulset robustmq --timeout=10m
          kubectl exec robustmq-2 -- robust-server retained list | grep -F ci/state
          kubectl create job backup --from=cronjob/robustmq-backup
          kubectl wait job backup --for=condition=Complete --timeout=5m
      - if: failure()
        run: kubectl describe pods && kubectl logs --selector app.kubernetes.io/name=robustmq --prefix --tail=200
