import { once } from 'node:events';
import type { ServerWritableStream } from '@grpc/grpc-js';
import { toRpcFailure } from '../client/rpc-status.js';
import type { GroupId } from '../driver/group-id.js';
import { MetaError } from '../errors.js';
import type { SnapshotRequest, SnapshotResponse } from '../gen/etcdserverpb/rpc.js';
import { encodeSnapshotFile, type GroupStream, snapshotFileBytes } from '../storage/snapshot-file.js';
import { API_VERSION, responseHeader, type ServiceContext } from './service-context.js';

type SnapshotCall = ServerWritableStream<SnapshotRequest, SnapshotResponse>;

/** A group to include in a snapshot. */
export interface SnapshotGroup {
  readonly group: GroupId;
  readonly context: Pick<ServiceContext, 'access' | 'storage'>;
}

/**
 * Implements Maintenance.Snapshot. Streams this member's states as a file (snapshot-file.ts), with the remaining byte
 * count in each chunk.
 */
export async function serveSnapshot(
  context: ServiceContext,
  groups: readonly SnapshotGroup[],
  call: SnapshotCall,
): Promise<void> {
  const releases: (() => Promise<void>)[] = [];
  try {
    const streams: GroupStream[] = [];
    for (const {
      group,
      context: { access, storage },
    } of groups) {
      if (!storage) throw new MetaError('NOT_SUPPORTED', 'This state is in memory only; there is no snapshot of it.');
      await access.readBarrier();
      const { chunks, release } = await storage.snapshot();
      releases.push(release);
      let bytes = 0; // the view is immutable, so a second read has the same size
      for await (const chunk of chunks()) bytes += chunk.length;
      streams.push({ group, bytes, chunks });
    }
    await send(context, streams, call);
    call.end();
  } catch (error) {
    call.emit('error', toRpcFailure(error));
  } finally {
    // A release only frees a view of LevelDB, and never rejects.
    for (const release of releases) await release();
  }
}

async function send(context: ServiceContext, streams: readonly GroupStream[], call: SnapshotCall): Promise<void> {
  const abort = new AbortController();
  call.once('cancelled', () => abort.abort());
  let remaining = snapshotFileBytes(streams);
  for await (const blob of encodeSnapshotFile(streams)) {
    if (call.cancelled) return;
    remaining -= blob.length;
    const header = responseHeader(context);
    const isTaken = call.write({ header, remainingBytes: remaining, blob, version: API_VERSION });
    if (!isTaken) await once(call, 'drain', { signal: abort.signal });
  }
}
