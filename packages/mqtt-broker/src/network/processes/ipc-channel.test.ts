import { Duplex } from 'node:stream';
import { expect, it } from '@jest/globals';
import { IpcChannel } from './ipc-channel.js';
import { FrameParser } from './ipc-frames.js';

const CLIENTS = 100;

/** Creates a link that writes on flush(), and records the bytes that each client receives. */
function linked() {
  const sent = { bytes: 0 };
  const got = new Map<number, string>();
  const parser = new FrameParser({
    onBytes: (client, bytes) => void got.set(client, (got.get(client) ?? '') + String(bytes)),
    onBody: () => {},
    onValue: () => {},
  });
  const stream = new Duplex({
    read: () => {},
    write: (chunk: Buffer, _encoding, written) => {
      sent.bytes += chunk.length;
      parser.push(chunk);
      written();
    },
  });
  const receiver = { onBytes: () => {}, onBody: () => {}, onValue: () => {} };
  const link = new IpcChannel(stream, { later: () => {}, onClose: () => {}, receiver });
  return { link, got, sent };
}

it('sends messages that several clients receive in the same iteration only once', () => {
  const { link, got, sent } = linked();
  const messages = ['a', 'b', 'c'].map((letter) => Buffer.alloc(1000, letter));
  for (let client = 1; client <= CLIENTS; client++) {
    for (const [at, message] of messages.entries()) {
      link.sendBytes(client, Buffer.from(`${client}.${at}`)); // client-specific bytes, such as a packet id
      link.sendBytes(client, message);
    }
  }
  link.flush();
  expect(sent.bytes).toBeLessThan(3 * 1000 + CLIENTS * 3 * 25);
  expect(got.get(CLIENTS)).toBe(messages.map((message, at) => `${CLIENTS}.${at}${message}`).join(''));
});

it.each([10, 1000])('sends the current content of a reused buffer of %d bytes in each iteration', (length) => {
  const { link, got } = linked();
  const buffer = Buffer.alloc(length);
  for (const letter of ['a', 'b']) {
    buffer.fill(letter);
    for (const client of [1, 2]) link.sendBytes(client, buffer);
    buffer.fill('?');
    link.flush();
  }
  const expected = 'a'.repeat(length) + 'b'.repeat(length);
  expect([...got.values()]).toEqual([expected, expected]);
});

it('flushes buffered data before it ends', () => {
  const { link, got } = linked();
  link.sendBytes(1, Buffer.from('last'));
  link.end();
  expect(got.get(1)).toBe('last');
});
