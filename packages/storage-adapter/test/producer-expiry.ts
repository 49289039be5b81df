import { expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import type { Producer, ShardStorage } from '../src/index.js';
import { record } from '../src/suite/suite-context.js';
import { until } from './servers.js';

const SHARD = 'mqtt/default/messages/0';
const ROUND_MS = 601_000;

const single = (id: string): Producer => ({ id: `mqtt/default/${id}`, epoch: 0, sequence: 0 });

export function itExpiresProducers(
  open: (options: { clock: ManualClock; retentionIntervalMs: number }) => Promise<ShardStorage>,
): void {
  it('forgets the producers of wills and delayed messages after an hour of appends, and no others', async () => {
    const clock = new ManualClock();
    const setTimer = jest.spyOn(clock, 'setTimer');
    const scheduledRounds = () => setTimer.mock.calls.filter(([delayMs]) => delayMs === ROUND_MS).length;
    await using storage = await open({ clock, retentionIntervalMs: ROUND_MS });
    /** Returns how many of the appends were recognized as retries. */
    const append = async (shard: string, producers: Producer[]) => {
      const { end } = await storage.describeShard(await storage.createShard(shard, {}));
      const results = await Promise.all(
        producers.map((producer) => storage.append(shard, [record('a')], { producer })),
      );
      return results.filter(({ firstOffset }) => firstOffset < end).length;
    };
    const old = Array.from({ length: 1100 }, (_, n) => single(`${n % 2 ? 'will' : 'delayed'}/${n}`));
    const billing = { id: 'billing', epoch: 0, sequence: 0 };
    await append(SHARD, [...old, billing, { ...billing, sequence: 1 }]);
    await append('orders', [billing]);
    for (let round = 1; round <= 7; round++) {
      expect(await append(SHARD, [...old.slice(0, 2), single(`will/round-${round}`)])).toBe(2);
      await storage.append('orders', [record('a')]);
      clock.standStill(ROUND_MS);
      await until(async () => scheduledRounds() > round);
    }
    expect(await append(SHARD, old)).toBe(0);
    expect(await append(SHARD, [billing, single('will/round-2')])).toBe(2);
    expect(await append('orders', [billing])).toBe(1);
  });
}
