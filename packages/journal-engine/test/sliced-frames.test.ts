// Tests large records between a client and a journal node, on real sockets.

import { randomBytes } from 'node:crypto';
import { Server, ServerInterceptingCall, type ServerInterceptor, status } from '@grpc/grpc-js';
import { afterEach, expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import { startJournal } from '../src/start-journal.js';
import { FrameAssembler } from '../src/transport/sliced-frames.js';
import { createMemoryMeta, JournalServer, remoteOf } from './rpc-server.js';

const RECORDS = [
  { payload: Buffer.from('before') },
  { payload: randomBytes(3 * MiB), key: 'image', tags: ['firmware'] },
  { payload: Buffer.from('after') },
];
const SMALL_MESSAGES = { 'grpc.max_receive_message_length': MiB, 'grpc.max_send_message_length': MiB };

const opened: { close(): unknown }[] = [];
afterEach(async () => {
  for (const resource of opened.splice(0).reverse()) await resource.close();
});

async function expectRoundTrip(server: Server) {
  const meta = createMemoryMeta({ clock });
  const deps = { disk: new SimDisk(createPrng('disk')), clock, meta: meta.connect() };
  const journal = await startJournal({ directory: '/journal', diskReserveBytes: 0 }, deps);
  const served = await JournalServer.start(journal.storage, { clock, server });
  const remote = await remoteOf(() => [served.node], { clock, meta });
  opened.push(journal, served, remote);
  await remote.createShard('s', { cleanup: 'keep' });
  await Promise.all(RECORDS.map((record) => remote.append('s', [record])));
  const first = await remote.read('s', { from: 0, maxBytes: MiB });
  const records = [...first.records, ...(await remote.read('s', { from: first.next })).records];
  expect(records.map(({ payload }, i) => RECORDS[i]?.payload.equals(payload))).toEqual([true, true, true]);
  expect([first.next, first.end, records[1]?.key, records[1]?.tags]).toEqual([2, 3, 'image', ['firmware']]);
  return remote;
}

it('a large record is appended and read in small messages', async () => {
  const remote = await expectRoundTrip(new Server(SMALL_MESSAGES));
  expect(await remote.read('s', { from: 3 })).toEqual({ records: [], next: 3, end: 3 });
  await expect(remote.read('s', { from: 4 })).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' });
});

it('a transfer starts again if its stream breaks between two slices', async () => {
  const broken: string[] = [];
  const breakOnce: ServerInterceptor = ({ path }, call) => {
    let messages = 0;
    const pass = (message: unknown, next: (message: unknown) => void) => {
      if (++messages < 12 || broken.includes(path)) return next(message);
      broken.push(path);
      call.sendStatus({ code: status.UNAVAILABLE, details: 'broken' });
    };
    return new ServerInterceptingCall(call, { start: (next) => next({ onReceiveMessage: pass }), sendMessage: pass });
  };
  await expectRoundTrip(new Server({ ...SMALL_MESSAGES, interceptors: [breakOnce] }));
  expect(broken.map((path) => path.split('/').at(-1))).toEqual(['Append', 'ReadSliced']);
});

it('slices are refused beyond their frame, and frames beyond the message limit', () => {
  const assembler = new FrameAssembler();
  expect(() => assembler.add(Buffer.of(255, 0, 0, 0))).toThrow('too large');
  assembler.add(Buffer.of(0, 0, 0, 5));
  expect(() => assembler.add(Buffer.alloc(6))).toThrow('beyond its frame');
});
