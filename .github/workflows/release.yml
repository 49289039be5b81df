# Builds and publishes the tag that `npm run release` creates. Add required reviewers to the environment `release` to
# approve each publication. Set the repository variable PUBLISH_NPM to `true` to publish to npm as a trusted publisher.
name: release
on:
  push:
    tags: ["v*"]
permissions: {}
concurrency: release

jobs:
  test:
    uses: ./.github/workflows/ci.yml
    with: { require-all-tests: true }
    permissions: { contents: read }

  planted-faults:
    uses: ./.github/workflows/planted-faults.yml
    permissions: { contents: read }

  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    permissions: { contents: read }
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: actions/setup-node@v6
        with: { node-version: 24, check-latest: true } # the .deb and the self-contained archive include this binary
      - run: npm run release
      - name: Check that the tag is the version
        run: test -f "dist/robustmq-${GITHUB_REF_NAME#v}.tgz"
      - name: Check the repository field, which npm requires for provenance
        run: tar -xzOf "dist/robustmq-${GITHUB_REF_NAME#v}.tgz" package/package.json | grep -F "/$GITHUB_REPOSITORY.git"
      - name: Install, reload, back up and upgrade under systemd
        run: |
          ready() { timeout 60 sh -c 'until sudo -u robustmq robust-server status --config /etc/robustmq/robust-server.toml; do sleep 1; done'; }
          sudo apt-get install --yes ./dist/robustmq_*.deb
          ready
          sudo systemctl reload robustmq
          sudo systemctl start robustmq-backup
          sudo apt-get install --yes --reinstall ./dist/robustmq_*.deb
          ready
      - uses: actions/upload-artifact@v7
        with: { name: "${{ matrix.runner }}", path: dist/, if-no-files-found: error }

  publish:
    needs: [test, planted-faults, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write # the release
      packages: write # the image
      id-token: write # provenance, and npm
      attestations: write
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: actions/setup-node@v6
        with: { node-version: 24 }
      - uses: actions/download-artifact@v7
        with: { path: builds }
      - name: Merge the files of both architectures
        run: |
          mkdir dist
          for build in builds/*; do cp "$build"/robust* "$build"/libraries/* dist/; done
          cd dist && sha256sum robust* > SHA256SUMS
          echo "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_ENV"
          echo "VERSION=${GITHUB_REF_NAME#v}" >> "$GITHUB_ENV"
      - uses: actions/attest-build-provenance@v3
        with: { subject-checksums: dist/SHA256SUMS }
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with: { registry: ghcr.io, username: "${{ github.actor }}", password: "${{ github.token }}" }
      - uses: docker/build-push-action@v6
        with:
          context: .
          file: docker/Dockerfile
          build-contexts: package=dist
          platforms: linux/amd64,linux/arm64
          push: true
          provenance: mode=max
          tags: ${{ env.IMAGE }}:${{ env.VERSION }}
      - if: vars.PUBLISH_NPM == 'true'
        run: npm publish --access public "./dist/robustmq-$VERSION.tgz"
      - name: Create the release, with its section of the changelog
        run: |
          awk -v title="## $VERSION" '/^## / { on = ($0 == title); next } on' CHANGELOG.md > notes.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "$VERSION" --notes-file notes.md dist/*
        env: { GH_TOKEN: "${{ github.token }}" }
