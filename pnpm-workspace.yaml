packages:
  - packages/*
  - apps/*
  - tools/*
  - tests/*
  - benches

catalog:
  "@aws-sdk/client-s3": 3.1200.0
  "@bufbuild/protobuf": 2.17.0
  "@cfworker/json-schema": 5.2.1
  "@exodus/bytes": 1.16.0
  "@grpc/grpc-js": 1.14.7
  "@jest/globals": 30.5.2
  "@matrixai/quic": 2.0.9
  "@peculiar/x509": 2.2.0
  "@types/node": 20.19.43
  "@types/pg": 8.23.1
  "@types/ws": 8.18.2
  "@types/yargs": 17.0.35
  "@noble/hashes": 2.5.1
  "@preact/signals": 2.12.0
  aedes: 1.2.0
  aedes-stats: 4.0.0
  esbuild: 0.28.2
  etcd3: 1.1.2
  fast-check: 4.10.2
  ioredis: 6.0.0
  jest: 30.5.2
  jose: 6.3.2
  jsep: 1.6.0
  level: 10.0.0
  lru-cache: 11.6.10
  memory-level: 3.1.0
  mqtt: 5.16.0
  mqtt-packet: 9.0.2
  pg: 8.23.1
  pino: 10.4.0
  pino-pretty: 13.2.0
  preact: 11.3.0
  prom-client: 15.1.3
  reflect-metadata: 0.2.2
  s3rver: 3.7.1
  smol-toml: 1.9.1
  sparkplug-payload: 1.0.3
  typescript: 7.0.2
  ws: 8.23.4
  yargs: 18.2.1
  zod: 4.7.2

# `pnpm <script>` on a fresh clone installs first.
verifyDepsBeforeRun: install
# Replace another package manager's node_modules without asking.
confirmModulesPurge: false
# Run the pnpm that was started, whichever it is.
managePackageManagerVersions: false
pmOnFail: warn

allowBuilds:
  "@bufbuild/buf": false
  "@parcel/watcher": false
  "@swc/core": true
  classic-level: true
  esbuild: true
  protobufjs: false
  unrs-resolver: false

packageExtensions:
  # dependency-cruiser reads TypeScript through the JS compiler API, which TypeScript 7 no longer has.
  dependency-cruiser:
    dependencies:
      typescript: 6.0.3

patchedDependencies:
  # Only tests use it. Unless it is throttled, it sets a negative timeout, which Node raises to 1 ms with a warning.
  kafkajs@2.2.4: patches/kafkajs@2.2.4.patch

overrides:
  # Their newest releases refuse Node 20, which we support.
  pino-pretty>strip-json-comments: 5.0.3
  fastify>light-my-request: 6.6.0
