// Manages meta.json, which identifies the node that owns a metadata directory. It is the first file written there.
//
// The file is one JSON object in UTF-8, followed by a newline:
//   format       2, the layout version of the whole directory. Format 1 had no incarnation; opening such a directory
//                generates one and rewrites the file
//   cluster      the cluster name that was configured when the directory was created
//   node         the node id
//   incarnation  16 random hexadecimal digits that distinguish this directory from others with the same node id
//   cluster_id   a 64-bit decimal number, derived from the cluster name and the founders' incarnations, so that clusters
//                with the same name differ. Absent until the node belongs to a cluster
//   joined       true if the node joined an existing cluster; it then never bootstraps, regardless of its configuration
//   founders     the incarnations of the founders seen so far, including this node, by node id
//   agreed       true once `founders` is complete and immutable (bootstrap.ts)
//   peers        the first incarnation seen for each other peer, by node id (peer-incarnations.ts)
//   begun        true once the Raft log exists; a missing log then means data loss
//   former_ids   the cluster's ids before quorum repairs
// Updates are atomic: write meta.json.tmp, fsync, rename, fsync the directory. If the file is absent, the node has not
// yet acknowledged anything.

import { createHash } from 'node:crypto';
import type { Prng } from '@robustmq/stdx/prng';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { Disk } from '@robustmq/wal';
import { writeFileDurably } from '@robustmq/wal';
import type { Incarnation, NodeId } from '../core/types.js';
import { MetaError } from '../errors.js';
import {
  decodeIdentity,
  encodeIdentity,
  IDENTITY_FILE,
  type Incarnations,
  type NodeIdentity,
  readIdentityText,
} from './node-identity-codec.js';

export interface IdentityOptions {
  readonly directory: string;
  readonly cluster: string;
  readonly node: NodeId;
  /** Generates the incarnation of a new directory. */
  readonly prng: Prng;
}

/** Reads and updates meta.json. */
export class IdentityFile {
  readonly #disk: Disk;
  readonly #directory: string;
  #identity: NodeIdentity;
  readonly #writes = new SerialQueue();

  /**
   * Rejects with DIRECTORY_MISMATCH if the directory has another cluster, node or format, and with DAMAGED if the file
   * is unreadable.
   */
  static async open(disk: Disk, options: IdentityOptions): Promise<IdentityFile> {
    const { directory, cluster, node, prng } = options;
    const path = `${directory}/${IDENTITY_FILE}`;
    const text = await readIdentityText(disk, path);
    const found = text === undefined ? undefined : decodeIdentity(path, text);
    if (found && found.cluster !== cluster) throw mismatch(directory, `cluster "${found.cluster}", not "${cluster}"`);
    if (found && found.node !== node) throw mismatch(directory, `node ${found.node}, not ${node}`);
    const file = new IdentityFile(disk, directory, { ...freshIdentity(cluster, node), ...found });
    // Persist the incarnation before any peer sees it.
    if (file.#identity.incarnation === '') await file.change(() => ({ incarnation: generateIncarnation(prng) }));
    return file;
  }

  private constructor(disk: Disk, directory: string, identity: NodeIdentity) {
    this.#disk = disk;
    this.#directory = directory;
    this.#identity = identity;
  }

  /** The persisted identity. */
  get identity(): NodeIdentity {
    return this.#identity;
  }

  /**
   * Updates the identity. Updates are serialized, so `change` sees the previous result. Resolves when the update is
   * durable.
   */
  change(change: (identity: NodeIdentity) => Partial<NodeIdentity> | undefined): Promise<void> {
    return this.#writes.run(async () => {
      const changes = change(this.#identity);
      if (!changes) return;
      const next = { ...this.#identity, ...changes };
      await this.#write(next);
      this.#identity = next;
    });
  }

  async #write(identity: NodeIdentity): Promise<void> {
    await writeFileDurably(this.#disk, `${this.#directory}/${IDENTITY_FILE}`, encodeIdentity(identity));
  }
}

export function clusterIdOf(cluster: string, founders: Incarnations): string {
  const sorted = [...founders].sort(([a], [b]) => a - b);
  const hash = createHash('sha256')
    .update(JSON.stringify([cluster, sorted]))
    .digest();
  return hash.readBigUInt64BE(0).toString();
}

function freshIdentity(cluster: string, node: NodeId): NodeIdentity {
  return {
    cluster,
    node,
    incarnation: '',
    clusterId: undefined,
    joined: false,
    founders: new Map(),
    agreed: false,
    peers: new Map(),
    begun: false,
    formerIds: [],
  };
}

function generateIncarnation(prng: Prng): Incarnation {
  const word = () => Math.floor(prng.next() * 2 ** 32);
  return [word(), word()].map((half) => half.toString(16).padStart(8, '0')).join('');
}

function mismatch(directory: string, whose: string): MetaError {
  return new MetaError(
    'DIRECTORY_MISMATCH',
    `The metadata directory ${directory} belongs to ${whose}. Give this node a directory of its own, or correct its configuration.`,
  );
}
