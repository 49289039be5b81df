import { TransferAllowance } from '@robustmq/stdx/internal/transfer-time';
import type { Reason, Sink, SinkMessage } from '../src/index.js';

/** Creates a message for a sink. */
export const sinkMessage = (payload: string | Buffer, more = {}) => ({
  id: 'history-7',
  filter: 'sensors/#',
  topic: 'sensors/hall/climate',
  source: 'sensors/hall/climate',
  wildcards: ['hall/climate'],
  payload: Buffer.from(payload),
  retain: false,
  properties: {},
  publishedAtMs: Date.UTC(2026, 0, 2, 3, 4, 5, 678),
  offset: undefined,
  ...more,
});

/** Writes one batch, and returns the deferred messages, and the rejected ones with the text for their dead letters. */
export async function attempt(
  sink: Sink,
  batch: readonly SinkMessage[],
  signal: AbortSignal = new AbortController().signal,
) {
  const reasons: [number, Reason][] = [];
  const deferred = await sink.write(batch, {
    signal,
    allowance: new TransferAllowance(),
    storeRejected: async (some) => void reasons.push(...some),
  });
  const refused = reasons.map(([index, { why, unredacted = why }]) => [index, unredacted] as const);
  return { refused, deferred: [...(deferred ?? [])] };
}

/** Writes one batch and returns the rejected messages. Throws if a message is deferred. */
export async function write(sink: Sink, batch: readonly SinkMessage[], signal?: AbortSignal) {
  const { refused, deferred } = await attempt(sink, batch, signal);
  if (deferred[0] !== undefined) throw new Error(`deferred: ${deferred[0][1].why}`);
  return new Map(refused);
}
