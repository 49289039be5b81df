// metadata-members.json in the data directory caches the last known addresses of the metadata nodes. It lets a node
// find the cluster after all nodes in its configuration have been replaced.
//
// The file is one JSON object in UTF-8 with a trailing newline:
//   clusterId   the id of the metadata cluster, in decimal
//   addresses   the host:port of each member
// It is written to metadata-members.json.tmp and renamed. An unreadable file is ignored, because the configured peers
// are used as well.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { KnownMembers } from '@robustmq/meta-raft/client';
import type { Disk } from '@robustmq/wal';
import { writeJsonFile } from './atomic-json-write.js';

const FILE = 'metadata-members.json';

export async function readKnownMembers(dataPath: string): Promise<KnownMembers | undefined> {
  try {
    const { clusterId, addresses } = JSON.parse(await readFile(join(dataPath, FILE), 'utf8'));
    const isValid = typeof clusterId === 'string' && Array.isArray(addresses);
    return isValid ? { clusterId, addresses: addresses.filter((one) => typeof one === 'string') } : undefined;
  } catch {
    return undefined; // never written, or damaged
  }
}

export async function writeKnownMembers(disk: Disk, dataPath: string, members: KnownMembers): Promise<void> {
  await writeJsonFile(disk, dataPath, FILE, members);
}
