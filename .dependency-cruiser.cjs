// Who may import whom (ARCHITECTURE.md: Code map). Each rule says what a package must not know.

const inside = (name) => `^packages/${name}/src/`;
const production = { pathNot: '(\\.test\\.ts$|/testing/|/suite/|/test/|/bench/)' };

/** A package may import these of ours, and no others. */
const layer = (name, allowed, why) => ({
  name: `${name}-layer`,
  severity: 'error',
  comment: why,
  from: { path: inside(name), ...production },
  to: {
    path: '^(packages|apps)/',
    pathNot: [name, ...allowed].map((other) => (other.includes('/') ? `^packages/${other}` : inside(other))),
  },
});

/**
 * Within a package a folder imports only from those before it, and the errors; the files beside the folders and
 * composition-root/ put everything together. Any other folder without a place in the order imports nothing.
 */
const order = (name, folders) => [
  {
    name: `${name}-order`,
    severity: 'error',
    comment: 'a folder needs a place in the order of its package, here and in ARCHITECTURE.md',
    from: {
      path: `${inside(name)}[^/]+/`,
      pathNot: [production.pathNot, '/composition-root/', ...folders.map((folder) => `${inside(name)}${folder}/`)],
    },
    to: { path: inside(name) },
  },
  ...folders.map((folder, place) => ({
    name: `${name}-order-${folder}`,
    severity: 'error',
    comment: `${folder} imports only from the folders before it: ${folders.slice(0, place).join(', ')}`,
    from: { path: `${inside(name)}${folder}/`, ...production },
    to: {
      path: inside(name),
      pathNot: [
        ...folders.slice(0, place + 1).map((lower) => `${inside(name)}${lower}/`),
        `${inside(name)}(gen/|errors\\.ts|rpc-credentials\\.ts)`,
      ],
    },
  })),
];

/** A library stands behind one directory. */
const contained = (name, homes) => ({
  name: `${name}-contained`,
  severity: 'error',
  comment: `${name} is imported only where it is wrapped`,
  from: { path: '^(packages|apps)/[^/]+/src/', pathNot: ['\\.test\\.ts$', '/testing/', '/test/', ...homes] },
  to: { path: `node_modules/${name}/` },
});

const META_CLIENT = 'meta-raft/src/client/';
const SERVICES = ['stdx', 'wal', 'storage-adapter', 'meta-raft', 'journal-engine', 'mqtt-broker', 'node-runtime'];
const OWN_META = ['meta-raft/src/memory/', 'meta-raft/src/index\\.ts'];

module.exports = {
  forbidden: [
    {
      name: 'no-circular',
      severity: 'error',
      comment: 'a cycle has no order to read it in',
      from: {},
      to: { circular: true },
    },
    {
      name: 'no-apps',
      severity: 'error',
      comment: 'nobody imports an app',
      from: { pathNot: '^apps/' },
      to: { path: '^apps/' },
    },
    {
      name: 'apps-apart',
      severity: 'error',
      comment: 'apps share functions, not each other',
      from: { path: '^apps/([^/]+)/' },
      to: { path: '^apps/', pathNot: '^apps/$1/' },
    },
    {
      name: 'no-tests-in-production',
      severity: 'error',
      comment: 'tests import sources, never the other way',
      from: production,
      to: { path: '\\.test\\.ts$' },
    },
    {
      name: 'no-testing-in-production',
      severity: 'error',
      comment: 'test harnesses stay behind ./testing and ./suite',
      from: { path: '^(packages|apps)/', pathNot: '(\\.test\\.ts$|/testing/|/suite/|/test/)' },
      to: { path: '/(testing|suite)/' },
    },
    {
      name: 'doors-only',
      severity: 'error',
      comment: 'a package is entered by its doors',
      from: { path: '^(packages|apps)/([^/]+)/' },
      to: {
        path: '^packages/[^/]+/src/',
        pathNot: [
          '^packages/$2/',
          '^packages/stdx/src/[^/]+\\.ts$',
          '/src/index\\.ts$',
          '^packages/node-runtime/src/rpc-nodes\\.ts$',
          '^packages/kafka-wire/src/apis\\.ts$',
          '^packages/mqtt-broker/src/(aedes|internal)\\.ts$',
          '^packages/admin/src/api-schemas/v2/(index|http-request)\\.ts$',
          '/src/(access|api-schemas|cli-parser|client|cluster|embedded|memory|processes|testing|suite|external|routed|tls)/index\\.ts$',
        ],
      },
    },
    layer('stdx', [], 'stdx knows no domain word'),
    layer('wal', ['stdx'], 'the log knows neither Raft nor the journal'),
    layer('storage-adapter', ['stdx', 'wal'], 'the contract knows no replication, nodes or MQTT'),
    ...order('meta-raft', ['core', 'state', 'driver', 'storage', 'client', 'service', 'transport', 'repair', 'memory']),
    ...order('wal', ['disk']),
    ...order('node-runtime', ['config', 'tls']),
    ...order('storage-adapter', [
      'contract',
      'memory',
      'level',
      'external-backend',
      'redis',
      'postgres',
      's3',
      'external',
      'routed',
    ]),
    layer('meta-raft', ['stdx', 'wal'], 'the metadata service knows no storage and no MQTT'),
    layer(
      'journal-engine',
      ['stdx', 'wal', 'storage-adapter', META_CLIENT, ...OWN_META],
      'the journal knows no Raft and no MQTT',
    ),
    {
      name: 'journal-engine-own-metadata',
      severity: 'error',
      comment: 'only a journal that is given no metadata opens its own; all other files use the client',
      from: { path: inside('journal-engine'), pathNot: [production.pathNot, '/own-metadata\\.ts$'] },
      to: { path: OWN_META.map((one) => `^packages/${one}`) },
    },
    ...order('journal-engine', [
      'model',
      'batch',
      'segment',
      'registry',
      'wal-frames',
      'replica',
      'shard',
      'replication',
      'disk',
      'lost-nodes',
      'repair',
      'recovery',
      'secondary-index',
      'retention',
      'tier',
      'cluster',
      'transport',
      'service',
      'client',
    ]),
    layer(
      'mqtt-broker',
      ['stdx', 'storage-adapter', META_CLIENT, ...OWN_META],
      'the broker knows the contract of storage, not the journal',
    ),
    {
      name: 'mqtt-broker-default-stores',
      severity: 'error',
      comment:
        'only a broker that is given no metadata, or has no peers, opens its own; all other files use the client',
      from: {
        path: inside('mqtt-broker'),
        pathNot: [production.pathNot, '/(default-stores|single-node-cluster)\\.ts$'],
      },
      to: { path: OWN_META.map((one) => `^packages/${one}`) },
    },
    ...order('mqtt-broker', [
      'protocol',
      'client',
      'diagnostics',
      'limits',
      'transport',
      'processes',
      'metadata',
      'losses',
      'access',
      'log',
      'uptime',
      'routing',
      'delivery',
      'session',
      'cluster',
      'shared-subscriptions',
      'retained',
      'publish',
      'will',
      'delayed',
      'streams',
      'dead-letters',
      'queues',
      'silence',
      'presence',
      'engine-api',
      'subscribe',
      'shard-lifecycle',
      'session-lifecycle',
      'compaction',
      'import',
      'admin',
      'connection',
      'workers',
      'sys',
      'aedes',
    ]),
    layer(
      'roles',
      [...SERVICES, 'bridges', 'kafka-server'],
      'starting a node needs no administration, backup or import',
    ),
    ...order('roles', [
      'terminal',
      'node-state',
      'broker-election',
      'fault-tolerance',
      'data-directory',
      'rpc-clients',
      'departure',
      'recovery',
      'memory',
      'node',
      'health',
      'start',
      'embedded',
    ]),
    layer('cluster', [...SERVICES, 'roles/src/embedded/'], 'an embedded node has no administration or bridges'),
    layer('backup', [...SERVICES, 'roles'], 'backup knows no command line'),
    ...order('backup', ['backups', 'recovery']),
    layer('mosquitto-import', [...SERVICES, 'roles'], 'the import writes settings and data; it runs no bridge'),
    ...order('mosquitto-import', ['bridges']),
    ...order('admin', ['api-schemas', 'cli-parser', 'peer-queries', 'operations', 'http-api', 'client', 'cli']),
    {
      name: 'admin-api-pure',
      severity: 'error',
      comment: 'the pages in the browser import it',
      from: { path: '^packages/admin/src/api-schemas/', ...production },
      to: { pathNot: ['^packages/admin/src/api-schemas/', 'node_modules/zod/'] },
    },
    layer('kafka-wire', ['stdx'], 'the codec knows neither side of a connection'),
    layer(
      'kafka-server',
      ['stdx', 'kafka-wire', 'mqtt-broker/src/(index|internal)\\.ts', META_CLIENT],
      'it reads streams through the broker',
    ),
    ...order('kafka-server', ['api', 'connection', 'cluster', 'topics', 'groups']),
    layer('bridges', ['stdx', 'kafka-wire', 'mqtt-broker/src/client/'], 'a bridge is a client of its own broker'),
    ...order('bridges', ['contract', 'client', 'queue', 'mqtt', 'sinks', 'postgres', 'webhook', 'kafka']),
    layer('node-runtime', ['stdx', 'wal', META_CLIENT], 'the runtime does not know what a service does'),
    {
      name: 'raft-core-pure',
      severity: 'error',
      comment: 'the core decides; the rim acts',
      from: { path: '^packages/meta-raft/src/core/', ...production },
      to: { pathNot: ['^packages/meta-raft/src/core/', '^packages/stdx/'] },
    },
    contained('aedes', ['^packages/mqtt-broker/src/(aedes|connection/broker-hooks\\.ts)']),
    contained('level', ['/level-[^/]+\\.ts$']),
    contained('memory-level', ['/level-[^/]+\\.ts$']),
    contained('@grpc/grpc-js', ['/(service|client|transport|gen)/', '/rpc-[^/]+\\.ts$', '^apps/', '/start-meta\\.ts$']),
    contained('ioredis', ['^packages/storage-adapter/src/redis/']),
    contained('pg', ['^packages/(storage-adapter|bridges)/src/postgres/']),
    contained('pino', ['^packages/node-runtime/src/logger\\.ts$']),
    contained('prom-client', ['^packages/node-runtime/src/metrics[^/]*\\.ts$']),
  ],
  options: {
    tsPreCompilationDeps: true,
    combinedDependencies: true,
    skipAnalysisNotInRules: true,
    doNotFollow: { path: 'node_modules' },
    exclude: { path: '(^|/)(dist|gen|\\.run-\\w+)/' },
    enhancedResolveOptions: {
      cachedInputFileSystem: { cacheDuration: 1_800_000 }, // no file changes during a run
      exportsFields: ['exports'],
      conditionNames: ['@robustmq/source', 'import', 'types', 'default'],
      extensions: ['.ts', '.js', '.json'],
    },
  },
};
