import { expect, it } from '@jest/globals';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { backpressureKinds } from '../limits/backpressure-gate.js';
import { type Forwarding, PeerBackpressure } from './peer-backpressure.js';

function link() {
  const clock = new ManualClock();
  const backpressure = new PeerBackpressure(backpressureKinds(clock).brokers, 16 * MiB);
  backpressure.setProgress('moving');
  const publisher = () => {
    const client = {
      isPaused: false,
      owesAcks: false,
      holdReading: () => void Object.assign(client, { isPaused: true }),
      releaseReading: () => void Object.assign(client, { isPaused: false }),
    };
    return client;
  };
  const pauses = (forwarding: Forwarding) => {
    const client = publisher();
    backpressure.backlogFor(client, forwarding)?.holdIfFull(client);
    return client.isPaused;
  };
  return { clock, backpressure, publisher, pauses };
}

it('messages that wait for storage pause their own publishers, and no others', () => {
  const { backpressure, pauses } = link();
  for (let n = 0; n < 13; n++) backpressure.reserve(MiB);
  expect([pauses('after storage'), pauses('at once')]).toEqual([true, false]);
});

it('a narrow link pauses all publishers at its window', () => {
  const { clock, backpressure, pauses } = link();
  backpressure.add(200 * KiB);
  expect(pauses('at once')).toBe(false);
  backpressure.onConfirmed(200 * KiB, clock.now() - 3_000);
  expect([pauses('after storage'), pauses('at once')]).toEqual([true, true]);
});

it('a peer that may be hung pauses publishers only at the configured limit', async () => {
  const { clock, backpressure, publisher, pauses } = link();
  const client = publisher();
  backpressure.add(2 * MiB);
  backpressure.backlogFor(client, 'at once')?.holdIfFull(client);
  expect(client.isPaused).toBe(true);
  backpressure.setProgress('uncertain');
  await clock.advanceAndSettle(0);
  expect(client.isPaused).toBe(false);
  backpressure.add(11 * MiB);
  expect(pauses('at once')).toBe(true);
});

it('a peer that has stopped releases the publishers whose large messages wait to enter', async () => {
  const { clock, backpressure, publisher } = link();
  const client = publisher();
  backpressure.add(13 * MiB);
  expect(backpressure.backlogFor(client, 'at once')?.admits(client)).toBe(false);
  backpressure.setProgress('stopped');
  await clock.advanceAndSettle(0);
  expect([client.isPaused, backpressure.backlogFor(client, 'at once')]).toEqual([false, undefined]);
});
