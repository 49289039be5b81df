import { expect, it } from '@jest/globals';
import { ReasonCode } from '@robustmq/mqtt-broker/client';
import { DeadLetterPublisher } from './dead-letter-publisher.js';

function storedWith(reasonCode: ReasonCode, outcome: 'written' | 'too large' = 'written') {
  const publisher = new DeadLetterPublisher('erp', { publish: () => outcome });
  const packet = {
    topicName: 'a',
    payload: Buffer.from('1'),
    qos: 1,
    retain: false,
    dup: false,
    packetId: 7,
    properties: undefined,
  } as const;
  const stored = publisher.store([{ packet, why: 'HTTP 400', publishedAtMs: 0 }]);
  publisher.onAck(1, reasonCode);
  return stored;
}

it.each(['quotaExceeded', 'implementationSpecificError', 'unspecifiedError'] as const)(
  'keeps the message if storage fails with %s',
  (reason) => expect(storedWith(ReasonCode[reason])).rejects.toMatchObject({ code: 'UNREACHED' }),
);

it('gives up a dead letter that can never be stored', async () => {
  expect((await storedWith(ReasonCode.topicNameInvalid)).size).toBe(1);
});

it('gives up a dead letter that cannot be encoded', async () => {
  expect((await storedWith(ReasonCode.success, 'too large')).size).toBe(1);
});
