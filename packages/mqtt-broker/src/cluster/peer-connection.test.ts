// Tests two peers over failing connections. Numbered frames must arrive exactly once and in order.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { type Clock, ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { backpressureKinds, type PausablePublisher } from '../limits/backpressure-gate.js';
import type { ClientTransport } from '../network/transport/transport.js';
import { transportPair } from '../testing/transport-pair.js';
import { acceptHandshake, type HandshakeDeps, initiateHandshake } from './broker-handshake.js';
import { FrameResendBuffer } from './frame-resend-buffer.js';
import { encodeFrame, FrameType } from './inter-broker-wire-format.js';
import { PeerConnection, type PeerConnectionDeps } from './peer-connection.js';

const clock = new ManualClock();
const opened: PeerConnection[] = [];
afterEach(() => {
  for (const peer of opened.splice(0)) peer.close();
});

async function settle(): Promise<void> {
  for (let i = 0; i < 30; i++) await new Promise((resolve) => setImmediate(resolve));
}

const MIB = 1024 * 1024;
/** Bytes that the slow network transfers per step. */
const PIECE_BYTES = 1_000;

/** Creates two peers. The older one is node 1; the younger one connects to it. */
function pair(
  ofOlder: Partial<PeerConnectionDeps> = {},
  ofYounger: Partial<PeerConnectionDeps> = {},
  writesDelayReads = false,
) {
  const received: string[] = [];
  const dropped: number[] = [];
  const transports: ClientTransport[] = [];
  let network: 'open' | 'closed' | 'one way' | 'held up' | 'slow' | 'hung' = 'open';
  const heldUp: (() => void)[] = [];
  /** Bytes that the slow network has not transferred yet. */
  let unsentBytes = 0;
  let writes = 0;
  const common = { clock, logger: nullLogger, failures: new RateLimitedLog(clock, nullLogger), secret: 'x' };
  const depsOf = (epoch: number, more: Partial<PeerConnectionDeps>): PeerConnectionDeps => ({
    ...common,
    self: { cluster: 'c', node: epoch, epoch },
    tickets: { highest: 0 },
    localSessions: () => 0,
    isImpaired: () => false,
    unconfirmedBytesMax: 10_000,
    backlogs: backpressureKinds(clock),
    onDropped: () => dropped.push(epoch),
    onFrame: () => {},
    onReachabilityChange: () => {},
    network: { dial: async () => 'refused' },
    ...more,
  });
  const olderDeps = depsOf(1, { onFrame: ({ content }) => received.push(content.toString()), ...ofOlder });
  const older = new PeerConnection({ node: 2, epoch: 2, address: 'younger' }, olderDeps);
  const dial = async () => {
    if (network === 'closed') return 'refused';
    const [own, theirs] = transportPair(setImmediate);
    const write = theirs.write.bind(theirs);
    theirs.write = (bytes) => {
      if (network === 'held up') heldUp.push(() => write(bytes));
      else if (network === 'slow')
        for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
          const piece = bytes.subarray(at, at + PIECE_BYTES);
          unsentBytes += piece.length;
          heldUp.push(() => {
            unsentBytes -= piece.length;
            write(piece);
          });
        }
      else if (network !== 'one way' && network !== 'hung') write(bytes);
    };
    const writeBack = own.write.bind(own);
    own.write = (bytes) => (network === 'hung' ? undefined : writeBack(bytes));
    Object.assign(own, { writesDelayReads });
    Object.defineProperty(theirs, 'unsentBytes', { get: () => unsentBytes });
    for (const end of [own, theirs]) {
      const writeAll = end.writeAll.bind(end);
      end.writeAll = (frames) => {
        writes++;
        writeAll(frames);
      };
    }
    transports.push(own, theirs);
    acceptHandshake(theirs, () => older.inForce, olderDeps).then(
      (greeted) => older.attach(greeted),
      () => {}, // the connection failed
    );
    return own;
  };
  const younger = new PeerConnection(
    { node: 1, epoch: 1, address: 'older' },
    depsOf(2, { network: { dial }, ...ofYounger }),
  );
  opened.push(older, younger);
  const cut = () => {
    for (const transport of transports.splice(0)) transport.destroy();
  };
  const setNetwork = (state: typeof network) => {
    network = state;
    for (const write of heldUp.splice(0)) write();
  };
  const passPiece = () => heldUp.shift()?.();
  return {
    older,
    younger,
    received,
    dropped,
    cut,
    network: setNetwork,
    passPiece,
    writes: () => writes,
    unsentBytes: () => unsentBytes,
  };
}

it('frames arrive once and in order, however often the connection breaks', async () => {
  const prng = createPrng('breaks');
  const { younger, received, cut } = pair();
  const settled: number[] = [];
  for (let n = 0; n < 300; n++) {
    younger.send(FrameType.filter, Buffer.from(String(n)), 'always', () => settled.push(n));
    if (prng.between(0, 3) === 0) await new Promise((resolve) => setImmediate(resolve));
    if (prng.between(0, 9) === 0) cut();
    if (prng.between(0, 9) === 0) clock.advance(250);
  }
  for (let i = 0; i < 4; i++) {
    clock.advance(250);
    await settle();
  }
  const all = Array.from({ length: 300 }, (_, n) => n);
  expect(received.map(Number)).toEqual(all);
  expect(settled).toEqual(all);
  expect(younger.unconfirmedBytes).toBe(0);
});

it('two brokers stay connected when a frame after the handshake is not understood', async () => {
  let frames = 0;
  const onFrame = () => {
    if (++frames === 1) throw new TypeError('failure injected by a test');
  };
  const { older, younger } = pair({}, { onFrame });
  for (const name of ['a', 'b']) older.send(FrameType.filter, Buffer.from(name));
  for (let i = 0; i < 12; i++) {
    await settle();
    clock.advance(250);
  }
  expect([older.isHeard, younger.isHeard, frames]).toEqual([true, true, 2]);
});

it('two idle brokers exchange heartbeats with three writes every half second', async () => {
  const { older, younger, writes } = pair();
  await settle();
  const before = writes();
  for (let i = 0; i < 40; i++) {
    clock.advance(250);
    await settle();
    expect([older.isHeard, younger.isHeard]).toEqual([true, true]);
    expect(clock.now() - Math.min(older.lastHeard.nowMs, younger.lastHeard.nowMs)).toBeLessThan(500);
  }
  expect(writes() - before).toBe(20 * 3);
});

it('a sender waits at most two seconds for an unresponsive broker, and the frames are delivered later', async () => {
  const { younger, received, cut, network } = pair();
  await settle();
  expect(younger.isHeard).toBe(true);
  network('closed');
  cut();
  await settle();
  let [hasty, patient] = ['waits', 'waits'];
  younger.sendMessage(Buffer.from([0, 0, 0, 2, FrameType.stored, 0x6d]), () => (hasty = 'goes on'));
  younger.send(FrameType.filter, Buffer.from('f'), 'always', () => (patient = 'goes on'));
  expect([hasty, patient]).toEqual(['waits', 'waits']);
  await clock.advanceAndSettle(2_500);
  expect([younger.isHeard, younger.isRefused, hasty, patient]).toEqual([false, true, 'goes on', 'waits']);
  network('open');
  await clock.advanceAndSettle(500);
  await settle();
  expect([received, patient]).toEqual([['m', 'f'], 'goes on']);
});

it('the queue for an unresponsive broker is not scanned for each message', async () => {
  const { younger, cut, network } = pair();
  await settle();
  network('closed');
  cut();
  await clock.advanceAndSettle(2_500);
  const passes = jest.spyOn(FrameResendBuffer.prototype, 'stopWaiting');
  let settled = 0;
  for (let n = 0; n < 100; n++) younger.sendMessage(encodeFrame(FrameType.stored, Buffer.from('m')), () => settled++);
  expect([settled, passes.mock.calls]).toEqual([100, Array(100).fill([1])]);
  passes.mockRestore();
});

it('a broker learns whether its peer is impaired', async () => {
  let state: 'sound' | 'impaired' = 'impaired';
  const { older, younger } = pair({ isImpaired: () => state === 'impaired' });
  await settle();
  expect([younger.isImpaired, older.isImpaired]).toEqual([true, false]);
  state = 'sound';
  await clock.advanceAndSettle(500);
  await settle();
  expect([younger.isImpaired, older.isImpaired]).toEqual([false, false]);
});

it('a one-way connection counts as down on both sides, and the frames are delivered later', async () => {
  const { older, younger, received, network } = pair();
  await settle();
  network('one way');
  let state = 'waits';
  younger.sendMessage(Buffer.from([0, 0, 0, 2, FrameType.stored, 0x6d]), () => (state = 'goes on'));
  for (let i = 0; i < 40; i++) {
    clock.advance(250);
    await settle();
  }
  expect([older.isHeard, younger.isHeard, state]).toEqual([false, false, 'goes on']);
  network('open');
  for (let i = 0; i < 40 && !older.isHeard; i++) {
    clock.advance(250);
    await settle();
  }
  expect([older.isHeard, younger.isHeard, received]).toEqual([true, true, ['m']]);
});

it('QoS 0 messages delayed by an outage are dropped, and reliable frames are not', async () => {
  const arrived: string[] = [];
  const { older, network } = pair({}, { onFrame: ({ content }) => arrived.push(content.toString()) });
  const send = (text: string) => older.sendVolatile(encodeFrame(FrameType.message, Buffer.from(text)));
  const pass = async () => {
    for (let i = 0; i < 12; i++) {
      clock.advance(250);
      await settle();
    }
  };
  await settle();
  send('before');
  await settle();
  network('held up');
  send('at its beginning');
  older.send(FrameType.filter, Buffer.from('filter'));
  await pass();
  send('at its end'); // after the responses to newer heartbeats
  await settle();
  clock.advance(1);
  network('open');
  await settle();
  expect(arrived).toEqual(['before', 'filter']);
  await pass();
  send('after');
  await settle();
  expect(arrived).toEqual(['before', 'filter', 'after']);
});

it('messages beyond the queue limit are dropped and counted', async () => {
  const { younger, dropped } = pair();
  const frame = encodeFrame(FrameType.stored, Buffer.alloc(3_995)); // 4,000 with the header
  let settled = 0;
  for (let n = 0; n < 5; n++) younger.sendMessage(frame, () => settled++);
  expect([dropped.length, younger.unconfirmedBytes]).toEqual([2, 12_000]);
});

it('a message larger than the queue limit is sent to the peer like any other', async () => {
  const { younger, received, dropped } = pair();
  await settle();
  younger.sendMessage(encodeFrame(FrameType.stored, Buffer.alloc(50_000, 'x')), () => {});
  await settle();
  expect([received.map(({ length }) => length), dropped]).toEqual([[50_000], []]);
});

it('a message larger than the queue limit uses no capacity of other messages, but a second one does not fit', async () => {
  const { younger, dropped } = pair();
  await settle();
  const outcomes: string[] = [];
  for (const bytes of [50_000, 2_000, 2_000, 50_000, 2_000])
    younger.sendMessage(encodeFrame(FrameType.stored, Buffer.alloc(bytes)), (outcome) => outcomes.push(outcome));
  expect([dropped.length, outcomes]).toEqual([1, ['unconfirmed']]);
  await settle();
  expect([younger.unconfirmedBytes, outcomes.length]).toEqual([0, 5]);
  const frame = encodeFrame(FrameType.stored, Buffer.alloc(5_995));
  for (let n = 0; n < 3; n++) younger.sendMessage(frame, () => {}); // the allowance for the large frame is gone
  expect([dropped.length, younger.unconfirmedBytes]).toEqual([2, 12_000]);
});

it('QoS 0 is not dropped because of a large message that requires acknowledgement', async () => {
  const { younger, received, dropped } = pair();
  for (let i = 0; i < 4; i++) {
    await settle();
    clock.advance(250);
  }
  younger.sendMessage(encodeFrame(FrameType.stored, Buffer.alloc(6 * 1024 * 1024)), () => {});
  younger.sendVolatile(encodeFrame(FrameType.message, Buffer.from('reading')));
  await settle();
  expect([received.at(-1), dropped]).toEqual(['reading', []]);
});

it('a large QoS 0 message does not reduce the capacity for other messages', async () => {
  const { younger, received, dropped } = pair();
  for (let i = 0; i < 4; i++) {
    await settle();
    clock.advance(250);
  }
  for (const mib of [6, 6, 1, 1, 1, 1, 1, 1])
    younger.sendVolatile(encodeFrame(FrameType.message, Buffer.alloc(mib * 1024 * 1024)));
  await settle();
  expect([received.length, dropped]).toEqual([5, [2, 2, 2]]);
});

it('a large QoS 0 message does not raise the limit permanently while the network is overloaded', async () => {
  const { older, dropped, network, passPiece } = pair();
  await settle();
  network('slow');
  const send = (mib: number) => older.sendVolatile(encodeFrame(FrameType.message, Buffer.alloc(mib * MIB)));
  send(12);
  for (let n = 0; n < 20; n++) {
    for (let i = 0; i < MIB / PIECE_BYTES; i++) passPiece();
    send(1);
  }
  expect(dropped.length).toBeGreaterThan(5);
});

it('a burst at QoS 0 is queued up to the configured bound', async () => {
  const { older, dropped, network } = pair({ unconfirmedBytesMax: 8 * MIB });
  await settle();
  network('slow');
  const frame = encodeFrame(FrameType.message, Buffer.alloc(MIB));
  for (let n = 0; n < 10; n++) older.sendVolatile(frame);
  expect(dropped).toHaveLength(2);
});

it('QoS 0 is not dropped because of frames that are resent after a reconnect', async () => {
  const { older, dropped, network, cut, passPiece, unsentBytes } = pair();
  for (let i = 0; i < 4; i++) {
    await settle();
    clock.advance(250);
  }
  network('slow');
  const payload = Buffer.alloc(6 * MIB);
  older.sendAhead(payload)?.sendRest();
  older.sendMessage(encodeFrame(FrameType.stored, payload), () => {});
  expect(older.unconfirmedBytes).toBeLessThan(100);
  await settle();
  cut();
  await settle();
  network('open'); // the rest of the data is lost
  network('slow');
  for (let i = 0; i < 4; i++) {
    await clock.advanceAndSettle(250);
    await settle();
    passPiece(); // the handshake
  }
  await settle();
  expect(unsentBytes()).toBeGreaterThan(5 * MIB);
  older.sendVolatile(encodeFrame(FrameType.message, Buffer.from('reading')));
  expect(dropped).toEqual([]);
});

it('a connection stays open during the slow transfer of a large message', async () => {
  const arrived: number[] = [];
  const { older, passPiece, network } = pair({}, { onFrame: ({ content }) => arrived.push(content.length) });
  await settle();
  network('slow');
  older.sendMessage(encodeFrame(FrameType.stored, Buffer.alloc(40 * PIECE_BYTES)), () => {});
  for (let i = 0; i < 80; i++) {
    passPiece();
    await settle();
    clock.advance(250);
  }
  expect(arrived).toEqual([40 * PIECE_BYTES]);
});

function heldPublisher() {
  const held: string[] = [];
  const publisher: PausablePublisher = {
    owesAcks: false,
    holdReading: () => held.push('waits'),
    releaseReading: () => held.push('goes on'),
  };
  return { publisher, held };
}

describe('A publisher that sends faster than a peer receives', () => {
  const start = async (writesDelayReads = false) => {
    const peers = pair({}, {}, writesDelayReads);
    for (let i = 0; i < 4; i++) {
      await settle();
      clock.advance(250);
    }
    expect(peers.younger.isHeard).toBe(true);
    const { publisher, held } = heldPublisher();
    const publish = () => {
      peers.younger.sendMessage(encodeFrame(FrameType.stored, Buffer.alloc(2_000)), () => {});
      peers.younger.backpressure.backlogFor(publisher, 'at once')?.holdIfFull(publisher);
    };
    return { ...peers, held, publish };
  };

  it('waits until half of the backlog has arrived, and nothing is dropped', async () => {
    const { network, publish, held, dropped } = await start();
    network('held up');
    for (let n = 0; n < 3; n++) publish();
    await settle();
    expect(held).toEqual([]);
    publish();
    await settle();
    expect(held).toEqual(['waits']);
    network('open');
    await settle();
    clock.advance(1);
    await settle();
    expect([held, dropped]).toEqual([['waits', 'goes on'], []]);
  });

  it('keeps waiting while the backlog delays heartbeat responses, as long as data is arriving', async () => {
    const { older, passPiece, network } = pair({ unconfirmedBytesMax: 40 * PIECE_BYTES });
    await settle();
    const { publisher, held } = heldPublisher();
    network('slow');
    for (let n = 0; n <= 32; n++) {
      older.sendMessage(encodeFrame(FrameType.stored, Buffer.alloc(PIECE_BYTES - 5)), () => {}); // with the header
      older.backpressure.backlogFor(publisher, 'at once')?.holdIfFull(publisher);
    }
    for (let i = 0; i < 12; i++) {
      clock.advance(250);
      passPiece();
      await settle();
    }
    expect([older.isHeard, held]).toEqual([false, ['waits']]);
    network('open');
    await settle();
    clock.advance(1);
    await settle();
    expect(held).toEqual(['waits', 'goes on']);
  });

  it('keeps waiting during the slow transfer of a large message, and nothing is dropped', async () => {
    const { older, passPiece, network, dropped } = pair();
    await settle();
    const { publisher, held } = heldPublisher();
    network('slow');
    older.sendMessage(encodeFrame(FrameType.stored, Buffer.alloc(40 * PIECE_BYTES)), () => {});
    for (let i = 0; i < 20; i++) {
      clock.advance(250);
      passPiece();
      await settle();
    }
    older.sendMessage(encodeFrame(FrameType.stored, Buffer.from('small')), () => {});
    older.backpressure.backlogFor(publisher, 'at once')?.holdIfFull(publisher);
    for (let i = 0; i < 12; i++) {
      clock.advance(250);
      passPiece();
      await settle();
    }
    expect([older.isHeard, held, dropped]).toEqual([false, ['waits'], []]);
    network('open');
    await settle();
    clock.advance(1);
    await settle();
    expect(held).toEqual(['waits', 'goes on']);
  });

  it('waits for ten seconds without progress if writes delay reads', async () => {
    const { network, publish, held } = await start(true);
    network('one way');
    for (let n = 0; n < 4; n++) publish();
    const heldAfter = async (ms: number) => {
      for (let passedMs = 0; passedMs < ms; passedMs += 250) {
        clock.advance(250);
        await settle();
      }
      return held;
    };
    expect(await heldAfter(8_000)).toEqual(['waits']);
    expect(await heldAfter(3_000)).toEqual(['waits', 'goes on']);
  });

  it('resumes within half its keep alive, although the socket of a hung peer still accepts heartbeats', async () => {
    const { older, network } = await start();
    const { publisher: withoutKeepAlive, held } = heldPublisher();
    const publisher = { ...withoutKeepAlive, keepAliveMs: 6_000 };
    network('hung');
    for (let n = 0; n < 4; n++)
      older.sendMessage(encodeFrame(FrameType.stored, Buffer.alloc(2_000)), () => {}, { isOwed: true });
    older.backpressure.backlogFor(publisher, 'at once', { isOwed: true })?.holdIfFull(publisher);
    for (let i = 0; i < 12; i++) {
      await settle();
      clock.advance(250);
    }
    expect(held).toEqual(['waits', 'goes on']);
  });

  it('stops waiting for an unreachable peer', async () => {
    const { network, publish, held } = await start();
    network('held up');
    for (let n = 0; n < 4; n++) publish();
    for (let i = 0; i < 12; i++) {
      await settle();
      clock.advance(250);
    }
    publish();
    expect(held).toEqual(['waits', 'goes on']);
  });
});

describe('A handshake', () => {
  const depsOf = (epoch: number, more: { cluster?: string; secret?: string } = {}): HandshakeDeps => ({
    clock,
    self: { cluster: more.cluster ?? 'c', node: epoch, epoch },
    secret: more.secret ?? 'x',
  });
  const meet = async (own: HandshakeDeps, theirs: HandshakeDeps, expected = 1, node = 1) => {
    const [here, there] = transportPair(setImmediate);
    const answered = acceptHandshake(there, () => 0, theirs).then(
      ({ peer }) => `node ${peer.node}`,
      (error: Error) => error.message,
    );
    const greeted = await initiateHandshake(here, { node, epoch: expected, inForce: 0 }, own).then(
      ({ peer }) => `node ${peer.node}`,
      (error: Error) => error.message,
    );
    return [greeted, await answered];
  };

  it('succeeds during a rotation only if each broker accepts the secret of the other', async () => {
    const knowing = (epoch: number, secret: string, additionalSecret = '') => ({
      ...depsOf(epoch),
      secret,
      additionalSecret,
    });
    const refused = [expect.stringContaining('secrets differ'), expect.stringContaining('secrets differ')];
    expect(await meet(knowing(2, 'old', 'new'), knowing(1, 'new', 'old'))).toEqual(['node 1', 'node 2']);
    expect(await meet(knowing(2, 'old', 'new'), knowing(1, 'new'))).toEqual(refused);
    expect(await meet(knowing(2, 'new'), knowing(1, 'old', 'new'))).toEqual(refused);
    expect(await meet(knowing(2, '', 'new'), knowing(1, 'new'))).toEqual(refused);
  });

  it('logs on both sides why two brokers are incompatible', async () => {
    expect(await meet(depsOf(2), depsOf(1))).toEqual(['node 1', 'node 2']);
    const [here, there] = await meet(depsOf(2, { secret: 'y' }), depsOf(1));
    expect([here, there]).toEqual([expect.stringContaining('grpc.secret'), expect.stringContaining('grpc.secret')]);
    const names = await meet(depsOf(2, { cluster: 'd' }), depsOf(1));
    for (const text of names) expect(text).toContain('this broker belongs to the cluster c, not d');
    for (const text of await meet(depsOf(2), depsOf(1), 1, 3))
      expect(text).toContain('this is node 1, not node 3: its name or address points to the wrong machine');
    expect((await meet(depsOf(2), depsOf(1), 7))[0]).toContain(
      'expected a broker with epoch 7, but this broker has epoch 1',
    );
  });

  it('of an earlier version is rejected, and both sides log it', async () => {
    const [here, there] = transportPair(setImmediate);
    const write = here.write.bind(here);
    here.write = (bytes) =>
      write(Buffer.from(bytes.toString('latin1').replace('"protocol":2', '"protocol":0'), 'latin1'));
    const text = 'this broker uses protocol 2, not 0: run the same version on all nodes';
    const answered = expect(acceptHandshake(there, () => 0, depsOf(1))).rejects.toThrow(text);
    await expect(initiateHandshake(here, { node: 1, epoch: 1, inForce: 0 }, depsOf(2))).rejects.toThrow(text);
    await answered;
  });

  it('of an unknown peer is limited in size and time', async () => {
    const [here, there] = transportPair(setImmediate);
    const answered = acceptHandshake(there, () => 0, depsOf(1));
    here.open({ onBytes: () => {}, onDrain: () => {}, onEnd: () => {}, onClose: () => {} });
    here.write(Buffer.from([0, 1, 0, 0, 1]));
    await expect(answered).rejects.toThrow('a peer frame of 65536 bytes exceeds the limit of 1024');
    const [, silent] = transportPair(setImmediate);
    const waiting = expect(acceptHandshake(silent, () => 0, depsOf(1))).rejects.toThrow('timed out');
    clock.advance(5_000);
    await waiting;
  });
});

it('clock skew between two brokers is logged once, and again when it ends', async () => {
  const lines: string[] = [];
  const say = (fields: object | string, text?: string) => void lines.push(`${JSON.stringify(fields)} ${text}`);
  let wrongMs = 0;
  const wrong: Clock = {
    now: () => clock.now(),
    wallTime: () => clock.wallTime() - wrongMs,
    setTimer: (...given) => clock.setTimer(...given),
    setImmediate: (...given) => clock.setImmediate(...given),
  };
  pair({ clock: wrong, logger: { ...nullLogger, info: say, warn: say } });
  for (const behindMs of [0, 3_600_000, 0]) {
    wrongMs = behindMs;
    for (let i = 0; i < 6; i++) {
      clock.advance(250);
      await settle();
    }
  }
  expect(lines).toEqual([
    expect.stringMatching(/"node":2,"secondsAhead":3600.* the clock of a peer/),
    expect.stringContaining('in sync again'),
  ]);
});

it('an unresolvable peer name is logged once with advice, even for a younger peer that connects by itself', async () => {
  const said: unknown[] = [];
  const logger = { ...nullLogger, warn: (...line: readonly unknown[]) => void said.push(line) };
  const dial = async () => {
    await settle(); // it has arrived by then
    throw Object.assign(new Error('getaddrinfo ENOTFOUND pc2'), { code: 'ENOTFOUND' });
  };
  pair({ network: { dial }, failures: new RateLimitedLog(clock, logger, { level: 'warn' }) });
  for (let i = 0; i < 4; i++) {
    await settle();
    clock.advance(250);
  }
  expect(said).toEqual([
    [expect.objectContaining({ node: 2, address: 'younger' }), expect.stringContaining('set advertise_host on it')],
  ]);
});
