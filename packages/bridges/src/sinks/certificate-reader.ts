// Reads the history of Sparkplug births. A birth may be older than every message in the data's stream, and the
// retained certificate has only the latest one, so the history is the stream on the certificates.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { nextTurn } from '@robustmq/stdx/pause';
import { SharedTimeSlice } from '@robustmq/stdx/time-sliced-loop';
import { BridgeError } from '../errors.js';
import { CERTIFICATES_PREFIX, type Certificate, type SparkplugReader } from '../payloads/sparkplug-reader.js';
import type { LocalBroker } from '../queue/local-session.js';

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

const unreadable = (cause: unknown): BridgeError =>
  new BridgeError('UNREACHED', `the stream of ${ALL} cannot be read: ${errorMessage(cause)}`, { cause });
