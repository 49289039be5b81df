// Creates a new cluster's directory from a snapshot file, for disaster recovery.
//
//   verify the file  →  restore the state  →  start the log at the state's position  →  write the identity
//
// The new cluster has only this node. It gets a new cluster id, so it rejects surviving nodes of the old cluster. Other
// nodes join it with empty directories. Leases restart with their full TTL, and revisions continue.

import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Prng } from '@robustmq/stdx/prng';
import type { Disk } from '@robustmq/wal';
import { checkOptions } from './client/option-types.js';
import type { LogPosition, Membership, NodeId } from './core/types.js';
import { GROUP_IDS, type GroupId, groupNameOf } from './driver/group-id.js';
import { clusterIdOf, IdentityFile } from './driver/node-identity.js';
import { MetaError } from './errors.js';
import { resolveRepairDeps, resolveStoppedNode } from './repair/repair-options.js';
import { logDirectoryIn, stateDirectoryIn } from './storage/directory-layout.js';
import { lockDirectory } from './storage/directory-lock.js';
import { type LevelDatabase, openLevelDatabase } from './storage/level-database.js';
import { MetaStateMachine } from './storage/persistent-state-machine.js';
import { RaftLogStore } from './storage/raft-log-store.js';
import { openSnapshotFile } from './storage/snapshot-file.js';
import { decodeStateStream } from './storage/snapshot-stream-codec.js';

export interface RestoreOptions {
  /** A snapshot file from fetchSnapshot() or `etcdctl snapshot save`. */
  readonly file: string;
  /** The new node's metadata directory. It must be empty or missing. */
  readonly directory: string;
  /** The name to pass to startMeta(), whose default is `robustmq`. */
  readonly clusterName: string;
  readonly nodeId: number;
  /** The groups that the node will run. A snapshot with other groups is INVALID. Default: any. */
  readonly groups?: readonly string[];
}

export interface RestoreDeps {
  /** Generates the directory's incarnation, which must be unique. Default: randomly seeded. */
  readonly prng: Prng;
  /** Default: the file system. */
  readonly disk?: Disk;
  /** @internal Replaces LevelDB in simulations. */
  readonly openDatabase?: (directory: string) => Promise<LevelDatabase>;
}

/** The position at which a group's log starts: the applied position of its state. */
interface LogStart {
  readonly group: GroupId;
  readonly at: LogPosition;
}

export interface RestoredState {
  readonly keys: number;
  readonly revision: number;
}

/**
 * Restores a snapshot into a directory. Rejects with DAMAGED if the file is corrupt or incomplete, and with
 * DIRECTORY_MISMATCH if the directory is not empty. After any other error, empty the directory before retrying.
 */
export async function restoreSnapshot(
  given: RestoreOptions,
  overrides: Partial<RestoreDeps> = {},
): Promise<RestoredState> {
  const options = {
    ...checkOptions('options', given, { required: ['file'], optional: ['groups'] }),
    ...resolveStoppedNode('restoreSnapshot()', given, ['file']),
  };
  const { disk, prng } = resolveRepairDeps(overrides);
  const deps = { ...overrides, prng };
  const { directory, file: path, nodeId } = options;
  if (await disk.exists(directory)) await checkEmpty(disk, directory);
  const lock = await lockDirectory(disk, directory);
  try {
    const file = await disk.open(path, 'read').catch((error: unknown) => {
      throw new MetaError('INVALID', `The snapshot ${path} cannot be read: ${errorMessage(error)}.`, { cause: error });
    });
    try {
      const streams = await openSnapshotFile(file);
      assertGroups(
        streams.map(({ group }) => groupNameOf(group) ?? String(group)),
        options.groups,
      );
      const logs: LogStart[] = [];
      const restored: RestoredState[] = [];
      for (const { group, chunks } of streams) {
        const name = groupNameOf(group);
        if (name === undefined) throw new MetaError('DAMAGED', `${path} contains an unknown group: ${group}.`);
        const { header } = await decodeStateStream(chunks());
        const { index, term } = header.applied;
        const state = stateDirectoryIn(directory, name);
        restored.push(
          await restoreState(state, deps, (machine) =>
            machine.restore({ index, term, membership: singleNodeMembership(nodeId) }, chunks()),
          ),
        );
        logs.push({ group, at: { index, term } });
      }
      const [first] = restored;
      if (first === undefined || logs[0]?.group !== GROUP_IDS.metadata) {
        const message = `${path} has no group metadata: take a snapshot without naming a group.`;
        throw new MetaError('INVALID', message);
      }
      await createLogs(disk, directory, logs);
      await claim(disk, options, deps.prng);
      return { keys: restored.reduce((sum, { keys }) => sum + keys, 0), revision: first.revision };
    } finally {
      await file.close();
    }
  } finally {
    await lock.release();
  }
}

function assertGroups(found: readonly string[], wanted = found): void {
  if (found.toSorted().join() === wanted.toSorted().join()) return;
  const message = `The snapshot has the Raft groups ${found.join(', ')}. Set meta.groups to exactly these.`;
  throw new MetaError('INVALID', message);
}

async function checkEmpty(disk: Disk, directory: string): Promise<void> {
  const names = (await disk.list(directory)).filter((name) => !name.endsWith('.lock') && name !== 'LOCK');
  if (names.length === 0) return;
  const found = names.slice(0, 3).join(', ');
  const message = `${directory} is not empty (${found}). Restore into an empty directory; nothing was changed.`;
  throw new MetaError('DIRECTORY_MISMATCH', message);
}

async function restoreState(
  directory: string,
  { openDatabase = openLevelDatabase }: RestoreDeps,
  restore: (machine: MetaStateMachine) => Promise<void>,
): Promise<RestoredState> {
  const machine = await MetaStateMachine.open(await openDatabase(directory), systemClock);
  try {
    await restore(machine);
    const { versions } = machine.state;
    return { keys: versions.liveKeys, revision: versions.revision };
  } finally {
    await machine.close();
  }
}

async function createLogs(disk: Disk, directory: string, logs: readonly LogStart[]): Promise<void> {
  const log = await RaftLogStore.open({ directory: logDirectoryIn(directory) }, { disk, clock: systemClock });
  try {
    const writes = logs.map(({ group, at }) => {
      const hardState = { term: at.term, votedFor: undefined, commitIndex: at.index };
      return { group, reset: at, entries: [], hardState };
    });
    await new Promise<void>((resolve, reject) => {
      log.write(writes, (error) => (error ? reject(error) : resolve()));
    });
  } finally {
    await log.close();
  }
}

async function claim(disk: Disk, { directory, clusterName, nodeId }: RestoreOptions, prng: Prng): Promise<void> {
  const file = await IdentityFile.open(disk, { directory, cluster: clusterName, node: nodeId, prng });
  await file.change(({ incarnation }) => {
    const founders = new Map([[nodeId, incarnation]]);
    return { clusterId: clusterIdOf(clusterName, founders), founders, agreed: true, begun: true };
  });
}

function singleNodeMembership(node: NodeId): Membership {
  return { voters: [node], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
}
