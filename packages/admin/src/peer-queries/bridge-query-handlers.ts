import type { Bridge } from '@robustmq/bridges';
import type * as z from 'zod';
import type { RETRY_BRIDGE } from './bridge-query-schemas.js';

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

/** Returns why messages wait, by the client id of each bridge. Its session accepts them whatever the target does. */
export const bridgeDelays = (bridges: readonly Bridge[]): ReadonlyMap<string, string | undefined> =>
  new Map(bridges.map(({ name, delay }) => [`$bridge/${name}`, delay]));
