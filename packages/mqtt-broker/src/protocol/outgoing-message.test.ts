import { expect, it } from '@jest/globals';
import { encodeStoredMessage } from '../storage/log/stored-message.js';
import { ClientFrameDecoder } from './client-frame-decoder.js';
import { OutgoingMessage } from './outgoing-message.js';
import type { PublishPacket } from './packets.js';
import { encodePublish, type PublishFrame } from './publish-frame.js';
import { PacketRecorder } from './testing/packet-recorder.js';

it('a stored message uses the stored bytes, and needs no other copy', () => {
  const chunk = Buffer.from('payload and the next packet');
  const payload = chunk.subarray(0, 7);
  const properties = { correlationData: chunk.subarray(8, 11) };
  const fields = { topicName: 't', payload, qos: 1, retain: false, properties, publisherId: 'p' } as const;
  const message = new OutgoingMessage({ ...fields, publishedAtMs: 0, expiresAtMs: undefined }, 0, 'chunk');
  const stored = encodeStoredMessage(message);
  message.ownFrom(stored);
  chunk.fill(0);
  expect(message.payload.toString()).toBe('payload');
  expect(message.properties?.correlationData?.toString()).toBe('and');
  expect(message.payload.buffer).toBe(stored.buffer);
});

it('is sent as received while the chunk is valid, and does not retain the chunk once it owns its bytes', () => {
  const sent = {
    topicName: 't/1',
    payload: Buffer.from('21.5'),
    qos: 1,
    retain: false,
    properties: undefined,
  } as const;
  const chunk = Buffer.concat([encodePublish({ ...sent, dup: false, packetId: 9 }, 4), Buffer.alloc(1000)]);
  const recorder = new PacketRecorder();
  new ClientFrameDecoder(recorder, 4).push(chunk.subarray(0, -1000));
  const packet = recorder.packets[0]?.[1] as PublishPacket; // it contains one
  const fields = { ...packet, publisherId: 'p', publishedAtMs: 0, expiresAtMs: undefined };
  const message = new OutgoingMessage(fields, 0, 'chunk', packet);
  const shape = { version: 4, qos: 1, retain: false, identifiers: undefined } as const;
  const before = Buffer.from((message.frame(shape) as PublishFrame).head);
  expect((message.frame(shape) as PublishFrame).source.buffer).toBe(chunk.buffer);
  message.own();
  chunk.fill(0);
  const { head, packetIdAt } = message.frame(shape) as PublishFrame;
  before.writeUInt16BE(0, packetIdAt);
  expect(head.toString('hex')).toBe(before.toString('hex'));
});
