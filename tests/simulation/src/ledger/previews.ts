// Asks for the dry run of a change before it is made, so that the ledger can compare it with the records.

import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { QueueClients } from './queue-clients.js';

interface Preview {
  readonly messages: number;
  readonly isExact: boolean;
  readonly leavingMembers?: Record<string, number>;
}

/** Without a fault, all brokers have dispatched a message, or counted a discard, within this time. */
const QUIET_MS = 500;

/** `change` must resolve only when it has had its whole effect. */
export async function withPreview(
  { account, deps }: QueueClients,
  ask: (broker: RunningBroker) => Promise<Preview | undefined>,
  change: () => Promise<unknown>,
): Promise<unknown> {
  const { deployment, ledger, features, world, pause } = deps;
  if (!features.has('previews')) return await change();
  const { serving, isImpaired } = deployment;
  await pause(QUIET_MS);
  const fromMs = world.nowMs;
  const previews: (Preview | undefined)[] = [];
  await deployment.commandAll(async (broker) => previews.push(await ask(broker)));
  const groups = previews.flatMap((one) => Object.keys(one?.leavingMembers ?? {})); // each has one member
  await deployment.commandAll(async ({ admin }) =>
    previews.push(...((await admin.deletionPreview.shareGroups(groups)) ?? [])),
  );
  await change();
  await pause(QUIET_MS);
  const isStable = serving.length === deployment.brokers.length || deps.serving === 'one at a time';
  if (isImpaired || deployment.isImpaired || !isStable || serving.length === 0) return;
  const messages = previews.reduce((sum, one) => sum + (one?.messages ?? 0), 0);
  const [toMs, isExact] = [world.nowMs, previews.every((one) => one?.isExact !== false)];
  // A shutdown that has begun ends within this time.
  void pause(4 * QUIET_MS).then(() => {
    if (!serving.some(({ hasEnded }) => hasEnded)) ledger.onPreview(account, { fromMs, toMs, messages, isExact });
  });
  return undefined;
}
