// The tests that run only in `npm run test:all`, so that `npm test` finishes within five minutes on two cores,
// including the installation. Each list starts with the longest test, because Jest starts them in this order.

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Tests that take more than about three seconds. All other tests in these directories run in `npm test`. */
const LONG_TESTS = {
  'tools/tidy': ['test/repository', 'test/promised-names'],
  'packages/storage-adapter': [
    'test/s3',
    'test/postgres',
    'test/redis',
    'test/postgres-operators',
    'src/routed/routed-shard-storage',
    'src/level/level-shard-storage',
  ],
  'packages/journal-engine': [
    'test/remote-storage',
    'test/crash',
    'test/three-nodes',
    'test/kill',
    'test/replicated-bit-flips',
    'src/repair/repair-disk',
    'test/restored-journal',
    'src/journal-shard-storage',
    'test/tiering-replicated',
    'test/tiering-s3',
    'test/enable-replication',
    'test/reassignment',
    'test/restored-gap',
    'test/hanging-disk',
    'test/replica-transport',
    'test/remote-faults',
    'test/remote-tail',
    'test/lagging-writer-disk',
    'test/faults',
    'test/real-disks',
    'test/labels',
    'test/replicated-drain',
    'test/replicated-handover',
    'test/bit-flips',
    'test/lost-nodes',
  ],
  'packages/bridges': [
    'test/model',
    'test/changes',
    'test/postgres-sink',
    'test/kafka-sink',
    'test/mqtt-out',
    'test/rejection-hold',
  ],
  'packages/cluster': ['test/create-cluster-broker'],
  'packages/kafka-server': ['test/real-clients', 'test/connections'],
  'packages/meta-raft': [
    'test/bootstrap',
    'test/etcd',
    'test/etcd-differences',
    'test/public-arguments',
    'test/replicated-clients',
    'test/repair',
    'test/groups',
    'test/kill',
    'src/repair/repair-metadata',
    'test/sim-cluster',
    'test/start-meta',
    'test/membership',
    'test/core-simulation',
    'test/peer-transport',
    'test/meta-clients',
    'src/state/kv-state-machine',
    'src/storage/persistent-state-machine',
  ],
  'packages/mqtt-broker': [
    'test/slow-links',
    'test/wrong-arguments',
    'test/engine-model',
    'test/traffic-diagnostics',
    'test/quic',
    'test/enhanced-auth',
    'test/access',
    'test/http-authorizer',
    'test/cluster-mass-failover',
    'test/stream-change-duplicates',
    'src/parsers',
    'test/cluster-silent-topics',
    'test/plugin-loops',
    'test/restart-writes',
    'test/stream-changes',
    'test/removed-users',
    'test/index-checkpoints',
    'test/rewind-failures',
    'test/clock-steps',
    'src/session/stale-record-cleanup',
    'test/mass-connect',
    'test/import',
    'test/many-subscriptions',
    'test/delayed-order',
    'test/fake-timers',
    'test/cluster-races',
    'test/attacks',
    'test/broker-port',
    'test/embedding-guide',
    'test/many-receivers',
    'test/cluster-overlapping',
    'test/dual-stack-listeners',
    'test/cluster-offline-writes',
    'test/cluster-trimmed',
    'test/lost-while-starting',
    'test/cluster-qos-upgrade',
    'test/type-compatibility',
    'src/delivery/outbound-memory-pool',
    'src/access/password-hash',
    'test/sockets',
    'src/protocol/codec-fuzz',
    'test/offline-index-consistency',
    'test/attacks-authenticated',
    'test/application-transports',
    'test/cluster-partition',
    'test/cluster-large-messages',
  ],
  'packages/roles': ['test/shared-claim', 'test/broker-restart', 'test/fault-tolerance-simulation'],
  'packages/backup': ['test/backup-s3-store', 'test/apply-recovery', 'test/backup-restore'],
  'packages/mosquitto-import': ['test/import-differential', 'test/import-command', 'test/tls-devices'],
  'packages/admin': [
    'test/deletion-previews',
    'test/dashboard-live',
    'test/dashboard-access',
    'test/ended-logins',
    'test/dashboard-login',
    'test/dashboard-rewind',
    'test/dashboard-openapi',
    'test/operation-table',
    'test/access-commands',
    'test/command-table',
    'test/dashboard-clients',
    'test/dashboard-silent',
    'test/node-removal',
    'test/api-tokens',
  ],
  'apps/robust-bench': ['test/load'],
  'packages/wal': ['test/faults', 'test/crash'],
  'packages/node-runtime': ['test/rpc-tls'],
};

/** Every test in these directories starts servers or runs a simulation. Only the `short` tests run in `npm test`. */
const OF_SERVERS = {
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
      'archive',
      'damaged-files',
      'network-partitions',
      'cluster-recovery',
      'split-roles',
      'embedded-cluster',
      'manual',
      'tiering',
      'many-brokers',
      'broker-mode-switch',
      'replaced-nodes',
      'kubernetes',
      'credential-rotation',
      'debian',
      'damaged-member',
      'upgrade-from-active-standby',
      'rolling-upgrade',
      'single-node-faults',
      'kill-cycles',
      'libraries',
    ],
  },
  'tests/simulation': {
    short: ['sim-socket', 'session-ownership', 'planted-fault-sources'],
    longest: ['active-active-simulation', 'journal-simulation', 'simulation'],
  },
};

/** The directories that have long tests. */
export const FOLDERS = [...Object.keys(LONG_TESTS), ...Object.keys(OF_SERVERS)];

const root = fileURLToPath(new URL('..', import.meta.url));

/** The packages that share one run of Jest. They need no build, and their configuration is the preset. */
export const POOLED = ['packages', 'apps', 'tools']
  .flatMap((parent) => readdirSync(join(root, parent)).map((name) => `${parent}/${name}`))
  .filter((folder) => existsSync(join(root, folder, 'jest.config.mjs')))
  .concat('tests/dashboard');

/** Returns the long tests of a package, as paths relative to its directory. */
export function longTestsIn(folder) {
  const { short, longest } = OF_SERVERS[folder] ?? {};
  if (short === undefined) return (LONG_TESTS[folder] ?? []).map((name) => `${name}.test.ts`);
  const files = readdirSync(join(root, folder, 'test')).filter((name) => name.endsWith('.test.ts'));
  const others = files.map((name) => name.replace('.test.ts', '')).filter((name) => !longest.includes(name));
  return [...longest, ...others.filter((name) => !short.includes(name))].map((name) => `test/${name}.test.ts`);
}

/** Returns the paths of the existing Jest results of the `short` or `long` tests. */
export function resultFiles(part) {
  const names = part === 'short' ? ['.test-results.json'] : ['.test-results.long.json', '.test-results.peers.json'];
  return [...new Set(['', ...POOLED, ...FOLDERS])]
    .flatMap((folder) => names.map((name) => join(root, folder, name)))
    .filter((path) => existsSync(path));
}
