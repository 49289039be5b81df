// metadata-members.json in the data directory: where the metadata nodes were when this node last heard of them. With it
// a node finds the cluster again when all nodes of its configuration have been replaced.
//
// One JSON object in UTF-8 with a newline at its end:
//   clusterId   of the metadata cluster, in decimal
//   addresses   host:port of each member
// It is written to metadata-members.json.tmp and renamed. Whoever cannot read it does without: the configuration counts
// as well.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { KnownMembers } from '@robustmq/meta-raft/client';
import type { Disk } from '@robustmq/wal';
import { writeJsonFile } from './json-file.js';

const FILE = 'metadata-members.json';

export async function readKnownMembers(dataPath: string): Promise<KnownMembers | undefined> {
  try {
    const { clusterId, addresses } = JSON.parse(await readFile(join(dataPath, FILE), 'utf8'));
    const isWhole = typeof clusterId === 'string' && Array.isArray(addresses);
    return isWhole ? { clusterId, addresses: addresses.filter((one) => typeof one === 'string') } : undefined;
  } catch {
    return undefined; // never written, or damaged
  }
}

export async function writeKnownMembers(disk: Disk, dataPath: string, members: KnownMembers): Promise<void> {
  await writeJsonFile(disk, dataPath, FILE, members);
}
