import { expect, it } from '@jest/globals';
import { IncomingPackets } from './incoming-packets.js';

const CONTENT = 7;

it.each([
  { dup: true, stored: CONTENT, normally: false, afterRestore: false },
  { dup: true, stored: undefined, normally: false, afterRestore: true },
  { dup: true, stored: CONTENT + 1, normally: false, afterRestore: true },
  { dup: false, stored: CONTENT, normally: false, afterRestore: true },
  { dup: false, stored: undefined, normally: false, afterRestore: true },
  { dup: false, stored: CONTENT + 1, normally: true, afterRestore: true },
])('a reserved packet id with DUP $dup and content $stored is new after a restore: $afterRestore', (row) => {
  const packets = new IncomingPackets();
  packets.set(1, { kind: 'restored', at: { shard: 0, offset: 0 } });
  if (row.stored !== undefined) packets.recordContent(1, row.stored);
  packets.connectionBegins();
  const packet = { packetId: 1, dup: row.dup };
  expect(packets.isForgotten(packet, CONTENT, false)).toBe(row.normally);
  expect(packets.isForgotten(packet, CONTENT, true)).toBe(row.afterRestore);
});
