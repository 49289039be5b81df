// Where the broker of a node keeps messages: the storage that storage.type names, and those that rules and streams
// name.

import { chmod } from 'node:fs/promises';
import { RemoteShardStorage } from '@robustmq/journal-engine/client';
import { type CheckResult, type Config, otherStorages, RuntimeError } from '@robustmq/node-runtime';
import { unreachable } from '@robustmq/stdx/assert';
import {
  LevelShardStorage,
  MemoryShardStorage,
  parseOffset,
  type ShardStorage,
  StorageError,
} from '@robustmq/storage-adapter';
import {
  ExternalShardStorage,
  openPostgresStorage,
  openRedisStorage,
  openS3Storage,
} from '@robustmq/storage-adapter/external';
import { RoutedShardStorage } from '@robustmq/storage-adapter/routed';
import type { BrokerClaim } from '../claim/broker-claim.js';
import { lastLook } from '../health/cached-probe.js';
import { StorageHealth } from '../health/storage-health.js';
import { closesWhenRecalled, type Node, pathOf, takesPart } from '../node/node.js';
import { whenThere } from '../rpc-clients/retry-until-ready.js';
import { JournalNodeList } from './journal-node-list.js';
import type { MetaRole } from './meta-role.js';
import { StorageOffsets } from './storage-offsets.js';

type StorageType = Config['storage']['type'];

export interface StorageRole extends AsyncDisposable {
  readonly storage: ShardStorage;
  /** Further storages, each under the name that storage rules and streams give it. */
  readonly others: Readonly<Partial<Record<StorageType, ShardStorage>>>;
}

export interface StorageRoleDeps {
  readonly meta: Pick<MetaRole, 'client' | 'clientOf'>;
  /** The journal of this process, when no other node has a part in it. It is closed by whoever started it. */
  readonly journal: ShardStorage | undefined;
  /** Brokers that serve together each speak with the journal as one of several. */
  readonly claim: BrokerClaim;
}

/** So long publishers are held while a shard takes nothing, in milliseconds; then they are refused. */
const HELD_MS_MAX = 300_000;
/** Offsets to a millisecond: more than a stream ever takes, so that each life begins above the one before. */
const OFFSETS_PER_MS = 1000;

/** Waits for those that are not there yet; the step's deadline is the limit. */
export async function startStorageRole(node: Node, deps: StorageRoleDeps, signal: AbortSignal): Promise<StorageRole> {
  const { config } = node;
  const { type, rules } = config.storage;
  const opened: Pick<ShardStorage, 'close'>[] = [];
  const close = closesWhenRecalled(node, async () => {
    for (const storage of opened.reverse()) await storage.close();
  });
  const open = async (wanted: StorageType): Promise<ShardStorage> => {
    if (wanted === 'journal' && deps.journal && deps.claim.join === undefined) return deps.journal;
    const mayRollBack = wanted === 'redis' || wanted === 'postgres';
    const offsets = mayRollBack
      ? await StorageOffsets.read(wanted, {
          meta: deps.meta.client,
          clock: node.clock,
          logger: node.log.child({ part: 'storage' }),
        })
      : undefined;
    const storage = await whenThere(node, `the storage ${wanted}`, {
      signal,
      open: () =>
        openStorage(node, wanted, { meta: deps.meta, offsets }).catch((error: unknown) => {
          throw withSetting(error, `storage.${wanted}`);
        }),
    });
    if (offsets && storage instanceof ExternalShardStorage) {
      offsets.follow(storage);
      opened.push(offsets); // closed after the storage, whose last appends count
    }
    opened.push(storage);
    return storage;
  };
  try {
    const main = await open(type);
    // A node that carries the journal answers for its own part of it.
    if (!takesPart(node, 'journal') || type !== 'journal') {
      const health = new StorageHealth(type, main, node.clock);
      node.health.bind(
        'storage',
        lastLook(() => health.check(), node.clock),
      );
    } else if (main instanceof RemoteShardStorage) {
      const health = new StorageHealth(type, main, node.clock);
      node.health.bind('shards', () => health.checkWrites());
    }
    const others: Partial<Record<StorageType, ShardStorage>> = {};
    for (const name of otherStorages(config)) {
      // `-`: what lies there is given up
      const other = rules.includes(`-${name}`) ? fleetingStorage(node) : await open(name);
      others[name] = other;
      const health = new StorageHealth(name, other, node.clock);
      node.health.bind(
        `storage ${name}`,
        lastLook(async () => withoutHarm(await health.check()), node.clock),
      );
    }
    return { storage: withMemoryStreams(node, main), others, [Symbol.asyncDispose]: close };
  } catch (error) {
    await close();
    throw error;
  }
}

/** Returns the error with the table of the settings that must change, where a driver refuses them. */
export function withSetting(error: unknown, table: string): unknown {
  if (!(error instanceof StorageError) || error.next !== 'never') return error;
  const text = `${table}: ${error.message}`;
  return error.code === 'INVALID_ARGUMENT'
    ? new RuntimeError('CONFIG_INVALID', text, { cause: error })
    : new StorageError(error.code, text, { cause: error });
}

/** Nothing of it is there after a restart, and readers that come back are told so: their offsets lie below. */
function fleetingStorage({ clock }: Node): MemoryShardStorage {
  return new MemoryShardStorage({ clock, firstOffset: parseOffset(Math.floor(clock.wallTime()) * OFFSETS_PER_MS) });
}

/** Streams with store=memory lie in this process, all else where it lay. */
function withMemoryStreams(node: Node, storage: ShardStorage): ShardStorage {
  if (!node.config.mqtt.topics.streams.some((line) => / store=memory /.test(line))) return storage;
  return new RoutedShardStorage({ fallback: storage, memory: fleetingStorage(node) });
}

/** A cluster has a place of its own in an engine that others may use as well. */
async function openStorage(
  node: Node,
  type: StorageType,
  { meta, offsets }: Pick<StorageRoleDeps, 'meta'> & { readonly offsets: StorageOffsets | undefined },
): Promise<ShardStorage> {
  const { clock, log, config } = node;
  const { storage, cluster_name: cluster } = config;
  const deps = { clock, logger: log.child({ part: 'storage' }), ...(offsets && { resumeAt: offsets.resumeAt }) };
  switch (type) {
    case 'journal':
      return await openRemoteJournal(node, meta);
    case 'memory':
      return fleetingStorage(node);
    case 'level': {
      const directory = pathOf(node, 'level');
      // Earlier versions left it open to every account of the machine, with all messages.
      await chmod(directory, 0o750).catch(() => {}); // it is not there yet, or another account has made it
      return await LevelShardStorage.open({ directory }, deps);
    }
    case 'redis': {
      const { url = '', prefix, settings_check: settingsCheck } = storage.redis; // without a url it was refused
      const { sentinels: addresses, sentinel_username: username, sentinel_password: password } = storage.redis;
      const sentinel = addresses.length === 0 ? undefined : { addresses, username, password };
      return await openRedisStorage({ url, sentinel, prefix: `${prefix}${cluster}:`, settingsCheck }, deps);
    }
    case 's3': {
      const { bucket = '', endpoint, region, prefix, access_key_id: id, secret_access_key: secret } = storage.s3; // without a bucket it was refused
      const credentials =
        id === undefined || secret === undefined ? {} : { credentials: { accessKeyId: id, secretAccessKey: secret } };
      const place = { bucket, prefix: `${prefix}${cluster}/`, ...credentials };
      const givenRegion = node.loaded.given.has('storage.s3.region') && { region }; // otherwise the SDK looks for it
      return await openS3Storage({ ...place, ...(endpoint === undefined ? {} : { endpoint }), ...givenRegion }, deps);
    }
    case 'postgres': {
      const { url = '', schema } = storage.postgres; // without a url it was refused
      return await openPostgresStorage({ url, schema }, deps);
    }
    default:
      return unreachable(type);
  }
}

function openRemoteJournal(
  { config, clock, prng, metrics, tls, log }: Node,
  { client: meta, clientOf }: StorageRoleDeps['meta'],
): Promise<RemoteShardStorage> {
  // A call to a node that stands still would wait for it, and others write its shards by then.
  const nodes = new JournalNodeList(meta, clock, 'alive');
  const findNodes = () => nodes.find();
  return RemoteShardStorage.open(
    {
      ...{ clusterName: config.cluster_name, secret: config.grpc.secret, credentials: tls?.client },
      giveUpMs: HELD_MS_MAX,
    },
    {
      logger: log.child({ part: 'storage' }),
      clock,
      prng: prng.fork('journal'),
      metrics,
      meta,
      offsets: clientOf('offset'),
      findNodes,
      nodeId: config.node_id,
    },
  );
}

/** The topics of all other storages are served, so clients may be sent here. */
const withoutHarm = (result: CheckResult): CheckResult =>
  result.ok ? result : { ok: true, degraded: true, detail: result.reason };
