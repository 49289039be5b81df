// Checks that a node is offline. A dead node stays registered until its leases expire.

import { listJournalNodes } from '@robustmq/journal-engine/client';
import { readNodeRows } from '@robustmq/roles';
import { nodeCalls } from './cluster-access.js';
import { nodeSubject } from './node-sentence.js';
import type { Services } from './operation.js';
import { conflict, OperationError } from './operation-error.js';

/** `ifRunning` is the error message for a node that responds. Errors: CONFLICT, NODE_STILL_REGISTERED; MetaError. */
export async function assertOffline(node: number, services: Services<'metadata'>, ifRunning: string): Promise<void> {
  const meta = await services.meta();
  const registered = (await readNodeRows(meta)).find(({ id }) => id === node)?.registration;
  const isInJournal = (await listJournalNodes(meta)).some((one) => one.node === node && one.standing === 'live');
  if (registered === undefined && !isInJournal) return;
  const address = registered?.addresses['grpc'];
  if (address !== undefined && (await responds(address, node, services))) throw conflict(ifRunning);
  throw stillRegistered(node);
}

export function stillRegistered(node: number): OperationError {
  return new OperationError(
    'NODE_STILL_REGISTERED',
    `${nodeSubject(node)} does not respond, but is still registered.`,
    {
      hint: 'If it is down, its registration expires within about 10 seconds. If it is running, stop it first.',
      retryAfterSeconds: 2,
    },
  );
}

async function responds(address: string, node: number, services: Services<'metadata'>): Promise<boolean> {
  const calls = await nodeCalls(services);
  return await calls.broker(address, node).then(
    () => true,
    () => false,
  );
}
