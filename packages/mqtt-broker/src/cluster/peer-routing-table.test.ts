import { expect, it } from '@jest/globals';
import { type Clock, ManualClock } from '@robustmq/stdx/clock';
import { decodeFilterChange, encodeFilterChange, FilterAnnouncer } from './filter-announcer.js';
import type { PeerConnection } from './peer-connection.js';
import { PeerRoutingTable } from './peer-routing-table.js';

const peer = (name: string) => ({ name }) as unknown as PeerConnection; // only compared by identity

/** Returns a clock that advances 1 ms per read, so that each event-loop iteration does little work. */
function slowClock(): Clock {
  const clock = new ManualClock();
  const { now } = clock;
  clock.now = () => {
    clock.advance(1);
    return now.call(clock);
  };
  return clock;
}

it('tracks which peers subscribe to a topic, and removes peers that have left', async () => {
  const table = new PeerRoutingTable();
  const [one, other] = [peer('one'), peer('other')];
  for (const each of [one, other]) table.admit(each);
  table.add(one, 'live', 'a/+');
  table.add(one, 'kept', 'a/b');
  table.add(other, 'kept', 'a/#');
  expect(table.match('a/b')).toMatchObject({
    live: [one],
    any: [one, other],
    kept: [one, other],
    isStored: true,
    isShared: false,
  });
  expect(table.match('b')).toBeUndefined();
  table.endLive(one);
  expect(table.match('a/c')).toMatchObject({ live: [], any: [other], isStored: true, isShared: false });
  table.remove(one, 'kept', 'a/b');
  table.add(one, 'shared', 's');
  expect(table.match('s')).toMatchObject({ live: [], any: [], isStored: true, isShared: true });
  table.remove(one, 'shared', 's');
  await table.dismiss(other, slowClock());
  await table.dismiss(one, slowClock());
  expect([table.match('a/b'), table.size]).toEqual([undefined, 0]);
});

it('tracks the filters of a peer, however many other peers stopped before their sessions were adopted', async () => {
  const table = new PeerRoutingTable();
  const lives = Array.from({ length: 100 }, (_, n) => peer(String(n)));
  for (const life of lives) {
    table.admit(life);
    table.add(life, 'live', 'a');
    table.add(life, 'kept', 'a');
    expect(table.match('a')?.live).toEqual([life]);
    table.endLive(life);
  }
  expect(table.match('a')?.any).toEqual(lives);
  await Promise.all(lives.map((life) => table.dismiss(life, slowClock())));
  expect(table.size).toBe(0);
});

it('removes a peer in time slices, and keeps concurrent updates from other peers', async () => {
  const table = new PeerRoutingTable();
  const [gone, other, next, last] = [peer('gone'), peer('other'), peer('next'), peer('last')];
  for (const each of [gone, other]) table.admit(each);
  const filters = Array.from({ length: 10 }, (_, n) => [`a/${n}`, `${n}/+`]).flat();
  for (const filter of filters) table.add(gone, 'kept', filter);
  const dismissed = table.dismiss(gone, slowClock());
  const left = table.size;
  expect(left).toBeGreaterThan(10);
  table.admit(next);
  for (const filter of filters) table.add(next, 'live', filter);
  table.add(other, 'shared', '9/+');
  await dismissed;
  table.admit(last); // reuses the freed slot
  expect(table.match('a/0')).toMatchObject({ live: [next], any: [next], isStored: false, isShared: false });
  expect(table.match('9/x')).toMatchObject({ live: [next], any: [next], isStored: true, isShared: true });
  for (const filter of filters) table.remove(next, 'live', filter);
  expect(table.size).toBe(1);
});

it('a filter is announced with its first subscription and withdrawn with its last; a subscriber waits until all peers have it', async () => {
  const sent: string[] = [];
  const settle: (() => void)[] = [];
  const told = new FilterAnnouncer({
    admitsPeers: () => true,
    nowMs: () => 0,
    usesPatterns: () => false,
    peers: () => [
      {
        supports: () => true,
        send: (_type: number, content: Buffer, _awaited?: string, onSettled?: () => void) => {
          sent.push(JSON.stringify(decodeFilterChange(content)));
          if (onSettled) settle.push(onSettled);
        },
      } as unknown as PeerConnection, // a partial stub
    ],
  });
  const first = told.hold('a', 'kept');
  const second = told.hold('a', 'kept');
  expect(sent).toEqual(['{"change":"add","kind":"kept","filter":"a"}']);
  expect(await Promise.race([second, 'not yet'])).toBe('not yet');
  for (const one of settle) one();
  await Promise.all([first, second]);
  told.release('a', 'kept');
  expect(sent).toHaveLength(1);
  told.release('a', 'kept');
  expect(sent[1]).toBe('{"change":"remove","kind":"kept","filter":"a"}');
  expect(() => decodeFilterChange(Buffer.from([9, 1]))).toThrow('unknown filter change');
  expect(decodeFilterChange(encodeFilterChange({ change: 'known', version: 0 }))).toEqual({
    change: 'known',
    version: 0,
  });
});
