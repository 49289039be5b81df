// Cross-field validation: finds settings that are valid individually but conflict with each other.

import { type Address, formatAddress, isLoopback } from './address.js';
import { otherStorages, singleWriterReason } from './storage-settings.js';

/** The settings that depend on each other. */
interface DependentSettings {
  readonly http: { readonly tls: Pick<RpcTlsSettings, 'cert' | 'key'> };
  readonly node_id: number;
  readonly join?: readonly Address[] | undefined;
  readonly roles: readonly string[];
  readonly grpc: {
    readonly bind: Address;
    readonly secret?: string | undefined;
    readonly additional_secret?: string | undefined;
    readonly tls: RpcTlsSettings;
  };
  readonly meta: {
    readonly backend: 'embedded' | 'etcd';
    readonly etcd: EtcdSettings;
    readonly join: boolean;
    readonly peers: ReadonlyMap<number, Address>;
    readonly bootstrap: boolean;
    readonly groups: readonly string[];
    readonly heartbeat_ms: number;
    readonly election_ms: number;
  };
  readonly journal: { readonly tier: BucketSettings };
  readonly backup: { readonly s3: Omit<BucketSettings, 'bucket'> };
  readonly storage: Parameters<typeof otherStorages>[0]['storage'] & {
    readonly redis: { readonly url?: string | undefined };
    readonly postgres: { readonly url?: string | undefined };
    readonly s3: BucketSettings;
  };
  readonly streams: Parameters<typeof otherStorages>[0]['streams'];
  readonly mqtt: {
    readonly limits: { readonly bytes_per_second: number };
    readonly cluster: {
      readonly brokers?: 'one' | 'many' | undefined;
      readonly bind?: Address | undefined;
      readonly advertise?: Address | undefined;
    };
    readonly auth: {
      readonly jwt: {
        readonly jwks_url?: string | undefined;
        readonly key_file?: string | undefined;
        readonly algorithms: readonly string[];
      };
    };
  };
}

interface BucketSettings {
  readonly bucket?: string | undefined;
  readonly access_key_id?: string | undefined;
  readonly secret_access_key?: string | undefined;
}

interface EtcdSettings {
  readonly endpoints: readonly string[];
  readonly username?: string | undefined;
  readonly password?: string | undefined;
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

interface RpcTlsSettings {
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly ca?: string | undefined;
}

export interface Conflict {
  readonly path: readonly string[];
  readonly message: string;
}

export function* settingConflicts(config: DependentSettings): Iterable<Conflict> {
  const { grpc, http, meta } = config;
  yield* rpcTlsConflicts(grpc.tls);
  for (const [name, other] of [
    ['cert', 'key'],
    ['key', 'cert'],
  ] as const)
    if (http.tls[name] === undefined && http.tls[other] !== undefined)
      yield { path: ['http', 'tls', name], message: `is required because http.tls.${other} is set` };
  // With `join`, assertClusterSecret() checks this, because the secret may be in a file of its own.
  if (!config.join && !isLoopback(grpc.bind.host) && grpc.secret === undefined && grpc.tls.ca === undefined) {
    yield {
      path: ['grpc', 'secret'],
      message: `is required because grpc.bind (${grpc.bind.host}) is reachable from other machines: set the same secret on every node, or set grpc.tls.cert, key and ca, or bind to 127.0.0.1`,
    };
  }
  if (grpc.additional_secret !== undefined && grpc.secret === undefined)
    yield { path: ['grpc', 'secret'], message: 'is required because grpc.additional_secret is set' };
  if (meta.election_ms < 4 * meta.heartbeat_ms) {
    yield {
      path: ['meta', 'election_ms'],
      message: `must be at least four times meta.heartbeat (${meta.heartbeat_ms}ms), so that one lost heartbeat does not start an election`,
    };
  }
  if (meta.join && meta.bootstrap) {
    yield {
      path: ['meta', 'bootstrap'],
      message: 'conflicts with meta.join: a new node either bootstraps a cluster or joins one',
    };
  }
  yield* joinConflicts(config);
  yield* storageConflicts(config);
  yield* clusterConflicts(config);
  const { bytes_per_second: bytesPerSecond } = config.mqtt.limits;
  if (bytesPerSecond > 0 && bytesPerSecond < 1024)
    yield { path: ['mqtt', 'limits', 'bytes_per_second'], message: 'must be 0 (unlimited) or at least 1024' };
  const buckets = [
    { path: ['storage', 's3'], given: config.storage.s3 },
    { path: ['journal', 'tier'], given: config.journal.tier },
    { path: ['backup', 's3'], given: config.backup.s3 },
  ];
  for (const { path, given } of buckets) {
    if ((given.access_key_id === undefined) === (given.secret_access_key === undefined)) continue;
    yield { path: [...path, 'secret_access_key'], message: 'and access_key_id must be set together' };
  }
  const { jwt } = config.mqtt.auth;
  if (jwt.jwks_url !== undefined && jwt.key_file !== undefined) {
    yield {
      path: ['mqtt', 'auth', 'jwt', 'key_file'],
      message: 'conflicts with mqtt.auth.jwt.jwks_url: set only one of them',
    };
  }
  const hasKeys = jwt.jwks_url !== undefined || jwt.key_file !== undefined;
  const hasAlgorithms = jwt.algorithms.length > 0;
  if (hasKeys !== hasAlgorithms) {
    yield {
      path: ['mqtt', 'auth', 'jwt', 'algorithms'],
      message: hasKeys ? 'must list the allowed signature algorithms, such as RS256' : 'needs a jwks_url or a key_file',
    };
  }
  if (meta.backend === 'etcd') yield* etcdConflicts(config);
  else yield* embeddedConflicts(config);
}

function* joinConflicts({ join, meta }: DependentSettings): Iterable<Conflict> {
  if (join === undefined) return;
  const listed = join.map(formatAddress);
  const repeated = listed.find((address, index) => listed.indexOf(address) < index);
  if (repeated !== undefined) yield { path: ['join'], message: `lists ${repeated} twice` };
  if (meta.backend === 'etcd') yield { path: ['join'], message: 'does not apply when meta.backend is etcd: remove it' };
  if (meta.bootstrap && join.length > 1)
    yield {
      path: ['meta', 'bootstrap'],
      message: 'applies only if join lists a single node. Several nodes form their cluster once all of them run',
    };
}

function* storageConflicts(config: DependentSettings): Iterable<Conflict> {
  const { storage } = config;
  const others = otherStorages(config);
  const locations = { redis: storage.redis.url, postgres: storage.postgres.url, s3: storage.s3.bucket };
  for (const [engine, location] of Object.entries(locations)) {
    // `engine` is a key of `locations`. A rule such as `-redis` discards that storage, which then needs no location.
    const isAdditionalStorage = others.has(engine as keyof typeof locations) && !storage.rules.includes(`-${engine}`);
    if (location !== undefined || (storage.type !== engine && !isAdditionalStorage)) continue;
    const because = storage.type === engine ? `storage.type is ${engine}` : `a storage rule or a stream uses ${engine}`;
    yield { path: ['storage', engine, engine === 's3' ? 'bucket' : 'url'], message: `is required because ${because}` };
  }
}

function* clusterConflicts(config: DependentSettings): Iterable<Conflict> {
  const { grpc, mqtt } = config;
  const { brokers, bind, advertise } = mqtt.cluster;
  const because = brokers === 'many' ? singleWriterReason(config) : undefined;
  if (because !== undefined)
    yield {
      path: ['mqtt', 'cluster', 'brokers'],
      message: `is "many", which requires a storage that supports several writers (journal, postgres, redis), but ${because}`,
    };
  if (advertise !== undefined && bind === undefined)
    yield {
      path: ['mqtt', 'cluster', 'bind'],
      message:
        'is required because mqtt.cluster.advertise is set, and the direct link has no default port: set it, or remove mqtt.cluster.advertise to use gRPC',
    };
  const isUnprotected = !config.join && grpc.secret === undefined && grpc.tls.ca === undefined;
  if (brokers !== 'one' && bind && !isLoopback(bind.host) && isUnprotected)
    yield {
      path: ['grpc', 'secret'],
      message: `is required because mqtt.cluster.bind (${bind.host}) is reachable from other machines: set the same secret on every node, or set grpc.tls.cert, key and ca`,
    };
}

function* rpcTlsConflicts(tls: RpcTlsSettings): Iterable<Conflict> {
  const names = ['cert', 'key', 'ca'] as const;
  const missing = names.filter((name) => tls[name] === undefined);
  if (missing.length === 0 || missing.length === names.length) return;
  for (const name of missing) {
    const message = 'is required because grpc.tls.cert, key and ca must be set together';
    yield { path: ['grpc', 'tls', name], message };
  }
}

function* embeddedConflicts({ roles, meta, node_id, join }: DependentSettings): Iterable<Conflict> {
  if (!meta.groups.includes('metadata')) {
    yield { path: ['meta', 'groups'], message: 'must include metadata, the group that stores the cluster membership' };
  }
  const hasMeta = roles.includes('meta');
  if (hasMeta && meta.peers.size > 0 && !meta.peers.has(node_id)) {
    yield {
      path: ['meta', 'peers'],
      message: `does not list this node (node_id ${node_id}), which has the meta role: add the node, or remove the role`,
    };
  }
  if (!hasMeta && meta.peers.size === 0 && join === undefined) {
    yield {
      path: ['join'],
      message:
        'is required without the meta role: list the nodes that have it, such as --join meta1,meta2,meta3. If the cluster has explicit node ids, set meta.peers instead',
    };
  }
  if (meta.etcd.endpoints.length > 0) {
    yield {
      path: ['meta', 'etcd', 'endpoints'],
      message: 'is set, but meta.backend is embedded: set meta.backend to etcd, or remove the endpoints',
    };
  }
}

function* etcdConflicts({ roles, meta }: DependentSettings): Iterable<Conflict> {
  const { endpoints, username, password, ca, cert, key } = meta.etcd;
  const at = (name: string, message: string): Conflict => ({ path: ['meta', 'etcd', name], message });
  if (roles.includes('meta')) {
    const message = 'contains meta, but meta.backend is etcd, which replaces that role: remove the role';
    yield { path: ['roles'], message };
  }
  const inapplicable = {
    peers: meta.peers.size > 0,
    join: meta.join,
    bootstrap: meta.bootstrap,
    groups: meta.groups.length > 1,
  };
  for (const [name, given] of Object.entries(inapplicable)) {
    const message = 'does not apply when meta.backend is etcd: remove it';
    if (given) yield { path: ['meta', name], message };
  }
  if (endpoints.length === 0) {
    yield at('endpoints', 'is required because meta.backend is etcd: list its members, such as 127.0.0.1:2379');
  }
  if ((username === undefined) !== (password === undefined)) {
    yield at(
      username === undefined ? 'username' : 'password',
      'is required because username and password must be set together',
    );
  }
  const httpsCount = endpoints.filter((endpoint) => endpoint.startsWith('https://')).length;
  if (httpsCount > 0 && httpsCount < endpoints.length) {
    yield at('endpoints', 'must either all use https or all use http');
  }
  if (httpsCount === 0 && (ca ?? cert ?? key) !== undefined) {
    yield at('endpoints', 'must be https://host:port because meta.etcd has TLS files');
  }
  if ((cert === undefined) !== (key === undefined)) {
    yield at(cert === undefined ? 'cert' : 'key', 'is required because cert and key must be set together');
  }
}
