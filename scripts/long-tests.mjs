// The tests that run only in `npm run test:all`, so that `npm test` takes about five minutes on two cores,
// including the installation. Each list starts with the longest test, because Jest starts them in this order.

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Tests that take more than about three seconds. */
const LONG_TESTS = {
  'tools/tidy': ['test/repository', 'test/promised-names'],
  'packages/storage-adapter': [
    'test/s3',
    'test/postgres',
    'test/redis',
    'test/postgres-operators',
    'src/routed/routed-shard-storage',
    'src/level/level-shard-storage',
    'src/level/level-space',
    'test/s3-responses',
  ],
  'packages/journal-engine': ['src/repair/repair-disk', 'src/journal-shard-storage'],
  'packages/cluster': ['test/create-cluster-broker', 'src/rejoining-broker'],
  'packages/kafka-server': ['test/real-clients', 'test/connections'],
  'packages/meta-raft': [
    'src/repair/repair-metadata',
    'src/state/kv-state-machine',
    'src/storage/persistent-state-machine',
  ],
  'packages/mqtt-broker': [
    'src/parsers',
    'src/session/stale-record-cleanup',
    'src/delivery/outbound-memory-pool',
    'src/access/password-hash',
    'src/protocol/codec-fuzz',
    'src/access/password-authenticator',
    'src/access/read-scope',
  ],
  'packages/backup': [
    'test/backup-s3-store',
    'test/apply-recovery',
    'test/backup-restore',
    'src/backups/create-backup',
  ],
  'packages/mosquitto-import': [
    'test/import-differential',
    'test/import-command',
    'test/tls-devices',
    'src/mosquitto-db',
  ],
  'apps/robust-bench': ['test/load'],
  'packages/wal': ['test/faults', 'test/crash'],
  'packages/node-runtime': ['test/library-tls', 'test/join-settings', 'test/rpc-tls'],
};

/** In these packages, `npm test` runs only the `short` files of `test/`, because each starts servers or a simulation. */
const MOSTLY_LONG = {
  'packages/journal-engine': {
    short: ['durability', 'features', 'two-nodes'],
    longest: ['remote-storage', 'crash', 'three-nodes', 'kill', 'replicated-bit-flips'],
  },
  'packages/meta-raft': {
    short: ['etcd-api', 'three-nodes'],
    longest: ['bootstrap', 'etcd', 'etcd-differences', 'public-arguments', 'replicated-clients'],
  },
  'packages/bridges': {
    short: ['local-connection', 'resend'],
    longest: ['model', 'changes', 'postgres-sink', 'kafka-sink', 'mqtt-out'],
  },
  'packages/mqtt-broker': {
    short: [
      'aedes',
      'cluster-session-handover',
      'cluster-will-order',
      'connect-clauses',
      'connection',
      'create-broker',
      'engine',
      'engine-clauses',
      'engine-guarantees',
      'hooks',
      'offline-delivery',
      'protocol-checks',
      'retained-reader',
      'share-group-cursors',
      'storage-failures',
      'subscriptions',
      'wills',
    ],
    longest: ['slow-links', 'engine-model', 'traffic-diagnostics', 'quic', 'enhanced-auth', 'access', 'streams'],
  },
  'packages/admin': {
    short: ['http-server'],
    longest: ['settings-round-trips', 'dashboard-live', 'dashboard-access', 'dashboard-login'],
  },
  'packages/roles': {
    short: ['config-check', 'startup-banner'],
    longest: ['shared-claim'],
  },
  'tests/acceptance': {
    short: ['rejected-clients'],
    longest: ['cluster', 'data-directories', 'split-roles', 'one-node'],
  },
  'tests/conformance': { short: [], longest: ['journal-cluster', 'etcdctl'] },
  'tests/dashboard': { short: [], longest: ['pages'] },
  'tests/e2e': {
    short: ['signals', 'dashboard'],
    longest: [
      'replication',
      'upgrade-split-roles',
      'archive',
      'platforms',
      'damaged-files',
      'partial-partition',
      'cluster-recovery',
      'split-roles',
      'embedded-cluster',
      'fastify-cluster',
      'manual',
      'tiering',
      'many-brokers',
      'broker-mode-switch',
      'replaced-nodes',
      'admission',
      'kubernetes',
      'credential-rotation',
      'debian',
      'damaged-member',
      'upgrade-from-active-standby',
      'rolling-upgrade',
      'kill-cycles',
      'libraries',
    ],
  },
  'tests/simulation': {
    short: ['sim-socket', 'node-fs', 'session-ownership', 'planted-fault-sources'],
    longest: [
      'cluster-scenarios',
      'cluster-simulation',
      'active-active-simulation',
      'journal-simulation',
      'ledger-simulation',
      'simulation',
    ],
  },
};

/** The directories that have long tests. */
export const FOLDERS = Object.keys({ ...LONG_TESTS, ...MOSTLY_LONG });

const root = fileURLToPath(new URL('..', import.meta.url));

/** The packages that share one run of Jest. They need no build, and their configuration is the preset. */
export const POOLED = ['packages', 'apps', 'tools']
  .flatMap((parent) => readdirSync(join(root, parent)).map((name) => `${parent}/${name}`))
  .filter((folder) => existsSync(join(root, folder, 'jest.config.mjs')))
  .concat('tests/dashboard');

/** Returns the long tests of a package, as paths relative to its directory. */
export function longTestsIn(folder) {
  const { short, longest } = MOSTLY_LONG[folder] ?? {};
  const listed = (LONG_TESTS[folder] ?? []).map((name) => `${name}.test.ts`);
  if (short === undefined) return listed;
  const files = readdirSync(join(root, folder, 'test')).filter((name) => name.endsWith('.test.ts'));
  const others = files.map((name) => name.replace('.test.ts', '')).filter((name) => !longest.includes(name));
  return [...longest, ...others.filter((name) => !short.includes(name))]
    .map((name) => `test/${name}.test.ts`)
    .concat(listed);
}

/** Returns the paths of the existing Jest results of the `short` or `long` tests. */
export function resultFiles(part) {
  const names = part === 'short' ? ['.test-results.json'] : ['.test-results.long.json', '.test-results.peers.json'];
  return [...new Set(['', ...POOLED, ...FOLDERS])]
    .flatMap((folder) => names.map((name) => join(root, folder, name)))
    .filter((path) => existsSync(path));
}
