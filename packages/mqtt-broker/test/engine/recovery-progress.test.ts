// Startup times out only if it reports no progress within its deadline, so each page of stored data is reported.
// [alone: it starts an engine without peers by itself]

import { expect, it } from '@jest/globals';
import { resolveEngineOptions } from '../../src/engine/contract/engine-options.js';
import { createTestEngine } from '../support/create-test-engine.js';
import { durable, ENGINE_OPTIONS, settle, useEngine } from '../support/engine-fixture.js';

const fixture = useEngine();

it('after a crash, progress is reported for the sessions and for each page of queued messages', async () => {
  const offline = await fixture.connect(durable('offline'));
  offline.subscribe('t');
  await settle();
  await offline.disconnect();
  for (let i = 0; i < 3; i++) await fixture.publish('x'.repeat(4_500_000));
  fixture.storage.kill();
  fixture.metaClient.kill();

  const reports: string[] = [];
  const { disk: storage, meta, clock } = fixture;
  const onProgress = (text: string) => reports.push(text);
  fixture.engine = await createTestEngine(resolveEngineOptions(ENGINE_OPTIONS), { storage, meta, clock, onProgress });
  const scanned = reports.flatMap((text) => /^scanning .*, (\d of \d) messages/.exec(text)?.[1] ?? []);
  expect(scanned).toEqual(['1 of 3', '2 of 3', '3 of 3']);
  expect(reports).toContainEqual(expect.stringMatching(/^reading .*sessions.* from the metadata, 1 keys/));
});

it('after a crash, the event loop runs while the timers of many sessions are set', async () => {
  await Promise.all(Array.from({ length: 300 }, (_, n) => fixture.connect(durable(`device${n}`))));
  fixture.storage.kill();
  fixture.metaClient.kill();

  const events: string[] = [];
  const { disk: storage, meta, clock } = fixture;
  const onProgress = (text: string): void => {
    if (!text.startsWith('scheduling wills')) return;
    events.push('batch');
    clock.setImmediate(() => events.push('other work'));
  };
  fixture.engine = await createTestEngine(resolveEngineOptions(ENGINE_OPTIONS), { storage, meta, clock, onProgress });
  expect(events.slice(0, 3)).toEqual(['batch', 'other work', 'batch']);
});

it('starts although retention deletes messages while they are scanned', async () => {
  const offline = await fixture.connect(durable('offline'));
  offline.subscribe('t');
  await settle();
  await offline.disconnect();
  for (let i = 0; i < 3; i++) await fixture.publish('x'.repeat(4_500_000));
  fixture.storage.kill();
  fixture.metaClient.kill();

  const { disk: storage, meta, clock } = fixture;
  const trims: Promise<void>[] = [];
  const onProgress = (text: string): void => {
    const [, shard] = /^scanning (\S+) for QoS 2/.exec(text) ?? [];
    if (shard !== undefined) trims.push(storage.trim(shard, 2));
  };
  fixture.engine = await createTestEngine(resolveEngineOptions(ENGINE_OPTIONS), { storage, meta, clock, onProgress });
  expect(await Promise.all(trims)).toHaveLength(3);
});
