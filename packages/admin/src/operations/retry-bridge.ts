import type { Bridge } from '@robustmq/bridges';

export interface RetriedBridge {
  /** The names of the bridges that this node runs now. */
  readonly running: string[];
  readonly letters?: number;
  readonly unrouted?: number;
  readonly hasMore?: boolean;
}

/** Does nothing unless this node runs the bridge. Errors: MetaError, StorageError. */
export async function retryBridge(
  bridges: readonly Bridge[],
  { name, resend }: { readonly name: string; readonly resend: boolean },
): Promise<RetriedBridge> {
  const running = bridges.filter(({ state }) => state.kind !== 'elsewhere');
  const bridge = running.find((one) => one.name === name);
  const count = resend ? await bridge?.resendDeadLetters() : undefined;
  bridge?.retryNow();
  return { running: running.map((one) => one.name), ...count };
}
