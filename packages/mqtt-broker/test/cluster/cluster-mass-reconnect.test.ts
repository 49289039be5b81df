// The clients of a crashed broker reconnect to its peers, all at once.

import { expect, it } from '@jest/globals';
import { type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

/** Counts metadata reads. */
function countReads(brokers: readonly Life[]): { reads: number } {
  const counted = { reads: 0 };
  for (const { meta } of brokers)
    for (const call of ['get', 'range'] as const) {
      const read = meta[call].bind(meta) as (...args: readonly unknown[]) => Promise<never>;
      meta[call] = (...args: readonly unknown[]) => {
        counted.reads++;
        return read(...args);
      };
    }
  return counted;
}

it('A reconnecting fleet resumes its sessions on the new brokers, without a metadata read per session', async () => {
  const [cluster, a, b, c] = await threeBrokers();
  const fleet = Array.from({ length: 100 }, (_, i) => durable(`dev${i}`, { expirySeconds: 3600 }));
  for (const options of fleet) (await cluster.connect(a, options)).subscribe('t');
  await cluster.pass(2_000);
  cluster.kill(a);
  const publisher = await cluster.connect(b, { clientId: 'p' });
  publisher.publish('t', 'x');
  await cluster.pass(1_500); // it is off the list, and its clients are about to reconnect
  const counted = countReads([b, c]);
  const back = await Promise.all(fleet.map((options, i) => cluster.connect(i % 2 === 0 ? b : c, options)));
  await cluster.pass(1_000);
  expect(back.filter(({ sessionPresent, payloads }) => sessionPresent && payloads.join() === 'x')).toHaveLength(100);
  expect([b.cluster.takeover.given, c.cluster.takeover.given]).toEqual([0, 0]);
  expect(counted.reads).toBeLessThan(50);
  await cluster.close();
});

it('Sessions of clients that do not reconnect are adopted too, and those of offline clients immediately', async () => {
  const [cluster, a, b, c] = await threeBrokers();
  await cluster.connect(a, durable('lost', { expirySeconds: 3600 }));
  const left = await cluster.connect(a, durable('away', { expirySeconds: 3600 }));
  await cluster.during(left.disconnect());
  await cluster.pass(70_000); // until its record is updated
  cluster.kill(a);
  await cluster.pass(2_000);
  const sessions = () => b.engine.stats.sessions + c.engine.stats.sessions;
  expect(sessions()).toBe(1);
  await cluster.pass(5_000);
  expect(sessions()).toBe(2);
  await cluster.close();
});

it('A reconnected client gets its messages while others are still reconnecting, even with many unrelated stored messages', async () => {
  const [cluster, a, b] = await threeBrokers();
  const fleet = Array.from({ length: 60 }, (_, i) => durable(`valve${i}`, { expirySeconds: 3600 }));
  for (const [i, options] of fleet.entries()) (await cluster.connect(a, options)).subscribe(`valve/${i}`);
  (await cluster.connect(b, durable('recorder', { expirySeconds: 3600 }))).subscribe('others');
  await cluster.pass(2_000);
  const publisher = await cluster.connect(b, { clientId: 'p' });
  for (let i = 0; i < 4_000; i++) {
    publisher.publish('others', 'x');
    if (i % 500 === 0) await cluster.pass(50);
  }
  await cluster.pass(100);
  cluster.kill(a);
  publisher.publish('valve/0', 'open');
  await cluster.pass(1_500);
  const [back] = await Promise.all(fleet.slice(0, 40).map((options) => cluster.connect(b, options)));
  expect(back?.payloads).toEqual(['open']);
  await cluster.close();
});

it('A client without a CONNACK when its broker was killed gets a new session on any broker, whichever adopted the old one', async () => {
  const [cluster, a, b, c] = await threeBrokers();
  const { transact } = a.meta;
  a.meta.transact = async (...given) => {
    await transact(...given);
    return await new Promise<never>(() => {});
  };
  for (const clientId of ['at once', 'later'])
    void new ScriptedClient(cluster.clock, durable(clientId)).connect(a.engine).catch(() => {});
  await cluster.pass(500);
  cluster.kill(a);
  const atOnce = await cluster.connect(b, durable('at once'));
  await cluster.pass(25_000);
  const places = [b, c].map(({ engine }) => engine.stats.sessions);
  const [taker, other] = (places[0] ?? 0) > 1 ? [b, c] : [c, b];
  expect(taker.engine.stats.sessions + other.engine.stats.sessions).toBe(2);
  const later = await cluster.connect(other, durable('later'));
  expect([atOnce.sessionPresent, later.sessionPresent]).toEqual([false, false]);
  await cluster.during(later.disconnect());
  expect((await cluster.connect(taker, durable('later'))).sessionPresent).toBe(true);
  await cluster.close();
});
