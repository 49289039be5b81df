import type { Bridge } from '@robustmq/bridges';
import type * as z from 'zod';
import type { RETRY_BRIDGE } from './bridge-query-schemas.js';
import type { DeliveryOutcome } from './peer-query-schemas.js';
import { OUTCOMES } from './status-descriptions.js';

/** Does nothing unless this node runs the bridge. Errors: MetaError, StorageError. */
export async function retryBridge(
  bridges: readonly Bridge[],
  { name, resend, includeExpired, reject }: z.infer<typeof RETRY_BRIDGE.input>,
): Promise<z.infer<typeof RETRY_BRIDGE.answer>> {
  const running = bridges.filter(({ state }) => state.kind !== 'elsewhere');
  const bridge = running.find((one) => one.name === name);
  const count = resend ? await bridge?.resendDeadLetters({ includeExpired }) : undefined;
  const held = reject ? bridge?.rejectHeld() : undefined;
  bridge?.retryNow();
  return { running: running.map((one) => one.name), ...count, held };
}

/** Like retryBridge(), but only counts. */
export async function previewBridge(
  bridges: readonly Bridge[],
  { name, resend, includeExpired }: z.infer<typeof RETRY_BRIDGE.input>,
): Promise<z.infer<typeof RETRY_BRIDGE.answer>> {
  const running = bridges.filter(({ state }) => state.kind !== 'elsewhere');
  const bridge = running.find((one) => one.name === name);
  const count = resend ? await bridge?.previewResend({ includeExpired }) : undefined;
  return { running: running.map((one) => one.name), ...count, held: bridge?.heldMessages };
}

/**
 * Returns a function that corrects the outcome for a bridge that cannot deliver. Its session accepts messages whatever
 * the target does.
 */
export function withBridgeDelays(bridges: readonly Bridge[]) {
  const delays = new Map(bridges.map(({ name, delay }) => [`$bridge/${name}`, delay]));
  return <Receiver extends { readonly client: string; readonly fate: DeliveryOutcome }>(
    receiver: Receiver,
  ): Receiver => {
    const delay = delays.get(receiver.client);
    const isDelayed = delay !== undefined && OUTCOMES[receiver.fate].outcome !== 'dropped';
    return isDelayed ? { ...receiver, fate: 'behind', delay } : receiver;
  };
}
