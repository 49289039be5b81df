import { expect, it } from '@jest/globals';
import fc from 'fast-check';
import { BrokerLinkServiceService } from '../gen/robustmq/node/v1/broker_link.js';
import { decodeFrames, encodeFrames, MessageSplitter, SENT_FRAMES_BYTES_MAX } from './stream-messages.js';

const { exchange } = BrokerLinkServiceService;

it.each([0, 1, 127, 128, 16_383, 16_384, SENT_FRAMES_BYTES_MAX])('agrees with the generated codec on %i bytes', (n) => {
  const frames = Buffer.alloc(n, 'abcdefg');
  const encoded = encodeFrames([frames.subarray(0, 5), frames.subarray(5)]);
  expect(exchange.requestDeserialize(encoded.subarray(5)).frames.equals(frames)).toBe(true);
  const generated = exchange.responseSerialize({ frames, endedProof: Buffer.from('another field') });
  expect(decodeFrames(generated).equals(frames)).toBe(true);
});

it('finds the same messages however the body is split', () => {
  fc.assert(
    fc.property(fc.array(fc.string()), fc.integer({ min: 1, max: 40 }), (texts, size) => {
      const body = Buffer.concat(texts.map((text) => encodeFrames([Buffer.from(text)])));
      const splitter = new MessageSplitter();
      const found: Buffer[] = [];
      for (let at = 0; at < body.length; at += size) found.push(...splitter.split(body.subarray(at, at + size)));
      expect(found.map((message) => String(decodeFrames(message)))).toEqual(texts);
    }),
  );
});

it('refuses a message that is too long, compressed or truncated', () => {
  expect(() => new MessageSplitter().split(Buffer.of(0, 0, 16, 0, 0))).toThrow('exceeds the limit');
  expect(() => new MessageSplitter().split(Buffer.of(1, 0, 0, 0, 0))).toThrow('uncompressed');
  expect(() => decodeFrames(encodeFrames([Buffer.alloc(9)]).subarray(5, 13))).toThrow('EOF');
});

it('spreads any parts over bounded messages, in order', () => {
  const length = fc.oneof(fc.nat(100_000), fc.constantFrom(0, 1, SENT_FRAMES_BYTES_MAX - 1, SENT_FRAMES_BYTES_MAX));
  fc.assert(
    fc.property(fc.array(length, { maxLength: 6 }), (lengths) => {
      const parts = lengths.map((bytes, i) => Buffer.alloc(bytes, `part ${i}.`));
      const splitter = new MessageSplitter();
      const frames = splitter.split(encodeFrames(parts)).map((message) => exchange.requestDeserialize(message).frames);
      expect(Buffer.concat(frames).equals(Buffer.concat(parts))).toBe(true);
      expect(Math.max(...frames.map((one) => one.length))).toBeLessThanOrEqual(SENT_FRAMES_BYTES_MAX);
      expect(splitter.gatheredBytes).toBe(0);
    }),
  );
});
