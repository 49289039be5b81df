// Assigns message shards to streams and to the storages named by storage rules. These shards are numbered after the
// shards over which topics are hashed. Shard names:
//   - `mqtt/<tenant>/streams/<slot>-<name>` holds the messages of a stream in the default storage.
//   - `mqtt/<tenant>/streams/<slot>-<name>.<storage>` is an empty shard that reserves the slot for a stream in another
//     storage. The name is empty for storage rules.
//   - `mqtt/<tenant>/at/<storage>/<name>` holds the messages in that storage. The name is `messages` for storage rules.
//   - `mqtt/<tenant>/message-shards/<i>-of-<n>` holds the messages of the publishers that hash to it. Its slot is
//     reserved by `streams/<slot>-.message_shards.<i>-of-<n>`. A version without such shards reads that as an unknown
//     storage, and refuses to start.
//
// Invariants:
//   - A slot determines the shard number, and stored session state refers to that number. A stream or storage (the
//     slot's holder) therefore keeps its slot even if it is removed from the configuration. A new holder takes the next
//     slot.
//   - The shard of a memory stream ends with the process. If the stream is removed, an empty shard fills its slot.
//   - Startup fails if a storage that holds a shard is unavailable, because the shard may contain queued messages.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { ShardConfig, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { RoutedShardStorage } from '@robustmq/storage-adapter/routed';
import type { Warn } from '../../protocol/config-entry-parser.js';
import { MqttError } from '../../protocol/errors.js';
import type { OpenShards } from './opened-shard-types.js';
import { DEFAULT_STORAGE } from './storage-rules.js';

/** A stream or storage that needs a shard. */
export interface SlotHolder {
  /** The stream name. Empty for the shard of storage rules. */
  readonly name: string;
  readonly storage: string;
  readonly config: ShardConfig;
}

export interface ShardSlots {
  readonly shards: OpenShards;
  /** The holder of each slot. */
  readonly labels: readonly string[];
}

/** The holder of each slot. Undefined for a free slot. */
export type SlotLabels = readonly (string | undefined)[];

/** Coordinates slot assignment between the brokers of a cluster. */
export interface SlotAgreement {
  /**
   * Returns the agreed slots. `inStorage` lists the slots whose shards exist, and the number of shards before them.
   * `assign` gives slots to the new holders. Its result is ignored while other brokers are listed. The new holders
   * then get their slots at runtime.
   */
  agree(
    inStorage: { readonly labels: SlotLabels; readonly behind: number },
    assign: (labels: SlotLabels) => SlotLabels,
  ): Promise<SlotLabels>;
}

interface SlotDeps {
  /** The combined storage from allStorages(). */
  readonly storage: ShardStorage;
  readonly tenant: string;
  /** The names of the non-default storages. */
  readonly otherStorages: readonly string[];
  readonly agreement?: SlotAgreement | undefined;
  /** Returns the settings of one of `count` publisher shards. */
  readonly publisherConfig: (count: number) => ShardConfig;
  /** Number of message shards before the first slot. */
  readonly behind: number;
  readonly warn?: Warn | undefined;
  /** Given at startup. A running broker applies a shorter retention itself (lower-retention.ts). */
  readonly clock?: Clock | undefined;
}

/** Bounded because every persistent session has a cursor in every slot, even in that of a removed stream. */
const SLOTS_MAX = 1024;

/** Returns the name prefix of all slot shards. */
export const slotPrefix = (tenant: string): string => `mqtt/${tenant}/streams/`;

/** Returns the part of a shard name that identifies the slot's holder. */
export const labelOf = ({ name, storage }: Pick<SlotHolder, 'name' | 'storage'>): string =>
  storage === DEFAULT_STORAGE ? name : `${name}.${storage}`;

/** Returns the holders of `count` publisher shards. A single one is shard 0, which needs no slot. */
export const publisherHolders = (count: number): SlotHolder[] =>
  Array.from({ length: count > 1 ? count : 0 }, (_, n) => ({
    name: `.message_shards.${n + 1}-of-${count}`,
    storage: DEFAULT_STORAGE,
    config: { cleanup: 'keep' },
  }));

/** Returns undefined for the label of a stream or storage. */
export function parsePublisherLabel(label: string): { readonly name: string; readonly count: number } | undefined {
  const [, name, count] = /^\.message_shards\.(\d+-of-(\d+))$/.exec(label) ?? [];
  return name === undefined ? undefined : { name, count: Number(count) };
}

/** Checks that the storage of each holder is available. Errors: INVALID_OPTION. */
export function checkStorages(holders: readonly SlotHolder[], otherStorages: readonly string[]): void {
  for (const { name, storage } of holders) {
    if (storage === DEFAULT_STORAGE || otherStorages.includes(storage)) continue;
    const who = name === '' ? 'a storage rule' : `the stream ${name}`;
    const given = `${otherStorages.join(', ') || 'only the default storage'}. Storages are opened at startup`;
    throw new MqttError('INVALID_OPTION', `${who} names the storage "${storage}"; given: ${given}`);
  }
}

/** Creates and opens the slot shards. Errors: StorageError, INVALID_OPTION. */
export async function openSlots(holders: readonly SlotHolder[], deps: SlotDeps): Promise<ShardSlots> {
  checkStorages(holders, deps.otherStorages);
  const prefix = slotPrefix(deps.tenant);
  const inStorage: string[] = [];
  for (const shard of await deps.storage.listShards(prefix)) {
    const [, slot, label] = /^(\d+)-(.+)$/.exec(shard.slice(prefix.length)) ?? [];
    if (slot !== undefined && label !== undefined) hold(inStorage, { slot: Number(slot), label });
  }
  const assign = (known: SlotLabels) => withSlots(known, holders);
  const agreed = (await deps.agreement?.agree({ labels: inStorage, behind: deps.behind }, assign)) ?? assign(inStorage);
  const labels = filled(agreed);
  let previous: Promise<unknown> | undefined;
  const opened = await Promise.all(
    labels.map(async (label, slot) => {
      if (label === vacantLabel(slot) && inStorage[slot] === undefined)
        deps.warn?.(
          `the stream in slot ${slot} of ${prefix} is gone, as it is when a stream with store = "memory" is removed`,
        );
      const holder = holders.find((one) => labelOf(one) === label);
      const open = () => openSlot({ label, id: `${prefix}${slot}-${label}`, config: holder?.config }, deps);
      // On a standalone broker, only the shards record the slots. Create them in order, so that a failure leaves no gap.
      const opening = previous?.then(open) ?? open();
      if (deps.agreement === undefined || inStorage[slot] === undefined) previous = opening;
      return await opening;
    }),
  );
  return {
    shards: {
      ids: opened.map(({ shard }) => shard),
      starts: opened.map(({ logStart }) => logStart),
      ends: opened.map(({ end }) => end),
    },
    labels,
  };
}

/** Earlier versions take it for a removed stream. */
const vacantLabel = (slot: number): string => `_vacant-${slot}`;

const filled = (labels: SlotLabels): string[] => Array.from(labels, (label, slot) => label ?? vacantLabel(slot));

const isInMemory = ({ durability }: ShardConfig): boolean => durability?.kind === 'memory';

function hold(labels: string[], { slot, label }: { readonly slot: number; readonly label: string }): void {
  const holder = labels[slot];
  if (holder !== undefined)
    throw new MqttError(
      'INVALID_OPTION',
      `the streams ${holder} and ${label} both hold slot ${slot}: delete the empty one`,
    );
  labels[slot] = label;
}

/**
 * Assigns slots to new holders. An in-memory stream leaves no shard after a restart, so it takes the first free slot. A
 * persistent stream never reuses a slot, because sessions may still have cursors for that slot. Those cursors could be
 * beyond the log end of the new stream.
 */
export function withSlots(known: SlotLabels, holders: readonly SlotHolder[]): SlotLabels {
  const labels = Array.from(known); // without holes
  const isNew = (holder: SlotHolder) => !labels.includes(labelOf(holder));
  const isVolatile = ({ config }: SlotHolder) => isInMemory(config);
  for (const holder of holders.filter(isVolatile).filter(isNew)) {
    const free = labels.indexOf(undefined);
    labels[free < 0 ? labels.length : free] = labelOf(holder);
  }
  for (const holder of holders.filter(isNew)) labels.push(labelOf(holder));
  if (labels.length > SLOTS_MAX)
    throw new MqttError('INVALID_OPTION', `at most ${SLOTS_MAX} stream names can ever be used: reuse an earlier name`);
  const isPersistent = known.every((label, slot) => label === undefined || labels[slot] === label);
  assert(isPersistent, 'slots must not be removed: sessions have cursors in them');
  return filled(labels);
}

/** Opens the shard of a slot. Without `config`, the holder is no longer configured and the shard keeps its settings. */
async function openSlot(
  { label, id, config }: { readonly label: string; readonly id: string; readonly config: ShardConfig | undefined },
  deps: SlotDeps,
) {
  const { storage, tenant, otherStorages, publisherConfig, warn } = deps;
  const publishers = parsePublisherLabel(label);
  if (publishers !== undefined) {
    await storage.createShard(id, { cleanup: 'keep' });
    const shard = `mqtt/${tenant}/message-shards/${publishers.name}`;
    return await storage.describeShard(await storage.createShard(shard, publisherConfig(publishers.count)));
  }
  const [name, elsewhere] = label.split('.');
  if (elsewhere === undefined) {
    const exists = async () => (await storage.listShards(id)).includes(id as ShardId);
    const isOnDisk = async () => (await exists()) && !isInMemory((await storage.describeShard(id as ShardId)).config);
    if (config !== undefined && isInMemory(config) && (await isOnDisk())) {
      warn?.(`the stream ${name} stays on disk, where it may have queued messages: rename it to use store = "memory"`);
      const { durability: _memory, ...onDisk } = config;
      await storage.createShard(id, onDisk);
    } else if (config !== undefined) await configure(id, config, deps);
    else if (!(await exists()))
      // The slot is vacant, or another starting broker has reserved it, but has not created the shard yet.
      await storage.createShard(id, { cleanup: 'delete' });
    return await storage.describeShard(id as ShardId); // was listed, or created just now
  }
  if (!otherStorages.includes(elsewhere))
    throw new MqttError(
      'INVALID_OPTION',
      `${name === '' ? 'messages of topics' : `the stream ${name}`} are in the storage "${elsewhere}", which is no longer configured: it may hold queued messages. Add "${elsewhere}" to storage.rules to deliver them, or "-${elsewhere}" to discard them; an embedded broker needs it in \`storages\``,
    );
  await storage.createShard(id, { cleanup: 'keep' });
  const there = `${prefixIn(tenant, elsewhere)}${name === '' ? 'messages' : name}`;
  const isThere = (await storage.listShards(there)).includes(there as ShardId); // only compared
  if (config !== undefined || !isThere) await configure(there, config ?? { cleanup: 'delete' }, deps);
  return await storage.describeShard(there as ShardId); // as above
}

/** Returns the name prefix of a tenant's shards in a non-default storage. */
const prefixIn = (tenant: string, storage: string): string => `mqtt/${tenant}/at/${storage}/`;

/** Combines the default storage and the named storages into one, which routes by shard name. */
export function allStorages(
  storage: ShardStorage,
  {
    tenant,
    otherStorages,
  }: { readonly tenant: string; readonly otherStorages: Readonly<Record<string, ShardStorage>> },
): ShardStorage {
  const routes = Object.entries(otherStorages).map(([name, other]) => ({
    prefix: prefixIn(tenant, name),
    storage: other,
  }));
  return routes.length === 0 ? storage : new RoutedShardStorage({ fallback: storage, routes });
}

/** An operator has chosen a shorter retention, so it counts a gap between runs that storage still disregards. */
async function configure(name: string, config: ShardConfig, { storage, clock }: SlotDeps): Promise<void> {
  const { retentionMs } = config;
  const hasGrace = clock?.steps?.grace !== undefined && retentionMs !== undefined;
  const known = hasGrace ? (await storage.listShards(name)).find((shard) => shard === name) : undefined;
  const before = known && (await storage.describeShard(known)).config;
  const id = await storage.createShard(name, config);
  if (hasGrace && before && retentionMs < (before.retentionMs ?? Number.POSITIVE_INFINITY))
    await storage.trim(id, await storage.offsetAtTime(id, Math.max(0, clock.wallTime() - retentionMs)));
}
