import { expect, it } from '@jest/globals';
import { readAndWatch } from '@robustmq/meta-raft/internal';
import { type SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import { createPrng } from '@robustmq/stdx/prng';
import { SimMeta } from './sim-meta.js';

it('ignores a dead process, regardless of the next instance of its node', async () => {
  const world = new SimWorld();
  const host: SimHost = { id: 1, rate: 1, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 };
  const meta = new SimMeta(world, createPrng('meta'), 1);
  const others = meta.memory.connect();
  const client = meta.connect(host);
  const heard: string[] = [];
  const options = { clock: world.clock(host), signal: new AbortController().signal };
  void (async () => {
    for await (const update of readAndWatch(client, { prefix: 'told/' }, options)) {
      if (update.kind !== 'watch') continue;
      heard.push(...update.events.map((event) => (event.type === 'put' ? event.kv.key : event.key)));
      void client.put('done', Buffer.from(`${heard.length}`));
    }
  })();
  await world.runUntil(500);

  await others.put('told/1', Buffer.alloc(0));
  await world.runUntil(1_000);
  host.life++;
  for (const second of [2, 3, 4]) {
    await others.put(`told/${second}`, Buffer.alloc(0));
    await world.runUntil(second * 10_000); // longer than the retry delay of a broken watch
  }
  expect(heard).toEqual(['told/1']);
  expect((await others.get('done'))?.value.toString()).toBe('1');
});
