import { expect, it } from '@jest/globals';
import { BrokerFrameReader, encodeFrame, FrameType, HELLO_BYTES_MAX } from './inter-broker-wire-format.js';

it('Frames are decoded intact, wherever the stream is split', () => {
  const contents = ['', 'a', 'b'.repeat(300), 'last'];
  const stream = Buffer.concat(contents.map((text) => encodeFrame(FrameType.message, Buffer.from(text))));
  for (let chunkBytes = 1; chunkBytes <= stream.length; chunkBytes++) {
    const reader = new BrokerFrameReader();
    const read: string[] = [];
    for (let at = 0; at < stream.length; at += chunkBytes)
      for (const { type, content } of reader.read(stream.subarray(at, at + chunkBytes))) {
        expect(type).toBe(FrameType.message);
        read.push(content.toString());
      }
    expect(read).toEqual(contents);
  }
});

it('A frame that exceeds the size limit for the peer is rejected by its header', () => {
  const reader = new BrokerFrameReader();
  const head = encodeFrame(FrameType.hello, Buffer.alloc(HELLO_BYTES_MAX)).subarray(0, 5);
  expect(() => [...reader.read(head)]).toThrow(/a peer frame of 1025 bytes/);
});
