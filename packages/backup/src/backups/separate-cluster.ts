// Makes restored metadata that of a different cluster. The original may be running, or may be started again, so the
// new cluster shares nothing with it unless the operator takes over from it.

import { randomBytes } from 'node:crypto';
import { firstOffsetAt } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { BROKER_KEYS } from '@robustmq/mqtt-broker/cluster';
import { type Config, formatAddress, isLoopback, listNodes, otherStorages, RuntimeError } from '@robustmq/node-runtime';
import {
  assertOwnBridges,
  BACKUP_KEYS,
  BridgeMetadataStore,
  DECOMMISSIONED_NODES,
  forgetAllHolders,
  RESTORE_KEYS,
  type RestoreRecord,
  reachableNodes,
  readRestoreRecord,
  resetJoinedNodes,
  restoreSettings,
  storageNamespaces,
} from '@robustmq/roles';

export interface SeparationOptions {
  /** The original is lost, and the new cluster inherits its external storage and its bridges. */
  readonly takeOver: boolean;
  /** The metadata then still refers to the original's journal nodes, and to its segments in tiered storage. */
  readonly isMetadataOnly: boolean;
  readonly nowMs: number;
}

/** Offsets derive from the clock, and must stay below 2^53. */
const CLOCK_MS_MAX = Date.UTC(2200, 0);

/** Checks what needs no metadata, before the data directory is touched. Errors: BACKUP_REFUSED. */
export async function assertMayRestore(config: Config, nowMs: number): Promise<void> {
  if (config.meta.backend === 'etcd')
    throw refused('the metadata is in etcd (meta.backend): back it up and restore it with the tools of etcd');
  if (nowMs > CLOCK_MS_MAX)
    throw refused(`the clock of this machine shows ${new Date(nowMs).toISOString()}. Correct the clock`);
  const peers = peersOf(config);
  const [running] = await reachableNodes(peers);
  if (running !== undefined)
    throw refused(
      `node ${running} of meta.peers is running at ${peers.get(running)}, and a restore would create a second cluster beside it. If that cluster has survived, replace this node instead (docs/recovery.md). For a separate copy, list only this node in meta.peers`,
    );
}

/** Runs before any role has started. Errors: BACKUP_REFUSED, MetaError. */
export async function separateCluster(
  config: Config,
  meta: MetaClient,
  { takeOver, isMetadataOnly, nowMs }: SeparationOptions,
): Promise<RestoreRecord> {
  const nodes = (await listNodes(meta)).filter(({ roles }) => roles.includes('meta'));
  const original = new Map(
    nodes.flatMap(({ nodeId, addresses: { grpc } }) => (grpc === undefined ? [] : [[nodeId, grpc] as const])),
  );
  let record = { ...(await readRestoreRecord(meta)), firstOffset: firstOffsetAt(nowMs) };
  const storedBridges = await restoreSettings(meta, { isCopy: !takeOver, nowMs });
  if (takeOver) await assertStopped(original);
  else {
    assertNoPeerAmong(original, config);
    await assertOwnJoinList(original, config);
    await assertOwnAddress(original, config);
    const bridges = await new BridgeMetadataStore(meta).disown();
    const foreignBridges = [...new Set([...record.foreignBridges, ...bridges, ...storedBridges])];
    record = { firstOffset: record.firstOffset, storageId: randomId(), foreignBridges };
    assertOwnBridges(config, record);
  }
  record = { ...record, raftIds: isMetadataOnly ? undefined : [] };
  await meta.put(RESTORE_KEYS.record, Buffer.from(JSON.stringify(record)));
  if (!(takeOver && isMetadataOnly)) await meta.put(RESTORE_KEYS.tierId, Buffer.from(randomId()));
  await forgetAllHolders(meta);
  await resetJoinedNodes(meta, { keepsNodes: takeOver && isMetadataOnly });
  // A separate copy may use any node id.
  await meta.delete(takeOver ? { key: DECOMMISSIONED_NODES + config.node_id } : { prefix: DECOMMISSIONED_NODES });
  // Leases restart with their full TTL, so the keys of the original's processes would outlive the restore.
  for (const prefix of [BROKER_KEYS.brokers, 'mqtt/broker-arriving/']) await meta.delete({ prefix });
  for (const key of ['stopping-node', BACKUP_KEYS.running, BACKUP_KEYS.run, BACKUP_KEYS.clusterId])
    await meta.delete({ key });
  return record;
}

/** Tells the operator which external storage the new cluster uses. */
export function describeSeparation(config: Config, record: RestoreRecord, takeOver: boolean): string[] {
  if (takeOver)
    return ["this cluster takes over the original's external storage and bridges: never start the original again"];
  const used: readonly string[] = [config.storage.type, ...otherStorages(config)];
  return Object.entries(storageNamespaces(config, record))
    .filter(([type]) => used.includes(type))
    .map(
      ([type, namespace]) =>
        `${type} starts empty, under "${namespace}". If the original cluster is lost and its messages there are needed, empty the data directory and restore again with --take-over`,
    );
}

async function assertStopped(original: ReadonlyMap<number, string>): Promise<void> {
  const [running] = await reachableNodes(original);
  if (running !== undefined)
    throw refused(
      `--take-over replaces a lost cluster, but its node ${running} responds at ${original.get(running)}. Stop that node for good, or omit --take-over to create a separate copy`,
    );
}

/** Commands go to the nodes of meta.peers, so they would change the original once it runs again. */
function assertNoPeerAmong(original: ReadonlyMap<number, string>, config: Config): void {
  const addresses = new Set(original.values());
  for (const [node, address] of peersOf(config))
    if (addresses.has(address))
      throw refused(
        `meta.peers lists node ${node} at ${address}, an address of the original cluster. List only this node; or, if the original is lost, pass --take-over`,
      );
}

/** The copy would find the original through the list, and refuse to start. */
async function assertOwnJoinList(original: ReadonlyMap<number, string>, { join = [] }: Config): Promise<void> {
  const listed = join.map(formatAddress);
  const [running] = await reachableNodes(new Map([...original].filter(([, address]) => listed.includes(address))));
  if (running !== undefined)
    throw refused(
      `join lists ${original.get(running)}, where node ${running} of the original cluster responds. If that cluster has survived, replace this node instead (docs/recovery.md). For a separate copy, list only the machines of the copy`,
    );
}

/**
 * Settings that were copied from the original's machine still name that machine, so the copy would send its commands
 * and appends there. A loopback address always means this machine.
 */
async function assertOwnAddress(original: ReadonlyMap<number, string>, config: Config): Promise<void> {
  const own = [
    config.meta.peers.get(config.node_id),
    config.grpc.advertise,
    { host: config.advertise_host, port: config.grpc.bind.port },
  ];
  const addresses = own.flatMap((address) => (address && !isLoopback(address.host) ? formatAddress(address) : []));
  const [running] = await reachableNodes(new Map([...original].filter(([, address]) => addresses.includes(address))));
  if (running !== undefined)
    throw refused(
      `this node is configured with the address ${original.get(running)}, where a node of the original cluster responds. Give the copy its own address in meta.peers, advertise_host and grpc.bind`,
    );
}

function peersOf({ node_id: self, meta }: Config): ReadonlyMap<number, string> {
  const peers = [...meta.peers].filter(([node]) => node !== self);
  return new Map(peers.map(([node, address]) => [node, formatAddress(address)]));
}

const randomId = (): string => randomBytes(8).toString('hex');
const refused = (why: string): RuntimeError => new RuntimeError('BACKUP_REFUSED', why);
