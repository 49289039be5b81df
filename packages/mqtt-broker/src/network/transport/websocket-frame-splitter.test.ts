import type { Writable } from 'node:stream';
import { expect, it } from '@jest/globals';
import fc from 'fast-check';
import * as ws from 'ws';
import { splitLargeMessages } from './websocket-frame-splitter.js';

const [CONTINUATION, TEXT, BINARY, PING] = [0, 1, 2, 9];
const MESSAGE_BYTES_MAX = 1_000_000;
// The declarations of `ws` omit these exports.
const [Receiver, Sender] = [Reflect.get(ws, 'Receiver'), Reflect.get(ws, 'Sender')];

const bytesOf = (length: number): Buffer => Buffer.alloc(length, 'firmware!');
const frame = (opcode: number, length: number, { fin = true, mask = true } = {}): Buffer =>
  Buffer.concat(Sender.frame(bytesOf(length), { opcode, fin, mask }));

function openParser() {
  const parser: Writable = new Receiver({ isServer: true, maxPayload: MESSAGE_BYTES_MAX });
  const seen = { messages: [] as Buffer[], pings: 0 };
  parser.on('message', (message) => seen.messages.push(message)).on('ping', () => seen.pings++);
  splitLargeMessages({ _receiver: parser } as unknown as ws.WebSocket, MESSAGE_BYTES_MAX);
  return { parser, seen };
}

it('delivers the same bytes in small messages, for any fragments and chunks', () => {
  const fragments = fc.array(fc.constantFrom(0, 1, 125, 126, 65_535, 65_537, 150_001), { minLength: 1, maxLength: 3 });
  const chunks = fc.array(fc.integer({ min: 1, max: 15 }), { maxLength: 20 });
  fc.assert(
    fc.property(fc.array(fragments, { maxLength: 4 }), chunks, (messages, smallChunks) => {
      const frames = messages.flatMap((sizes) =>
        sizes.flatMap((size, i) => [
          frame(i === 0 ? BINARY : CONTINUATION, size, { fin: i === sizes.length - 1 }),
          frame(PING, 3),
        ]),
      );
      const { parser, seen } = openParser();
      for (let rest = Buffer.concat(frames); rest.length > 0; )
        for (const length of [...smallChunks, 65_536]) {
          parser.write(rest.subarray(0, length));
          rest = rest.subarray(length);
        }
      expect(Buffer.concat(seen.messages).equals(Buffer.concat(messages.flat().map(bytesOf)))).toBe(true);
      expect(seen.messages.filter(({ length }) => length > 65_536)).toHaveLength(0);
      expect(seen.pings).toBe(messages.flat().length);
    }),
  );
});

const first = () => frame(BINARY, 600_000, { fin: false });

it.each([
  ['an oversized frame', [frame(BINARY, MESSAGE_BYTES_MAX + 1)], 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH'],
  ['oversized fragments', [first(), frame(CONTINUATION, 600_000)], 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH'],
  ['a message inside another', [first(), frame(TEXT, 1)], 'WS_ERR_INVALID_OPCODE'],
  ['a stray continuation', [frame(CONTINUATION, 100_000)], 'WS_ERR_INVALID_OPCODE'],
  ['an unmasked frame', [frame(BINARY, 100_000, { mask: false })], 'WS_ERR_EXPECTED_MASK'],
])('lets `ws` reject %s', async (_name, frames, code) => {
  const { parser, seen } = openParser();
  const failed = new Promise((resolve) => parser.on('error', resolve));
  for (const bytes of frames) parser.write(bytes);
  expect(await failed).toMatchObject({ code });
  expect(seen.messages).toHaveLength(frames.length - 1);
});
