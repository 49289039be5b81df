// A node's "standing" is its join status, which it reports to a node that is looking for its cluster: whether it is
// empty, is founding a cluster, or belongs to one. It reports only durable state.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Config, formatAddress, type JoinRecord, readJoinRecord } from '@robustmq/node-runtime';
import * as z from 'zod';

export const STANDING_QUERY = 'standing';

export const standingSchema = z.object({
  processId: z.string(),
  /**
   * `empty`: it has no node id. `founding`: it has taken its position among the `join` addresses as its id. `agreed`:
   * it has also learned the id (incarnation) of every founder's metadata directory, and accepts no founder with another
   * directory. `member`: it belongs to a cluster, or is not configured with `join`.
   */
  state: z.enum(['empty', 'founding', 'agreed', 'member']),
  /** The addresses of its `join` setting, sorted. */
  list: z.array(z.string()),
  hasMetaRole: z.boolean(),
  nodeId: z.int().optional(),
  /** The UUID in the metadata key join/cluster-id. Unlike `raftClusterId`, it survives `robust-server recover`. */
  clusterId: z.string().optional(),
  /** The id of the Raft cluster, from meta/meta.json. */
  raftClusterId: z.string().optional(),
});

/** A node's join status. */
export type Standing = z.output<typeof standingSchema>;

/** The files of a data directory that matter before the node starts. */
export interface DirectoryState {
  /** The content of join.json. */
  readonly record: JoinRecord | undefined;
  /** The node id in identity.json. */
  readonly nodeId: number | undefined;
  /** From meta/meta.json; undefined if the node has never run the metadata. */
  readonly raft: { readonly isAgreed: boolean; readonly clusterId: string | undefined } | undefined;
}

/** The addresses of the `join` setting, sorted. */
export const sortedList = ({ join: list = [] }: Pick<Config, 'join'>): string[] => list.map(formatAddress).sort();

export function standingOf(
  { record, nodeId, raft }: DirectoryState,
  node: Pick<Standing, 'processId' | 'list' | 'hasMetaRole'>,
): Standing {
  const { assignment, cluster_id: joinClusterId } = record ?? {};
  const id = assignment?.node_id ?? nodeId;
  if (id === undefined) return { ...node, state: 'empty' };
  if (!assignment?.is_founder || joinClusterId !== undefined || raft?.clusterId !== undefined)
    return { ...node, state: 'member', nodeId: id, clusterId: joinClusterId, raftClusterId: raft?.clusterId };
  // A founder keeps the `join` addresses with which it took its id.
  const list = Object.values(assignment.peers).sort();
  return { ...node, list, state: raft?.isAgreed ? 'agreed' : 'founding', nodeId: id };
}

/**
 * Whether the node that reported this status may belong to the cluster in this node's join record. An unknown cluster
 * id matches, because a node learns the id only once it has reached the metadata while `join` is configured.
 */
export const isOfCluster = ({ clusterId }: Standing, { cluster_id: own }: JoinRecord): boolean =>
  clusterId === undefined || own === undefined || clusterId === own;

/** The standing of a node that has started. */
export async function readStanding(config: Config, processId: string): Promise<Standing> {
  const record = config.join && readJoinRecord(config.data_path);
  return standingOf(
    { record, nodeId: config.node_id, raft: await readRaftIdentity(config.data_path) },
    { processId, list: sortedList(config), hasMetaRole: config.roles.includes('meta') },
  );
}

interface RaftIdentity extends NonNullable<DirectoryState['raft']> {
  /** Whether it has met a member that is no founder, or is one itself. */
  readonly hasGrown?: boolean;
}

export async function readRaftIdentity(dataPath: string): Promise<RaftIdentity | undefined> {
  try {
    const {
      agreed,
      cluster_id: clusterId,
      joined,
      peers,
    } = JSON.parse(await readFile(join(dataPath, 'meta', 'meta.json'), 'utf8'));
    return {
      isAgreed: agreed === true,
      clusterId: typeof clusterId === 'string' ? clusterId : undefined,
      hasGrown: joined === true || peers !== undefined,
    };
  } catch (error) {
    // A damaged file may have held a cluster id, so assume that the founders have agreed. The metadata service reports
    // the damage.
    const isAbsent = (error as NodeJS.ErrnoException).code === 'ENOENT'; // undefined for a syntax error
    return isAbsent ? undefined : { isAgreed: true, clusterId: undefined };
  }
}
