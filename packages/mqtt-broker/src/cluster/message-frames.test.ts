import { expect, it } from '@jest/globals';
import { OutgoingMessage } from '../protocol/outgoing-message.js';
import { StoredMessage } from '../storage/log/stored-message.js';
import { BrokerFrameReader, FrameType } from './inter-broker-wire-format.js';
import { decodeMessageFrame, encodeMessageFrame, isMessageFrame } from './message-frames.js';

const messageOf = (qos: 0 | 1) => {
  const fields = { topicName: 't', payload: Buffer.from('m'), qos, retain: false, properties: undefined };
  return new OutgoingMessage({ ...fields, publisherId: 'p', publishedAtMs: 0, expiresAtMs: undefined }, 0, 'own');
};

it.each([
  { qos: 0, at: undefined, producerId: undefined },
  { qos: 1, at: undefined, producerId: undefined },
  { qos: 1, at: undefined, producerId: 'will/of-one' },
  { qos: 1, at: { shard: 3, offset: 2 ** 40 }, producerId: undefined },
  { qos: 1, at: { shard: 3, offset: 2 ** 40 }, producerId: 'will/of-one' },
] as const)('A message round-trips: $qos, $at, $producerId', ({ qos, at, producerId }) => {
  const frames = [...new BrokerFrameReader().read(encodeMessageFrame(messageOf(qos), { at, producerId }))];
  const read = frames.filter(isMessageFrame).map(decodeMessageFrame);
  expect(read).toEqual([{ at, producerId, stored: expect.any(Buffer) }]);
  expect(read.map(({ stored }) => new StoredMessage(stored).payload.toString())).toEqual(['m']);
});

it('A truncated position is rejected', () => {
  const frame = { type: FrameType.stored, content: Buffer.alloc(11) };
  expect(() => decodeMessageFrame(frame)).toThrow(expect.objectContaining({ code: 'PROTOCOL_ERROR' }));
});
