// Encodes and decodes meta.json. node-identity.ts documents the fields.

import type { Disk } from '@robustmq/wal';
import type { Incarnation, NodeId } from '../core/types.js';
import { MetaError, REPAIR_OR_REPLACE } from '../errors.js';

export type Incarnations = ReadonlyMap<NodeId, Incarnation>;

export interface NodeIdentity {
  readonly cluster: string;
  readonly node: NodeId;
  readonly incarnation: Incarnation;
  /** Undefined until the node belongs to a cluster. */
  readonly clusterId: string | undefined;
  readonly joined: boolean;
  /** The founders that this node has seen. Empty if it joined an existing cluster, or if the directory had format 1. */
  readonly founders: Incarnations;
  readonly agreed: boolean;
  readonly peers: Incarnations;
  readonly begun: boolean;
  readonly formerIds: readonly string[];
}

export const IDENTITY_FILE = 'meta.json';
export const DEFAULT_CLUSTER_NAME = 'robustmq';
const FORMAT = 2;
const FORMAT_WITHOUT_INCARNATION = 1;
const BYTES_MAX = 1024 * 1024;

/** Resolves with undefined if the file does not exist. */
export async function readIdentityText(disk: Disk, path: string): Promise<string | undefined> {
  if (!(await disk.exists(path))) return undefined;
  const file = await disk.open(path, 'read');
  try {
    const bytes = Buffer.alloc(Math.min(await file.size(), BYTES_MAX));
    const length = await file.read(bytes, 0);
    return bytes.toString('utf8', 0, length);
  } finally {
    await file.close();
  }
}

export function encodeIdentity(identity: NodeIdentity): string {
  const { cluster, node, incarnation, clusterId, joined, founders, agreed, peers, begun, formerIds } = identity;
  const fields = {
    format: FORMAT,
    cluster,
    node,
    incarnation,
    cluster_id: clusterId,
    joined: joined || undefined,
    founders: founders.size > 0 ? Object.fromEntries(founders) : undefined,
    agreed: agreed || undefined,
    peers: peers.size > 0 ? Object.fromEntries(peers) : undefined,
    begun: begun || undefined,
    former_ids: formerIds.length > 0 ? formerIds : undefined,
  };
  return `${JSON.stringify(fields)}\n`;
}

/** Decodes meta.json. Format 1 has no incarnation, so the field is empty and the caller must generate it. */
export function decodeIdentity(path: string, text: string): NodeIdentity {
  const fields = parse(path, text);
  const { format } = fields;
  if (typeof format === 'number' && format !== FORMAT && format !== FORMAT_WITHOUT_INCARNATION) {
    const advice = 'Start the version that wrote it, or give this node its own directory';
    throw new MetaError(
      'DIRECTORY_MISMATCH',
      `${path} has format ${format}; this version supports formats ${FORMAT_WITHOUT_INCARNATION} and ${FORMAT}. ${advice}.`,
    );
  }
  const { cluster, cluster_id: clusterId, node, incarnation = '', former_ids: formerIds = [] } = fields;
  const { joined, founders, agreed, peers, begun } = fields;
  if (typeof cluster !== 'string' || typeof incarnation !== 'string') throw unreadable(path);
  if (typeof node !== 'number' || !Number.isSafeInteger(node)) throw unreadable(path);
  if (clusterId !== undefined && typeof clusterId !== 'string') throw unreadable(path);
  if (format === FORMAT ? incarnation === '' : format !== FORMAT_WITHOUT_INCARNATION || clusterId === undefined)
    throw unreadable(path);
  if (!Array.isArray(formerIds) || formerIds.some((id) => typeof id !== 'string')) throw unreadable(path);
  return {
    cluster,
    node,
    incarnation,
    clusterId,
    joined: joined === true,
    founders: incarnationsIn(path, founders),
    agreed: agreed === true,
    peers: incarnationsIn(path, peers),
    begun: begun === true,
    formerIds,
  };
}

function parse(path: string, text: string): Record<string, unknown> {
  let fields: unknown;
  try {
    fields = JSON.parse(text);
  } catch (error) {
    throw unreadable(path, error);
  }
  if (typeof fields !== 'object' || fields === null) throw unreadable(path);
  return fields as Record<string, unknown>; // an object, checked above
}

function incarnationsIn(path: string, given: unknown): Incarnations {
  if (given === undefined) return new Map();
  if (typeof given !== 'object' || given === null) throw unreadable(path);
  const found = new Map<NodeId, Incarnation>();
  for (const [id, incarnation] of Object.entries(given)) {
    const node = Number(id);
    if (!Number.isSafeInteger(node) || node < 1 || typeof incarnation !== 'string') throw unreadable(path);
    found.set(node, incarnation);
  }
  return found;
}

function unreadable(path: string, cause?: unknown): MetaError {
  const message = `${path} is unreadable, so the directory's owner is unknown. ${REPAIR_OR_REPLACE}`;
  return new MetaError('DAMAGED', message, { cause });
}
