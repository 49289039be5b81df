import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import type { ListedBroker } from './broker-list.js';
import { LowWatermarks } from './low-watermarks.js';

const listed = (...states: readonly (readonly [number, ListedBroker['state']])[]) =>
  states.map(([epoch, state]) => ({ epoch, state }) as ListedBroker); // no other field is read

it.each([
  ['is joining', listed([7, 'serving'], [8, 'joining']), [30], []],
  ['has published no low watermark', listed([7, 'serving'], [8, 'serving']), undefined, []],
  ['has a lower watermark', listed([7, 'serving'], [8, 'serving']), [30], [30]],
])('the log is not trimmed past a peer that %s', async (_, brokers, floor, expected) => {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  const others = { fencedMeta: () => meta, epoch: 7, listed: brokers, isSettled: true };
  if (floor) await meta.put('mqtt/default/floors/8', Buffer.from(JSON.stringify(floor)));
  const lowWatermarks = new LowWatermarks({ meta, tenant: 'default', cluster: others });
  expect(await lowWatermarks.agree([90], () => true)).toEqual(expected);
});
