import type { Sink, SinkMessage } from '../src/index.js';

/** A message as a bridge hands it to a sink. */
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

/** One write, with what the target refuses and defers. */
export async function attempt(
  sink: Sink,
  batch: readonly SinkMessage[],
  signal: AbortSignal = new AbortController().signal,
) {
  const refused: [number, string][] = [];
  const deferred = await sink.write(batch, { signal, storeRejected: async (some) => void refused.push(...some) });
  return { refused, deferred: [...(deferred ?? [])] };
}

/** Returns what the target refuses, which a bridge would keep. Throws if it defers a message. */
export async function write(sink: Sink, batch: readonly SinkMessage[], signal?: AbortSignal) {
  const { refused, deferred } = await attempt(sink, batch, signal);
  if (deferred[0] !== undefined) throw new Error(`deferred: ${deferred[0][1].why}`);
  return new Map(refused);
}
