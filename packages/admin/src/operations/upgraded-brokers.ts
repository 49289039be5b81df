// Refuses users that a broker of the previous release cannot serve. It would deny a user with claims its topics, and
// discard that user's queued messages. It would refuse the password of an imported hash.

import { supportsFeature } from '@robustmq/mqtt-broker/cluster';
import { readNodeRows } from '@robustmq/roles';
import type { Services } from './operation.js';
import { conflict } from './operation-error.js';

/** A broker that is down counts too, because it may return with its old release. `self` will start with this one. Pure. */
const outdatedBrokers = (rows: Awaited<ReturnType<typeof readNodeRows>>, self: number | undefined): number[] =>
  rows.flatMap(({ id, state, registration, settings }) => {
    const mayReturn = id !== self && (state !== 'stopped' || settings?.storesData);
    const release = registration ?? (mayReturn ? settings : undefined);
    return release === undefined || supportsFeature(release, 'storedClaims') ? [] : id;
  });

/** Errors: CONFLICT; MetaError. */
export async function assertBrokersUpgraded(what: string, { meta, config }: Services<'metadata'>): Promise<void> {
  const nodes = outdatedBrokers(await readNodeRows(await meta()), config().node_id);
  if (nodes.length > 0)
    throw conflict(
      `${what} need all nodes upgraded, but an earlier release last ran on node ${nodes.join(', ')}.`,
      'Finish the upgrade, or remove a node that is gone for good.',
    );
}
