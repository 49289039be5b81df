// Derives `node_id`, `meta.peers` and related settings for a node that is started with `join`. The cluster assigns
// these values, and the node keeps them in join.json (join-record.ts).

import { join as joinPath } from 'node:path';
import { SAMPLE_SECRET } from '@robustmq/stdx/derived-certificates';
import { RuntimeError } from '../errors.js';
import { type Address, parseAddress } from './address.js';
import { JOIN_FILE, type JoinRecord, readJoinRecord } from './join-record.js';
import type { Settings } from './schema.js';
import type { ValidSettings } from './schema-validation.js';
import type { Assignment, Warn } from './setting-assignment.js';

const ASSIGNED_SETTINGS = /^(node_id|meta\.join|meta\.peers)(\.|$)/;
const GRPC_PORT = 1228;

/** The configuration sources, extended by what join.json records. */
interface RecalledSources {
  /** The assignments of each source, in ascending precedence. */
  readonly sources: (readonly Assignment[])[];
  /** The content of join.json. Set if the node has an id, and is not configured with meta.peers instead. */
  readonly record: JoinRecord | undefined;
}

/**
 * Adds the settings from join.json as the source with the lowest precedence. Drops, with a warning, explicit values for
 * the settings that the cluster assigns.
 */
export function recallJoin(written: readonly (readonly Assignment[])[], warn: Warn): RecalledSources {
  const keyOf = ({ path }: Assignment) => path.join('.');
  const all = written.flat();
  const dataPath = String(all.findLast((one) => keyOf(one) === 'data_path')?.value ?? './data');
  const isJoinGiven = all.some((one) => keyOf(one) === 'join');
  const arePeersGiven = all.some((one) => keyOf(one).startsWith('meta.peers'));
  const found = isJoinGiven || !arePeersGiven ? readJoinRecord(dataPath) : undefined;
  const record = found?.assignment === undefined ? undefined : found;
  if (!isJoinGiven && !record) return { sources: [...written], record };
  const ignored = new Set(all.flatMap((one) => ASSIGNED_SETTINGS.exec(keyOf(one))?.[1] ?? []));
  if (ignored.size > 0) warn(`join is set, so the cluster assigns ids and peers: remove ${[...ignored].join(' and ')}`);
  const recalled = {
    cluster_name: record?.cluster_name,
    ...(!isJoinGiven && { join: record?.list, roles: record?.assignment?.roles }),
    ...(!isJoinGiven &&
      !all.some((one) => keyOf(one) === 'grpc.tls.ca') && { 'grpc.tls.from_secret': record?.from_secret }),
  };
  const origin = joinPath(dataPath, JOIN_FILE);
  const fromJoinFile = Object.entries(recalled).flatMap(([key, value]) =>
    value === undefined ? [] : [{ path: key.split('.'), value, origin }],
  );
  const given = written.map((source) => source.filter((one) => !ASSIGNED_SETTINGS.test(keyOf(one))));
  return { sources: [fromJoinFile, ...given], record };
}

/** Applies the defaults of `join`, and the id and peers that the cluster has assigned to the node, if it has any. */
export function withJoin(valid: ValidSettings, record: JoinRecord | undefined, warn: Warn): ValidSettings {
  const settings = withAssignment(valid.settings, record, valid.given);
  if (record === undefined) return { ...valid, settings };
  if (valid.given.has('roles') && valid.settings.roles.includes('meta') && !settings.roles.includes('meta'))
    warn('roles contains meta, but join did not list this node when it joined, so it runs only its other roles');
  return { ...valid, settings, origins: new Map(valid.origins).set('node_id', 'assigned by the cluster') };
}

function withAssignment(
  settings: Settings,
  record: JoinRecord | undefined,
  given: ReadonlyMap<string, unknown>,
): Settings {
  const { join, meta } = settings;
  if (join === undefined) return settings;
  const { tls } = settings.grpc;
  const grpc = {
    ...settings.grpc,
    bind: given.has('grpc.bind') ? settings.grpc.bind : { host: bindHostFor(join), port: GRPC_PORT },
    tls: { ...tls, from_secret: tls.from_secret ?? tls.ca === undefined },
  };
  if (record?.assignment === undefined) return { ...settings, grpc };
  const { node_id: nodeId, is_founder: isFounder, peers } = record.assignment;
  const ownAddress = parsed(record.assignment.address);
  const host = settings.advertise_host ?? grpc.advertise?.host ?? ownAddress.host;
  const isVoter = nodeId in peers;
  const roles = settings.roles.filter((role) => isVoter || role !== 'meta');
  return {
    ...settings,
    node_id: nodeId,
    advertise_host: host,
    roles: roles.length > 0 ? roles : settings.roles, // the node refuses to start without a role
    grpc: { ...grpc, advertise: grpc.advertise ?? (isVoter ? { host, port: ownAddress.port } : undefined) },
    meta: {
      ...meta,
      peers: new Map(Object.entries(peers).map(([id, address]) => [Number(id), parsed(address)])),
      // A sole member, for example after a restore, has no cluster to join.
      join: isVoter && !isFounder && Object.keys(peers).length > 1,
      bootstrap: false,
    },
  };
}

const parsed = (text: string): Address => parseAddress(text) as Address; // readJoinRecord() has validated it

function bindHostFor(list: readonly Address[]): string {
  if (list.some(({ host }) => host.includes(':'))) return '::';
  return list.every(({ host }) => /^(localhost|127\.0\.0\.1)$/.test(host)) ? '127.0.0.1' : '0.0.0.0';
}

/**
 * Rejects a secret that gRPC cannot send, before grpc-js does, because its error would quote the secret. Errors:
 * CONFIG_INVALID.
 */
export function assertSendableSecret(secret: string | undefined): void {
  if (secret !== undefined && /[^ -~]/.test(secret))
    throw new RuntimeError(
      'CONFIG_INVALID',
      'grpc.secret must consist of printable ASCII characters, because gRPC can send no others. If it was read from a file, remove the final newline',
    );
}

/**
 * Checks that the cluster's secret is set where it is required. This is separate from loading the configuration,
 * because a command such as `status` needs no secret. Errors: CONFIG_INVALID.
 */
export function assertClusterSecret({
  join,
  meta,
  grpc: { secret, additional_secret, tls },
}: Pick<Settings, 'join' | 'grpc'> & Partial<Pick<Settings, 'meta'>>): void {
  // With `join`, only the cluster assigns peers.
  const hasJoined = join !== undefined && meta !== undefined && meta.peers.size > 0;
  if (secret === undefined && (tls.from_secret || (join !== undefined && tls.ca === undefined)))
    throw new RuntimeError(
      'CONFIG_INVALID',
      hasJoined
        ? "the secret of the cluster is required, because this node has joined one: set ROBUSTMQ_GRPC__SECRET to the value with which its nodes were started, or pass the node's configuration file with --config"
        : 'the secret of the cluster is required: set ROBUSTMQ_GRPC__SECRET or grpc.secret to the same value on every node. If the cluster has no secret yet, generate one: openssl rand -hex 32',
    );
  // 0.14.0 accepted the sample with explicit ids, and a node with a new secret could not reach the running ones.
  const upgradeStep =
    join === undefined
      ? '. To upgrade a cluster that already runs with it, first set grpc.tls.from_secret = false on every node, and rotate the secret afterwards'
      : '';
  if (tls.from_secret && (secret === SAMPLE_SECRET || additional_secret === SAMPLE_SECRET))
    throw new RuntimeError(
      'CONFIG_INVALID',
      `the secret is the sample text of the manual, so anyone could derive the cluster's certificates. Generate one: openssl rand -hex 32${upgradeStep}`,
    );
}
