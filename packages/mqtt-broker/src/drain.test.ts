import { beforeEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import type { Connection } from './connection/connection.js';
import { drainBroker, type PeersAccept, rebalanceClients } from './drain.js';
import { ReasonCode } from './protocol/reason-codes.js';

const DRAIN = { delayMs: 5_000, overMs: 10_000 };

let clock: ManualClock;
let connections: Set<Connection>;
let beganMs: number;
/** Disconnected clients, with the milliseconds elapsed since the start. */
let left: { readonly atMs: number; readonly told: unknown; readonly why: string | undefined }[];
let listenersClosedMs: number | undefined;
let peersAccept: PeersAccept;
let signal: AbortController;

beforeEach(() => {
  clock = new ManualClock();
  connections = new Set();
  beganMs = clock.now();
  left = [];
  listenersClosedMs = undefined;
  peersAccept = 'yes';
  signal = new AbortController();
});

function come(count: number, clientId = 'sensor'): void {
  for (let i = 0; i < count; i++) {
    const leave = (told: unknown, why?: string) => {
      left.push({ atMs: clock.now() - beganMs, told, why });
      connections.delete(connection);
    };
    const fake: Partial<Connection> = { clientId, phase: 'attached', disconnect: leave, redirect: leave };
    const connection = fake as Connection;
    connections.add(connection);
  }
}

function empty(options: Partial<Parameters<typeof drainBroker>[1]> = {}): Promise<void> {
  const closeListeners = () => {
    listenersClosedMs = clock.now() - beganMs;
  };
  const broker = { clock, connections, peersAccept: () => peersAccept, closeListeners };
  return drainBroker(broker, { ...DRAIN, ...options }, signal.signal);
}

async function pass(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 50) await clock.advanceAndSettle(50);
}

describe('A broker that is emptied', () => {
  it('takes clients for a while, closes its ports, and then sends all away evenly', async () => {
    come(1_500);
    const emptied = empty();
    await pass(4_000);
    expect([listenersClosedMs, left.length]).toEqual([undefined, 0]);
    come(500); // load balancers have not noticed yet
    await pass(11_500);
    await emptied;
    expect(listenersClosedMs).toBe(5_000);
    const perSecond = Array.from({ length: 16 }, (_, s) => left.filter(({ atMs }) => Math.floor(atMs / 1_000) === s));
    expect(perSecond.map(({ length }) => length)).toEqual([...Array(5).fill(0), ...Array(10).fill(200), 0]);
    const perStep = new Map<number, number>();
    for (const { atMs } of left) perStep.set(atMs, (perStep.get(atMs) ?? 0) + 1);
    expect(Math.max(...perStep.values())).toBe(10);
    expect(new Set(left.map(({ told }) => told))).toEqual(new Set([ReasonCode.serverShuttingDown]));
  });

  it('sends a hundred a second at least, and says where to go', async () => {
    come(50);
    const emptied = empty({ delayMs: 0, serverReference: 'other:1883' });
    await pass(600);
    await emptied;
    expect(left.map(({ atMs }) => atMs)).toEqual(Array.from({ length: 50 }, (_, i) => Math.floor(i / 5) * 50));
    expect(left[0]?.told).toEqual({ kind: 'now', serverReference: 'other:1883' });
  });

  it('waits for nobody without clients, and keeps them when no other broker takes them any more', async () => {
    await empty();
    expect(listenersClosedMs).toBe(0);
    come(2_000);
    const emptied = empty({ delayMs: 0 });
    await pass(4_950);
    peersAccept = 'no';
    await pass(50);
    await emptied;
    expect(left.length).toBe(1_000);
  });

  it('goes on evenly when the others are heard again, as after a time in which its process stood still', async () => {
    come(1_000);
    const emptied = empty({ delayMs: 0 });
    await pass(4_950);
    expect(left.length).toBe(500);
    peersAccept = 'unheard';
    await pass(2_000);
    expect(left.length).toBe(500);
    peersAccept = 'yes';
    await pass(2_500);
    expect(left.length).toBe(750);
    await pass(2_500);
    await emptied;
    expect(left.length).toBe(1_000);
  });

  it.each([0, 5_000])('keeps them when the others are not heard any more, with a delay of %i ms', async (delayMs) => {
    come(1_000);
    peersAccept = 'unheard';
    const emptied = empty({ delayMs });
    clock.advance(1_000); // no peer was reachable during the stall
    await pass(2_600);
    await emptied;
    expect(left.length).toBe(0);
  });

  it('leaves its ports open when it is to serve again before they were closed', async () => {
    come(1);
    const emptied = empty();
    await pass(1_000);
    signal.abort();
    await emptied;
    await pass(10_000);
    expect([listenersClosedMs, left.length]).toEqual([undefined, 0]);
  });
});

it('A broker that has more clients than others sends so many of them away, evenly', async () => {
  come(1, '$bridge/cloud'); // skipped: it would reconnect
  come(999);
  const sent = rebalanceClients({ clock, connections, peersAccept: () => peersAccept }, { count: 500, overMs: 10_000 });
  await pass(2_450);
  expect(left.length).toBe(250);
  await pass(2_550);
  await sent;
  expect([connections.size, new Set(left.map(({ told }) => told))]).toEqual([
    500,
    new Set([ReasonCode.useAnotherServer]),
  ]);
  expect([...connections][0]?.clientId).toBe('$bridge/cloud');
  expect(left[0]?.why).toBe('other nodes have fewer clients');
});

it('Clients that are told several servers are told another one first in their turn', async () => {
  come(4);
  const broker = { clock, connections, peersAccept: () => peersAccept };
  const sent = rebalanceClients(broker, { count: 4, overMs: 0, serverReference: 'b:1883 c:1883 d:1883' });
  await pass(50);
  await sent;
  expect(left.map(({ told }) => (told as { serverReference: string }).serverReference)).toEqual([
    'b:1883 c:1883 d:1883',
    'c:1883 d:1883 b:1883',
    'd:1883 b:1883 c:1883',
    'b:1883 c:1883 d:1883',
  ]);
});
