import { beforeEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { Connection } from './connection.js';
import { drainBroker, type PeerAvailability, rebalanceClients } from './drain.js';

const DRAIN = { delayMs: 5_000, durationMs: 10_000 };

let clock: ManualClock;
let connections: Set<Connection>;
let beganMs: number;
/** Disconnected clients, with the milliseconds elapsed since the start. */
let left: { readonly atMs: number; readonly told: unknown; readonly why: string | undefined }[];
let listenersClosedMs: number | undefined;
let peerAvailability: PeerAvailability;
let signal: AbortController;

beforeEach(() => {
  clock = new ManualClock();
  connections = new Set();
  beganMs = clock.now();
  left = [];
  listenersClosedMs = undefined;
  peerAvailability = 'available';
  signal = new AbortController();
});

function come(count: number, clientId = 'sensor'): void {
  for (let i = 0; i < count; i++) {
    const leave = (told: unknown, why?: string) => {
      left.push({ atMs: clock.now() - beganMs, told, why });
      connections.delete(connection);
    };
    const disconnect: Connection['disconnect'] = (reason, _cause, why) => leave(reason, why);
    const fake: Partial<Connection> = {
      clientId,
      phase: 'attached',
      disconnect,
      redirect: leave,
      afterAnswering: (go) => go(),
    };
    const connection = fake as Connection;
    connections.add(connection);
  }
}

function empty(options: Partial<Parameters<typeof drainBroker>[1]> = {}, isCongested = () => false): Promise<void> {
  const closeListeners = () => {
    listenersClosedMs = clock.now() - beganMs;
  };
  const broker = {
    clock,
    connections,
    peerAvailability: () => peerAvailability,
    closeListeners,
    isCongested,
    watchWorkers: () => () => {},
  };
  return drainBroker(broker, { ...DRAIN, ...options }, signal.signal);
}

async function pass(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 50) await clock.advanceAndSettle(50);
}

describe('A draining broker', () => {
  it('disconnects no client while the wills of earlier ones pile up', async () => {
    come(100);
    const emptied = empty({ delayMs: 0 }, () => clock.now() - beganMs < 3_000);
    await pass(5_000);
    await emptied;
    expect([left[0]?.atMs, left.length]).toEqual([3_000, 100]);
  });

  it('spreads a few clients over the whole duration if it has no minimum rate', async () => {
    come(6);
    const emptied = empty({ delayMs: 0, durationMs: 180_000, clientsPerSecondMin: 0 });
    await pass(151_000);
    await emptied;
    expect(left.map(({ atMs }) => Math.round(atMs / 1000))).toEqual([0, 30, 60, 90, 120, 150]);
  });

  it.each([
    ['it is aborted', () => signal.abort()],
    ['its peers are gone', () => (peerAvailability = 'none')],
  ])('ends a long drain at once if %s', async (_, end) => {
    come(6);
    const endedMs = empty({ delayMs: 0, durationMs: 180_000, clientsPerSecondMin: 0 }).then(
      () => clock.now() - beganMs,
    );
    await pass(40_000);
    end();
    await pass(50);
    expect([await endedMs, left.length]).toEqual([40_050, 2]);
  });

  it('ends after clientsMs if no worker has a job', async () => {
    come(1_500);
    const endedMs = empty({ clientsMs: 7_000 }).then(() => clock.now() - beganMs);
    await pass(16_000);
    expect([await endedMs, left.length]).toEqual([11_950, 1_500]);
  });

  it('also ends then if wills pile up, and leaves the remaining clients to close()', async () => {
    come(100);
    const endedMs = empty({ clientsMs: 7_000 }, () => true).then(() => clock.now() - beganMs);
    await pass(16_000);
    expect([await endedMs, left.length]).toEqual([12_250, 0]);
  });

  it('accepts clients for a while, closes its ports, and then disconnects all clients at an even rate', async () => {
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

  it('disconnects at least a hundred clients a second, and redirects them', async () => {
    come(50);
    const emptied = empty({ delayMs: 0, serverReference: 'other:1883' });
    await pass(600);
    await emptied;
    expect(left.map(({ atMs }) => atMs)).toEqual(Array.from({ length: 50 }, (_, i) => Math.floor(i / 5) * 50));
    expect(left[0]?.told).toEqual({ kind: 'now', serverReference: 'other:1883' });
  });

  it('does not wait if it has no clients, and keeps its clients if no peer accepts them any more', async () => {
    await empty();
    expect(listenersClosedMs).toBe(0);
    come(2_000);
    const emptied = empty({ delayMs: 0 });
    await pass(4_950);
    peerAvailability = 'none';
    await pass(50);
    await emptied;
    expect(left.length).toBe(1_000);
  });

  it('continues at an even rate when its peers are reachable again, as after a process pause', async () => {
    come(1_000);
    const emptied = empty({ delayMs: 0 });
    await pass(4_950);
    expect(left.length).toBe(500);
    peerAvailability = 'unreachable';
    await pass(2_000);
    expect(left.length).toBe(500);
    peerAvailability = 'available';
    await pass(2_500);
    expect(left.length).toBe(750);
    await pass(2_500);
    await emptied;
    expect(left.length).toBe(1_000);
  });

  it('catches up after a late step at no more than twice its rate', async () => {
    come(2_000);
    const emptied = empty({ delayMs: 0 });
    clock.advance(4_000); // a stall of the event loop
    await pass(6_000);
    await emptied;
    const perStep = new Map<number, number>();
    for (const { atMs } of left) perStep.set(atMs, (perStep.get(atMs) ?? 0) + 1);
    expect([Math.max(...perStep.values()), left.length]).toEqual([20, 2_000]);
  });

  it.each([0, 5_000])('keeps its clients when its peers become unreachable, with a delay of %i ms', async (delayMs) => {
    come(1_000);
    peerAvailability = 'unreachable';
    const emptied = empty({ delayMs });
    clock.advance(1_000); // no peer was reachable during the stall
    await pass(2_600);
    await emptied;
    expect(left.length).toBe(0);
  });

  it('leaves its ports open if the drain is cancelled before they are closed', async () => {
    come(1);
    const emptied = empty();
    await pass(1_000);
    signal.abort();
    await emptied;
    await pass(10_000);
    expect([listenersClosedMs, left.length]).toEqual([undefined, 0]);
  });
});

it('A broker with more clients than its peers disconnects the surplus at an even rate', async () => {
  come(1, '$bridge/cloud'); // skipped: it would reconnect
  come(999);
  const sent = rebalanceClients(
    { clock, connections, peerAvailability: () => peerAvailability },
    { count: 500, durationMs: 10_000 },
  );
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

it('The list of servers is rotated for each redirected client', async () => {
  come(4);
  const broker = { clock, connections, peerAvailability: () => peerAvailability };
  const sent = rebalanceClients(broker, { count: 4, durationMs: 0, serverReference: 'b:1883 c:1883 d:1883' });
  await pass(50);
  await sent;
  expect(left.map(({ told }) => (told as { serverReference: string }).serverReference)).toEqual([
    'b:1883 c:1883 d:1883',
    'c:1883 d:1883 b:1883',
    'd:1883 b:1883 c:1883',
    'b:1883 c:1883 d:1883',
  ]);
});
