// Reads the history of Sparkplug births. A birth may be older than every message in the data's stream, and the
// retained certificate has only the latest one, so the history is the stream on the certificates.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { nextTurn } from '@robustmq/stdx/pause';
import { SharedTimeSlice } from '@robustmq/stdx/time-sliced-loop';
import { BridgeError } from '../errors.js';
import { CERTIFICATES_PREFIX, type Certificate, type SparkplugReader } from '../payloads/sparkplug-reader.js';
import type { LocalBroker } from '../queue/local-session.js';
import { RECALL_MS } from '../sparkplug/sparkplug-decoder.js';

export interface CertificateReaderDeps {
  readonly broker: LocalBroker;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

const ALL = `${CERTIFICATES_PREFIX}#`;

/** Returns the position of the last certificate. Errors: UNREACHED. */
export async function readCertificates(
  sparkplug: SparkplugReader,
  { broker, clock, signal }: CertificateReaderDeps,
): Promise<number | undefined> {
  const slice = new SharedTimeSlice(clock);
  const add = (certificate: Certificate) => sparkplug.addCertificate(certificate);
  // The stream lacks the births from before it existed. They are collected first, so that none is newer than its end.
  const retained = new Map<string, Certificate>();
  let position: number | undefined;
  try {
    for (const state of broker.admin.bridges.retainedSince(ALL, 0))
      if (state === undefined) await nextTurn(clock);
      else retained.set(state.topicName, state);
    for await (const stored of broker.consume(ALL, { from: 'earliest', until: 'now', include: 'all', signal })) {
      retained.delete(stored.topicName);
      await slice.visit([stored], add);
      position = stored.position;
    }
  } catch (cause) {
    throw unreadable(cause);
  }
  await slice.visit(retained.values(), add);
  return position;
}

/**
 * Reads the history, and keeps it current until the signal aborts. A bridge that is behind needs that, because retention
 * or expiry may take a birth out of its flow of messages. Errors: UNREACHED.
 */
export async function followCertificates(
  sparkplug: SparkplugReader,
  deps: CertificateReaderDeps & { readonly onError: (why: BridgeError) => void },
): Promise<void> {
  const { broker, clock, signal, onError } = deps;
  const position = await readCertificates(sparkplug, deps);
  const from = position === undefined ? 'earliest' : { position };
  const slice = new SharedTimeSlice(clock);
  const follow = async (): Promise<void> => {
    for await (const stored of broker.consume(ALL, { from, include: 'active', signal }))
      await slice.visit([stored], (certificate) => sparkplug.addCertificate(certificate));
  };
  follow().catch((cause: unknown) => signal.aborted || onError(unreadable(cause)));
}

/**
 * Shows the decoder the births just before a checkpoint. An edge node can send a birth and data in one millisecond, and
 * only the stream has their order. Errors: UNREACHED.
 */
export async function recallBirths(
  sparkplug: SparkplugReader,
  { filter, offset }: { readonly filter: string; readonly offset: number },
  { broker, clock, signal }: CertificateReaderDeps,
): Promise<void> {
  const read = (from: 'earliest' | Date | { readonly position: number }) =>
    broker.consume(filter, { from, until: 'now', include: 'active', signal });
  const timeAt = async (from: Parameters<typeof read>[0]): Promise<number | undefined> => {
    for await (const { publishedAtMs } of read(from)) return publishedAtMs;
    return undefined;
  };
  const slice = new SharedTimeSlice(clock);
  try {
    const firstMs = await timeAt({ position: offset });
    if (firstMs === undefined) return;
    const sinceMs = Math.max(firstMs - RECALL_MS, (await timeAt('earliest')) ?? firstMs);
    sparkplug.recall(filter, [], sinceMs);
    for await (const stored of read(new Date(sinceMs))) {
      if (stored.position >= offset) return;
      await slice.visit([stored], (message) => sparkplug.recall(filter, [message], sinceMs));
    }
  } catch (cause) {
    throw unreadable(cause, filter);
  }
}

const unreadable = (cause: unknown, filter: string = ALL): BridgeError =>
  new BridgeError('UNREACHED', `the stream of ${filter} cannot be read: ${errorMessage(cause)}`, { cause });
