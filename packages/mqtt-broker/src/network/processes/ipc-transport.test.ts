import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import fc from 'fast-check';
import { memoryLink } from '../../testing/memory-transport.js';
import { simulateListenerProcess } from '../../testing/simulated-listener-process.js';
import type { ClientTransport } from '../transport/transport.js';
import { CLIENT_BYTES_MAX, UNREAD_BYTES_MAX } from './flow-control-limits.js';

const later = setImmediate;

function connected(pieceBytes = () => Number.POSITIVE_INFINITY) {
  const client = memoryLink({ later });
  const transport = simulateListenerProcess(client.transport, { later, pieceBytes });
  const heard = { bytes: [] as Buffer[], events: [] as string[] };
  transport.open({
    onBytes: (chunk) => void heard.bytes.push(chunk),
    onDrain: () => void heard.events.push('drained'),
    onEnd: () => void heard.events.push('ended'),
    onClose: () => void heard.events.push('closed'),
  });
  const got: Buffer[] = [];
  client.onBytes((bytes) => got.push(bytes));
  return { client, transport, heard, got };
}

const lengthOf = (chunks: readonly Buffer[]) => chunks.reduce((sum, { length }) => sum + length, 0);
const filled = (length: number, at: number) => Buffer.alloc(length, at);

/** Writes until the transport signals backpressure, as a write buffer does. */
function writeUntilBehind(transport: ClientTransport, chunk: Buffer): number {
  let written = 0;
  for (; transport.pendingBytes === 0; written += chunk.length) transport.write(chunk);
  return written;
}

it('forwards writes in both directions, however the frames are split', async () => {
  const chunks = fc.array(fc.oneof(fc.integer({ min: 1, max: 200 }), fc.constantFrom(511, 512, 8192, 8193, 70_000)), {
    maxLength: 12,
  });
  const written = fc.record({ chunks, repeats: fc.integer({ min: 1, max: 3 }), piece: fc.constantFrom(7, 100, 5000) });
  await fc.assert(
    fc.asyncProperty(written, async ({ chunks, repeats, piece }) => {
      const { client, transport, heard, got } = connected(() => piece);
      const all = chunks.map(filled);
      // Repeats the same buffer, as in a fan-out to many subscribers.
      const repeated = all.flatMap((chunk) => Array.from({ length: repeats }, () => chunk));
      for (const chunk of repeated) transport.write(chunk);
      for (const chunk of all) client.send(chunk);
      await until(() => lengthOf(got) === lengthOf(repeated) && lengthOf(heard.bytes) === lengthOf(all));
      expect(Buffer.concat(got).equals(Buffer.concat(repeated))).toBe(true);
      expect(Buffer.concat(heard.bytes).equals(Buffer.concat(all))).toBe(true);
    }),
    { numRuns: 20 },
  );
});

it('continues after an iteration in which everything was flushed early', async () => {
  const { transport, got } = connected();
  for (let turn = 1; turn <= 3; turn++) {
    transport.write(filled(260 * 1024, turn));
    await until(() => lengthOf(got) === turn * 260 * 1024);
  }
});

it('applies backpressure while a client does not read, and reports the drain', async () => {
  const { client, transport, heard, got } = connected();
  client.freeze();
  const written = writeUntilBehind(transport, filled(1000, 7));
  expect(written).toBeLessThanOrEqual(CLIENT_BYTES_MAX + 1000);
  for (let turns = 0; turns < 20; turns++) await nextTurn();
  expect(transport.pendingBytes).toBe(written);
  expect(heard.events).toEqual([]);
  client.thaw();
  await until(() => heard.events.length > 0);
  expect(heard.events).toEqual(['drained']);
  expect(transport.pendingBytes).toBe(0);
  expect(lengthOf(got)).toBe(written);
});

it('stops reading from a client while the server has paused it', async () => {
  const { client, transport, heard } = connected();
  transport.pause();
  const chunks = Array.from({ length: 100 }, (_, at) => filled(4000, at));
  for (const chunk of chunks) client.send(chunk);
  for (let turns = 0; turns < 20; turns++) await nextTurn();
  expect(heard.bytes).toEqual([]);
  transport.resume();
  await until(() => heard.bytes.length > 0);
  // Only the bytes already in flight arrive. The rest stays at the client until they are consumed.
  expect(lengthOf(heard.bytes)).toBeLessThanOrEqual(UNREAD_BYTES_MAX + 4000);
  client.end();
  await until(() => heard.events.includes('ended'));
  expect(Buffer.concat(heard.bytes).equals(Buffer.concat(chunks))).toBe(true);
});

it('reports the end of a client once, after its last bytes', async () => {
  const { client, transport, heard } = connected();
  transport.pause();
  client.send(filled(10, 1));
  for (let turns = 0; turns < 20; turns++) await nextTurn(); // received, and queued until resume()
  client.cut();
  await until(() => heard.events.length > 0);
  expect(lengthOf(heard.bytes)).toBe(10);
  transport.destroy();
  for (let turns = 0; turns < 20; turns++) await nextTurn();
  expect(heard.events).toEqual(['closed']);
});

it('sends the last packet of the server before it closes the connection', async () => {
  const { client, transport, got } = connected();
  transport.write(Buffer.from('last'));
  transport.end();
  await until(() => client.serverState !== 'open' && got.length > 0);
  expect(String(Buffer.concat(got))).toBe('last');
});

it('delivers each chunk once, and then the end, to a receiver that pauses after every chunk', async () => {
  const client = memoryLink({ later });
  const transport = simulateListenerProcess(client.transport, { later });
  const heard: string[] = [];
  transport.open({
    onBytes: (chunk) => {
      heard.push(String(chunk));
      transport.pause();
    },
    onDrain: () => {},
    onEnd: () => void heard.push('end'),
    onClose: () => {},
  });
  for (const text of ['a', 'b', 'c']) client.send(Buffer.from(text));
  client.end();
  for (let turns = 0; turns < 20; turns++) await nextTurn(); // everything has arrived
  for (let resumes = 0; resumes < 3; resumes++) {
    transport.resume();
    await nextTurn();
  }
  expect(heard).toEqual(['a', 'b', 'c', 'end']);
});
