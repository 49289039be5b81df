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
