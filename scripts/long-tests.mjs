// The tests that `npm test` leaves out. In a package, a test file is short unless it is listed here. List a file that
// takes more than three CPU seconds, mostly waits, or needs a program other than Node, unless it is the only check of a
// guarantee. CONTRIBUTING.md explains how to measure a file.

import { existsSync, readdirSync } from 'node:fs';
import { join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

/** These run first, in this order and outside batches, so that no worker is still busy with one at the end. */
const LONGEST = {
  'apps/robust-bench': ['test/load'],
  'packages/admin': [
    'test/settings-round-trips',
    'test/dashboard-live',
    'test/dashboard-access',
    'test/dashboard-login',
  ],
  'packages/backup': [
    'test/backup-s3-store',
    'test/apply-recovery',
    'test/backup-restore',
    'src/backups/create-backup',
  ],
  'packages/bridges': ['test/model', 'test/changes', 'test/postgres-sink', 'test/kafka-sink', 'test/mqtt-out'],
  'packages/cluster': ['test/create-cluster-broker', 'src/rejoining-broker'],
  'packages/journal-engine': [
    'test/remote-storage',
    'test/crash',
    'test/three-nodes',
    'test/kill',
    'test/replicated-bit-flips',
  ],
  'packages/kafka-server': ['test/real-clients', 'test/connections'],
  'packages/meta-raft': [
    'test/bootstrap',
    'test/etcd',
    'test/etcd-differences',
    'test/public-arguments',
    'test/replicated-clients',
  ],
  'packages/mosquitto-import': [
    'test/import-differential',
    'test/import-command',
    'test/tls-devices',
    'src/mosquitto-db',
  ],
  'packages/mqtt-broker': [
    'test/slow-links',
    'test/engine-model',
    'test/traffic-diagnostics',
    'test/quic',
    'test/enhanced-auth',
    'test/streams',
  ],
  'packages/roles': ['test/shared-claim'],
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
  'packages/wal': ['test/faults', 'test/crash'],
  'tools/tidy': ['test/repository', 'test/promised-names'],
};

const LONG = {
  'packages/admin': [
    'test/access-commands',
    'test/command-table',
    'test/dashboard-openapi',
    'test/deletion-previews',
    'test/ended-logins',
    'test/node-removal',
    'test/operation-table',
    'test/settings-changes',
  ],
  'packages/bridges': ['test/kafka-faults', 'test/rejection-hold', 'test/server-name'],
  'packages/journal-engine': [
    'src/journal-shard-storage',
    'src/repair/repair-disk',
    'test/bit-flips',
    'test/enable-replication',
    'test/faults',
    'test/hanging-disk',
    'test/labels',
    'test/lasting-partition',
    'test/lost-responses',
    'test/real-disks',
    'test/reassignment',
    'test/remote-faults',
    'test/replicated-drain',
    'test/replicated-handover',
    'test/restored-journal',
    'test/tiering-replicated',
    'test/tiering-s3',
  ],
  'packages/meta-raft': [
    'src/repair/repair-metadata',
    'src/state/kv-state-machine',
    'src/storage/persistent-state-machine',
    'test/groups',
    'test/kill',
    'test/membership',
    'test/meta-clients',
    'test/readme',
    'test/repair',
    'test/reverted-member',
    'test/sim-cluster',
    'test/stalled-member',
  ],
  'packages/mqtt-broker': [
    'src/access/password-authenticator',
    'src/access/password-hash',
    'src/access/read-scope',
    'src/delivery/outbound-memory-pool',
    'src/parsers',
    'src/protocol/codec-fuzz',
    'src/session/stale-record-cleanup',
    'test/attacks-authenticated',
    'test/broker-aedes',
    'test/certificate-paths',
    'test/cluster-adoption',
    'test/cluster-groups',
    'test/cluster-mass-failover',
    'test/cluster-overlapping',
    'test/cluster-partition',
    'test/cluster-presence',
    'test/cluster-silent-topics',
    'test/connect-secrets',
    'test/declared-queues',
    'test/discards',
    'test/fake-timers',
    'test/group-dispatch',
    'test/index-checkpoints',
    'test/inflight-recovery',
    'test/job-state',
    'test/log-compaction',
    'test/lost-append-responses',
    'test/offline-index-consistency',
    'test/parallel-dispatch',
    'test/payload-memory',
    'test/plugin-loops',
    'test/presence',
    'test/publisher-shard-costs',
    'test/queue-consumers',
    'test/queue-dead-letters',
    'test/quotas',
    'test/removed-users',
    'test/revocation',
    'test/rewind',
    'test/rewind-failures',
    'test/silent-topics',
    'test/sockets',
    'test/stream-change-duplicates',
    'test/stream-changes',
    'test/tls-refusals',
    'test/workers',
    'test/wrong-arguments',
  ],
  'packages/node-runtime': ['test/join-settings', 'test/library-tls', 'test/rpc-tls'],
  'packages/roles': [
    'src/node/certificate-files',
    'test/broker-restart',
    'test/certificate-acceptance',
    'test/queues-and-streams',
  ],
};

/** The tests in `tests/` start built servers, browsers or simulations, so they are long unless they are `short`. */
const SYSTEM_TESTS = {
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
      'cluster-scenarios-1',
      'cluster-scenarios-2',
      'cluster-simulation',
      'active-active-simulation',
      'journal-simulation',
      'ledger-simulation',
      'simulation',
    ],
  },
};

/** The directories that have long tests. */
export const FOLDERS = Object.keys({ ...LONGEST, ...LONG, ...SYSTEM_TESTS });

const root = fileURLToPath(new URL('..', import.meta.url));

/** The packages that share one run of Jest. They need no build, and their configuration is the preset. */
export const POOLED = ['packages', 'apps', 'tools']
  .flatMap((parent) => readdirSync(join(root, parent)).map((name) => `${parent}/${name}`))
  .filter((folder) => existsSync(join(root, folder, 'jest.config.mjs')))
  .concat('tests/dashboard');

const fileOf = (name) => `${name}.test.ts`;
const systemFileOf = (name) => `test/${name}.test.ts`;

/** Returns the longest tests of a package in order, as paths relative to its directory. */
export function longestTestsIn(folder) {
  return SYSTEM_TESTS[folder]?.longest.map(systemFileOf) ?? LONGEST[folder]?.map(fileOf) ?? [];
}

/** Returns all long tests of a package, starting with the longest. */
export function longTestsIn(folder) {
  const short = SYSTEM_TESTS[folder]?.short.map(systemFileOf);
  const others = short ? testsIn(folder).filter((path) => !short.includes(path)) : (LONG[folder] ?? []).map(fileOf);
  return [...new Set([...longestTestsIn(folder), ...others])];
}

export function shortTestsIn(folder) {
  const long = longTestsIn(folder);
  return testsIn(folder).filter((path) => !long.includes(path));
}

function testsIn(folder) {
  return ['src', 'test']
    .filter((part) => existsSync(join(root, folder, part)))
    .flatMap((part) => readdirSync(join(root, folder, part), { recursive: true }).map((name) => `${part}/${name}`))
    .map((path) => path.replaceAll(sep, '/'))
    .filter((path) => path.endsWith('.test.ts'));
}

/** Returns the paths of the existing Jest results of the `short` or `long` tests. */
export function resultFiles(part) {
  const names = part === 'short' ? ['.test-results.json'] : ['.test-results.long.json', '.test-results.peers.json'];
  return [...new Set(['', ...POOLED, ...FOLDERS])]
    .flatMap((folder) => names.map((name) => join(root, folder, name)))
    .filter((path) => existsSync(path));
}
