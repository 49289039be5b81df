// Waits until a node is offline, for commands that require this. A dead node stays registered until its leases expire.

import { listJournalNodes } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { type Config, listNodes } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';

/** A lease lasts 10 seconds, and restarts when the metadata elects a new leader. */
const WAIT_MS_MAX = 30_000;
const POLL_MS = 500;

interface OfflineDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly print: (line: string) => unknown;
  /** Whether the node responds at its gRPC address. */
  readonly responds: (address: string, node: number) => Promise<boolean>;
}

/** Resolves with `online` if the node responds, or keeps renewing its leases. Errors: MetaError. */
export async function awaitOffline(
  node: number,
  { meta, clock, print, responds }: OfflineDeps,
): Promise<'offline' | 'online'> {
  const deadlineMs = clock.now() + WAIT_MS_MAX;
  for (let attempt = 1; ; attempt++) {
    const registered = (await listNodes(meta)).find(({ nodeId }) => nodeId === node);
    const isInJournal = (await listJournalNodes(meta)).some((one) => one.node === node && one.standing === 'live');
    if (registered === undefined && !isInJournal) return 'offline';
    if (clock.now() >= deadlineMs) return 'online';
    if (attempt === 1) {
      const address = registered?.addresses['grpc'];
      if (address !== undefined && (await responds(address, node))) return 'online';
      print(`node ${node} does not respond: waiting about 10 seconds until its registration expires`);
    }
    await pause(clock, POLL_MS);
  }
}

export function respondsWith({ grpc }: Config): OfflineDeps['responds'] {
  return async (address, node) => {
    const { NodeCalls } = await import('@robustmq/node-runtime/rpc-nodes');
    const { loadRpcTls } = await import('@robustmq/node-runtime/tls');
    const calls = new NodeCalls({ secret: grpc.secret, credentials: (await loadRpcTls(grpc.tls))?.client });
    return await calls.broker(address, node).then(
      () => true,
      () => false,
    );
  };
}
