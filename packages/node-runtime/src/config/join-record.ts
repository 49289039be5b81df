// join.json in the data directory records what a node that was started with `join` has learned, so that it keeps its
// id, and so that commands need no settings. It is one JSON object:
//
//   id            the UUID of the directory. It is written first, and keys the allocation of the node id
//   cluster_name, list, from_secret    the settings cluster_name, join and grpc.tls.from_secret at the last start
//   cluster_id    the UUID of the cluster; absent until the node has reached its metadata
//   assignment    absent until the node has an id:
//     node_id, roles
//     address       the host:port at which the other nodes reach this one
//     is_detected   whether that host is neither listed nor configured
//     is_founder    whether the node bootstraps the cluster
//     has_moved     set if a voter has changed its address; it then tells the leader at each start
//     peers         the addresses of the metadata nodes by id, with this node if it is one

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorMessage } from '@robustmq/stdx/coded-error';
import * as z from 'zod';
import { parseAddress } from './address.js';
import { ROLES } from './schema.js';

export const JOIN_FILE = 'join.json';

const address = z.string().refine((text) => parseAddress(text) !== undefined);

const recordSchema = z.object({
  id: z.uuid(),
  cluster_name: z.string(),
  list: z.array(address).min(1),
  from_secret: z.boolean(),
  cluster_id: z.string().optional(),
  assignment: z
    .object({
      node_id: z.int().min(1),
      roles: z.array(z.enum(ROLES)).min(1),
      address,
      is_detected: z.boolean(),
      is_founder: z.boolean(),
      peers: z.record(z.string().regex(/^[1-9]\d*$/), address),
      has_moved: z.boolean().optional(),
    })
    .optional(),
});

export type JoinRecord = z.output<typeof recordSchema>;

const read = (file: string): JoinRecord =>
  recordSchema.parse(JSON.parse(readFileSync(file, 'utf8')), { jitless: true });

/** Returns undefined if the file is absent or damaged. */
export function readJoinRecord(dataPath: string): JoinRecord | undefined {
  try {
    return read(join(dataPath, JOIN_FILE));
  } catch {
    return undefined;
  }
}

/** Describes why an existing file cannot be used. @internal */
export function joinRecordDamage(dataPath: string): string | undefined {
  const file = join(dataPath, JOIN_FILE);
  try {
    if (existsSync(file)) read(file);
    return undefined;
  } catch (error) {
    if (error instanceof SyntaxError) return `${file} is damaged (not JSON)`;
    if (!(error instanceof z.ZodError)) return `${file} cannot be read (${errorMessage(error)})`;
    return `${file} is damaged (${error.issues.map(({ path }) => path.join('.') || 'the object').join(', ')})`;
  }
}
