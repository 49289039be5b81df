// Reads and changes the failed jobs of a queue on this node's broker.

import type { DeadLetter } from '@robustmq/mqtt-broker';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import { KiB } from '@robustmq/stdx/byte-size';
import { toTimestamp } from '../api-schemas/common-fields.js';
import type { DeadLetterSummary } from '../api-schemas/index.js';
import { messageOf } from './message-to-json.js';
import { mayReadPayload, WITHHELD, whyUnreadable } from './payload-access.js';
import type { Input, QueryResult } from './peer-query-schemas.js';
import { toRefusal } from './queue-change-handlers.js';

/** With these limits, a response fits in a message between nodes. */
const TEXT_LENGTH_MAX = 500;
const KEY_LENGTH_MAX = 200;
const PAYLOAD_BYTES_MAX = 256 * KiB;

const refused = (error: unknown) => ({ refusal: toRefusal(error) });
const cut = (text: string, max = TEXT_LENGTH_MAX): string => (text.length > max ? `${text.slice(0, max)}…` : text);

const toSummary = ({ id, topicName: topic, attempts, failedAtMs, reason }: DeadLetter): DeadLetterSummary => ({
  id,
  topic,
  attempts,
  failedAt: toTimestamp(failedAtMs),
  reason,
});

export function listDeadLetters(
  { name, reader, ...query }: Input<'dead letters'>,
  broker: RunningBroker,
): Promise<QueryResult<'dead letters'>> {
  const textsOf = ({ idempotencyKey: key, topicName, reason }: DeadLetter) =>
    mayReadPayload(broker, reader, topicName)
      ? { reason: cut(reason), ...(key && { idempotencyKey: cut(key, KEY_LENGTH_MAX) }) }
      : { reason: WITHHELD };
  const toItem = (one: DeadLetter) => ({
    ...toSummary(one),
    ...textsOf(one),
    topic: cut(one.topicName),
  });
  return broker.queues
    .deadLetters(name, query)
    .then((page) => ({ result: { ...page, items: page.items.map(toItem) } }), refused);
}

export async function readDeadLetter(
  { name, id, username }: Input<'dead letter'>,
  broker: RunningBroker,
): Promise<QueryResult<'dead letter'>> {
  const letter = await broker.queues.deadLetter(name, id).catch(refused);
  if (letter === undefined)
    return { refusal: { code: 'NOT_FOUND', message: `the queue ${name} has no dead letter ${JSON.stringify(id)}` } };
  if ('refusal' in letter) return letter;
  const why = whyUnreadable(broker, { username }, letter.topicName);
  if (why !== undefined)
    return { refusal: { code: 'PERMISSION_DENIED', message: `the user ${username} may not read this topic: ${why}` } };
  const payload = { payload: letter.payload.subarray(0, PAYLOAD_BYTES_MAX), payloadBytes: letter.payload.length };
  const message = messageOf({ ...letter, ...payload, qos: 1, retain: false }, letter.publishedAtMs);
  const { idempotencyKey } = letter;
  return { result: { summary: { ...toSummary(letter), ...(idempotencyKey && { idempotencyKey }) }, message } };
}

export async function changeDeadLetters(
  { name, action, selection, beforeOffset }: Input<'change dead letters'>,
  { queues }: RunningBroker,
): Promise<QueryResult<'change dead letters'>> {
  try {
    if (action === 'retry') return { result: await queues.retry(name, selection) };
    if (action === 'dismiss') return { result: await queues.dismiss(name, selection, { beforeOffset }) };
    const end = { beforeOffset: beforeOffset ?? (await queues.deadLettersEnd()) };
    return { result: { ...(await queues.dismiss(name, selection, { dryRun: true, ...end })), ...end } };
  } catch (error) {
    return refused(error);
  }
}

export function countAllDeadLetters(
  { ends }: Input<'count all dead letters'>,
  { admin }: RunningBroker,
): Promise<QueryResult<'count all dead letters'>> {
  return admin.deadLetterSpace.count(ends).then((result) => ({ result }), refused);
}

export function dismissAllDeadLetters(
  { ends }: Input<'dismiss all dead letters'>,
  { admin }: RunningBroker,
): Promise<QueryResult<'dismiss all dead letters'>> {
  return admin.deadLetterSpace.dismiss(ends).then(() => ({ result: {} }), refused);
}

export function listRetryingJobs(
  { name, reader, ...query }: Input<'retrying jobs'>,
  broker: RunningBroker,
): Promise<QueryResult<'retrying jobs'>> {
  return broker.queues.retrying(name, query).then((page) => {
    const items = page.items.map(({ id, topicName, attempt, dueAtMs, reason }) => ({
      id,
      topic: topicName && cut(topicName),
      attempt,
      dueAt: toTimestamp(dueAtMs),
      lastError: reason && (mayReadPayload(broker, reader, topicName) ? reason : WITHHELD),
    }));
    return { result: { items, total: page.total, nextCursor: page.next?.toString() } };
  }, refused);
}
