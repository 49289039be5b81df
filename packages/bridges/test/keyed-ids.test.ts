// The ids of messages that have an idempotency key.

import { expect, it } from '@jest/globals';
import type { Sink } from '../src/contract/sink-interface.js';
import { messageIdOf } from '../src/sinks/message-id.js';
import { webhookTarget } from './slow-targets.js';
import { TwoBrokers } from './two-brokers.js';

const JOB = { topicName: 't/1', payload: 'refund', qos: 1, idempotencyKey: 'k' } as const;

it('a resent job has one id, which no other message shares', async () => {
  await using two = await TwoBrokers.start();
  const ids: string[] = [];
  const write: Sink['write'] = async (batch) => {
    ids.push(...batch.map(({ id }) => id));
    return new Map();
  };
  const { createSink } = webhookTarget(two.clock, async () => ({}), { batch: 100 });
  await two.startBridge(
    { url: ['http://target'], out: ['t/# -> all'] },
    { createSink: () => Object.assign(createSink(), { write }) },
  );
  const unkeyed = { idempotencyKey: undefined };
  for (const change of [
    {},
    { topicName: 't/2' },
    { payload: 'other' },
    { idempotencyKey: 'l' },
    unkeyed,
    unkeyed,
    {},
  ]) {
    await two.edge.broker.publish({ ...JOB, ...change });
    await two.clock.advanceAndSettle(1000);
  }
  expect(ids.map((id) => ids.indexOf(id))).toEqual([0, 1, 2, 3, 4, 5, 0]);
});

const idOf = (fields: object, position = '0-1', clusterId = 'edge') => {
  const properties = { userProperties: [['robustmq-idempotency-key', 'k']] };
  const message = { topicName: 't/1', payload: Buffer.from('refund'), properties, ...fields };
  return messageIdOf({ message: message as never, publishedAtMs: 36, position }, clusterId);
};

it('the id of a keyed message stays the same in every release, and differs between clusters', () => {
  expect(idOf({})).toBe('d1268e41138301293f5124b2094108a2');
  expect(idOf({}, '0-1', 'other')).not.toBe(idOf({}));
});

it.each([{ refusedAtMs: 5 }, { topicName: '$refused/$share/q/t/1' }, { properties: undefined }])(
  'a message with %j has the id of its position',
  (fields) => expect(idOf(fields, '0-7')).toBe('edge-0-7-10'),
);
